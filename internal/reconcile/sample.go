package reconcile

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

const (
	// sampleSize bounds the sample, and so how much of a long stream is read twice. The sample has the oldest rows, which
	// a moved slot skips first. A sweep finds missed rows behind them.
	sampleSize = 10_000
	// minSample is the smallest sample of each table, even if earlier tables have filled sampleSize.
	minSample = 100
)

// rowKey names an outbox row.
type rowKey struct{ outbox, id string }

// sample has the oldest unsettled rows of the suspects, for which the stream is searched.
type sample struct {
	suspects   []suspect      // those whose tables have rows
	unseen     map[rowKey]int // the rows that the stream lacks so far, each with the index of its suspect
	changes    map[int64]bool // the same for changes of destinations that no stream has stored
	hasReports bool           // The sample has rows whose report is not saved.
	events     int            // events that were read only to find changes
}

func (c *Continuity) takeSample(ctx context.Context, j judgement, size int) (sample, error) {
	s := sample{unseen: make(map[rowKey]int), changes: make(map[int64]bool)}
	searches := make([]search, len(j.suspects))
	for i, of := range j.suspects {
		searches[i] = of.search
	}
	searches, err := withoutIdleTables(ctx, c.o.Database, searches)
	if err != nil {
		return s, err
	}
	hasRows := make(map[string]bool)
	for _, of := range searches {
		hasRows[of.key] = true
	}
	s.suspects = slices.DeleteFunc(slices.Clone(j.suspects), func(of suspect) bool { return !hasRows[of.key] })
	for i := range s.suspects {
		limit := len(s.unseen) + max(size-len(s.unseen), min(size, minSample))
		err := pgx.BeginFunc(ctx, c.o.Database, func(tx pgx.Tx) error { return c.sampleTable(ctx, tx, &s, i, limit) })
		if err != nil {
			return s, err
		}
	}
	if !j.doubtsChanges {
		return s, nil
	}
	ids, err := destination.UnstoredChanges(ctx, c.o.Database, c.o.Schema)
	for _, id := range ids {
		s.changes[id] = true
	}
	return s, err
}

// sampleTable adds the oldest rows that suspect i would send, until the sample has size rows.
func (c *Continuity) sampleTable(ctx context.Context, tx pgx.Tx, s *sample, i, size int) error {
	of := s.suspects[i]
	q, err := c.query(ctx, tx, of.search)
	if err != nil {
		return err
	}
	q.Order, q.ReportOnly = unsent.RowXID, false // Rows that are only reported show a lost slot, too.
	// A killed relay has recorded events after its saved position, and these records are complete. If the stream was taken
	// away from the relay instead, an event with a record may still wait for another destination.
	withRecords := of.cause == slotMoved || of.cause == requested || of.cause == unread && !of.record.IsNew
	return c.backlog.inGap(q).Each(ctx, tx, func(batch []unsent.Found) (bool, error) {
		for _, f := range batch {
			s.hasReports = s.hasReports || needsRecord(f.Row, f.Verdict)
			if f.Action == unsent.Send && (withRecords || !f.WasRead()) && len(s.unseen) < size {
				s.unseen[rowKey{of.Name, f.ID}] = i
			}
		}
		return len(s.unseen) < size, nil
	})
}

// hasUnseen reports whether reading more of the stream can change the result.
func (s *sample) hasUnseen() bool {
	for _, i := range s.unseen {
		if s.suspects[i].cause != requested { // Requested rows are known to be missed.
			return true
		}
	}
	return s.lacksChanges()
}

func (s *sample) lacksChanges() bool { return len(s.changes) > 0 && s.events < sampleSize }

// countUnseen returns, for each suspect, how many of its rows the stream lacks.
func (s *sample) countUnseen() []int64 {
	counts := make([]int64, len(s.suspects))
	for _, i := range s.unseen {
		counts[i]++
	}
	return counts
}

// SawEvent notes an event of the stream, and reports whether to read on.
func (g *Gap) SawEvent(e *outbox.Event) (more bool) {
	if e.Position.Commit < g.Start() { // A restart of the server has moved the slot back. The stream skips the event.
		return true
	}
	delete(g.sample.unseen, rowKey{e.Outbox, e.ID})
	delete(g.sample.unseen, rowKey{e.Outbox, strings.TrimRight(e.ID, " ")}) // The stream pads a char(n).
	if len(g.sample.unseen) == 0 && g.saved.isAhead() && !g.saved.wasMoved() {
		g.sample.events++ // After kill -9, a change at the end of a long stream is not worth the wait.
	}
	return g.sample.hasUnseen()
}

// SawChange notes a change of a dynamic destination in the stream, and reports whether to read on.
func (g *Gap) SawChange(id int64, commit outbox.LSN) (more bool) {
	if commit >= g.Start() { // See SawEvent.
		delete(g.sample.changes, id)
	}
	return g.sample.hasUnseen()
}
