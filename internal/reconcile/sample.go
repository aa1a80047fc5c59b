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

// sample reads the oldest unsettled rows of the suspects, and the changes of destinations that are not stored.
func (g *Gap) sample(ctx context.Context, size int) error {
	g.unseen = make(map[rowKey]int)
	searches := make([]search, len(g.suspects))
	for i, s := range g.suspects {
		searches[i] = s.search
	}
	searches, err := withoutEmptyTables(ctx, g.r.o.Database, searches)
	if err != nil {
		return err
	}
	hasRows := make(map[string]bool)
	for _, s := range searches {
		hasRows[s.key] = true
	}
	g.suspects = slices.DeleteFunc(g.suspects, func(s suspect) bool { return !hasRows[s.key] })
	for i := range g.suspects {
		limit := len(g.unseen) + max(size-len(g.unseen), min(size, minSample))
		err := pgx.BeginFunc(ctx, g.r.o.Database, func(tx pgx.Tx) error { return g.sampleTable(ctx, tx, i, limit) })
		if err != nil {
			return err
		}
	}
	return g.sampleChanges(ctx)
}

// sampleTable adds the oldest rows that suspect i would send, until the sample has size rows.
func (g *Gap) sampleTable(ctx context.Context, tx pgx.Tx, i, size int) error {
	s := g.suspects[i]
	q, err := g.r.query(ctx, tx, s.search)
	if err != nil {
		return err
	}
	q.Order, q.ReportOnly = unsent.RowXID, false // Rows that are only reported show a lost slot, too.
	// A killed relay has recorded events after its saved position, and these records are complete. If the stream was taken
	// away from the relay instead, an event with a record may still wait for another destination.
	withRecords := s.cause == slotMoved || s.cause == requested || s.cause == unread && !s.record.IsNew
	return g.r.inGap(q).Each(ctx, tx, func(batch []unsent.Found) (bool, error) {
		for _, f := range batch {
			g.hasReports = g.hasReports || needsRecord(f.Row, f.Verdict)
			if f.Action == unsent.Send && (withRecords || !f.WasRead()) && len(g.unseen) < size {
				g.unseen[rowKey{s.Name, f.ID}] = i
			}
		}
		return len(g.unseen) < size, nil
	})
}

func (g *Gap) sampleChanges(ctx context.Context) error {
	if g.r.o.Destinations && g.streamedTo == 0 {
		if err := destination.AnnounceUnknown(ctx, g.r.o.Database, g.r.o.Schema); err != nil {
			return err
		}
	}
	if g.changes == nil {
		return nil
	}
	ids, err := destination.UnstoredChanges(ctx, g.r.o.Database, g.r.o.Schema)
	for _, id := range ids {
		g.changes[id] = true
	}
	return err
}

// hasUnseen reports whether reading more of the stream can change the result.
func (g *Gap) hasUnseen() bool {
	for _, i := range g.unseen {
		if g.suspects[i].cause != requested { // Requested rows are known to be missed.
			return true
		}
	}
	return len(g.changes) > 0 && g.events < sampleSize
}

// SawEvent notes an event of the stream, and reports whether to read on.
func (g *Gap) SawEvent(e *outbox.Event) (more bool) {
	if e.Position.Commit < g.Start() { // A restart of the server has moved the slot back. The stream skips the event.
		return true
	}
	delete(g.unseen, rowKey{e.Outbox, e.ID})
	delete(g.unseen, rowKey{e.Outbox, strings.TrimRight(e.ID, " ")}) // The stream pads a char(n).
	if len(g.unseen) == 0 && g.saved.isAhead() && !g.saved.wasMoved() {
		g.events++ // After kill -9, a change at the end of a long stream is not worth the wait.
	}
	return g.hasUnseen()
}

// SawChange notes a change of a dynamic destination in the stream, and reports whether to read on.
func (g *Gap) SawChange(id int64, commit outbox.LSN) (more bool) {
	if commit >= g.Start() { // See SawEvent.
		delete(g.changes, id)
	}
	return g.hasUnseen()
}
