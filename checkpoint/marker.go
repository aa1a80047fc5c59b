package checkpoint

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// Marker sets processed_at on the outbox rows whose event has reached every matching destination. It is a Recorder. It
// belongs to one goroutine.
//
// The Marker first tries one UPDATE for each table. If the server refuses that, because a row is locked or a trigger
// raises an error, the same transaction marks row by row. Rows that still fail go into the unmarked table for a
// Retrier, so an application's lock or trigger delays no delivery. Marking row by row costs about twice as much, which
// is why there are two ways.
type Marker struct {
	outboxes      outboxtable.Set
	schema        string
	noteRecorded  NoteRecorded
	log           zerolog.Logger
	tables        map[string]*markedTable // by outbox, including the outboxes without marks
	rowByRowUntil time.Time
}

const (
	// lockWait is how long statements wait for a locked row or table. It is much less than deadlock_timeout, 1 s, after
	// which the server may end an application that waits for a row of the same batch.
	lockWait = "200ms"
	// shortLockWait is for statements that are tried for a few rows at a time.
	shortLockWait = "20ms"
)

// rowByRowTime is how long rows are marked one by one after an UPDATE of several was refused.
const rowByRowTime = time.Second

// NewMarker returns a Marker for the outboxes. schema has the relay's own tables.
func NewMarker(outboxes outboxtable.Set, schema string, note NoteRecorded, log zerolog.Logger) *Marker {
	return &Marker{outboxes: outboxes, schema: schema, noteRecorded: note, log: log, tables: map[string]*markedTable{}}
}

// Record marks the rows of the events that the batch completes.
func (m *Marker) Record(ctx context.Context, tx pgx.Tx, batch []outbox.Outcome) error {
	tables := m.sort(batch)
	if len(tables) == 0 {
		return nil
	}
	for _, t := range tables {
		if err := m.noteRecorded(ctx, tx, t.schema, t.table, t.recorded); err != nil {
			return err
		}
	}
	if time.Now().After(m.rowByRowUntil) {
		err := inSavepoint(ctx, tx, lockWait, func() error { return m.mark(ctx, tx, tables, (*markedTable).markTogether) })
		if !isStatementError(err) {
			return err
		}
		m.log.Warn().Err(err).Msg("could not mark all rows at once; marking them one by one")
		m.rowByRowUntil = time.Now().Add(rowByRowTime)
	}
	return m.mark(ctx, tx, tables, (*markedTable).markRowByRow)
}

// sort gives each table its completed events, and returns the tables that have any. The order is fixed, so that two
// relays lock tables in the same order.
func (m *Marker) sort(batch []outbox.Outcome) (tables []*markedTable) {
	for _, t := range m.tables {
		t.begin()
	}
	for i := range batch {
		o := &batch[i]
		if !o.Mark.IsDue() && !leavesBacklogRow(o) || o.Event.ID == "" || o.Destination == outbox.InboxQueue {
			continue
		}
		t := m.tables[o.Event.Outbox]
		if t == nil {
			table, _ := m.outboxes.Of(o.Event.Outbox) // An outbox without a table isn't marked.
			t = &markedTable{table: table, schema: m.schema}
			m.tables[o.Event.Outbox] = t
		}
		if t.table.Marked {
			t.add(o)
		}
	}
	for _, t := range m.tables {
		if len(t.complete)+len(t.needLookup)+len(t.recorded) > 0 {
			tables = append(tables, t)
		}
	}
	slices.SortFunc(tables, func(a, b *markedTable) int { return strings.Compare(a.table.Outbox, b.table.Outbox) })
	return tables
}

func (m *Marker) mark(
	ctx context.Context, tx pgx.Tx, tables []*markedTable, mark func(*markedTable, context.Context, pgx.Tx) error,
) error {
	for _, t := range tables {
		err := mark(t, ctx, tx)
		if t.isGone(err) {
			delete(m.tables, t.table.Outbox)
			continue
		}
		if err != nil {
			return fmt.Errorf("mark rows of %s as processed: %w", t.table.Name, err)
		}
	}
	return nil
}

// inSavepoint runs do in a savepoint, in which statements wait at most lockTimeout for a lock. If the server refuses a
// statement, all statements of do are undone and the transaction continues.
func inSavepoint(ctx context.Context, tx pgx.Tx, lockTimeout string, do func() error) error {
	// SET CONSTRAINTS makes a deferred constraint or trigger refuse a row at once, and not the whole transaction at its
	// commit. The lock time-out is set in a separate round trip, because preparing a statement needs the lock too.
	_, err := tx.Exec(ctx, postgres.LimitBlocking+
		`SAVEPOINT marking; SET LOCAL lock_timeout = '`+lockTimeout+`'; SET CONSTRAINTS ALL IMMEDIATE`)
	if err != nil {
		return fmt.Errorf("mark rows as processed: %w", err)
	}
	err = do()
	if err == nil && lockTimeout != lockWait {
		_, err = tx.Exec(ctx, `RELEASE SAVEPOINT marking; SET LOCAL lock_timeout = '`+lockWait+`'`)
	}
	if isStatementError(err) {
		if _, failed := tx.Exec(ctx, `ROLLBACK TO SAVEPOINT marking; RELEASE SAVEPOINT marking`); failed != nil {
			return fmt.Errorf("mark rows as processed: %w", failed)
		}
	}
	return err
}

// isStatementError reports whether the server refused a statement, rather than being unable to execute any.
func isStatementError(err error) bool {
	code := postgres.Code(err)
	switch code[:min(2, len(code))] {
	// not a server error; connection, resources, intervention, system, read-only, internal
	case "", "08", "53", "57", "58", "25", "XX":
		return false
	}
	return true
}
