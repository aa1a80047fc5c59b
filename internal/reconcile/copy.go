package reconcile

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// CountUnprocessed counts the rows that SkipUnsent would skip in the outboxes with marks.
func (r *Registry) CountUnprocessed(ctx context.Context) (rows int64, err error) {
	tables, err := r.o.Outboxes.Unsettled(ctx, r.o.Database)
	if err != nil {
		return 0, err
	}
	for _, t := range tables {
		var n int64
		where, _, err := r.old(ctx, t, 0)
		if err == nil && where != "" {
			n, err = postgres.Get[int64](ctx, r.o.Database, "count the unprocessed rows of "+t.Name.String(),
				`SELECT count(*) FROM `+t.Rows()+` WHERE `+where)
		}
		if err != nil {
			return 0, err
		}
		rows += n
	}
	return rows, nil
}

// SkipUnsent skips the rows that a new slot would send from their tables. In a copy of a database, these are the
// original's events. ResetSlot must have run.
func (b *Backlog) SkipUnsent(ctx context.Context) (rows int64, err error) {
	if err := b.prepare(ctx, true); err != nil { // The copy may have other names for its outboxes.
		return 0, err
	}
	rows, err = (&Registry{b.slotView}).Skip(ctx, 0)
	if err != nil {
		return 0, err
	}
	err = b.guarded(ctx, func(tx pgx.Tx) error {
		if err := records.In(tx, b.o.Schema).WithdrawRequests(ctx); err != nil {
			return err
		}
		sources, err := b.sources(ctx, tx)
		for _, s := range sources {
			if err == nil && s.isTable() && s.readable && s.record.ID != "" && s.record.ID != changesID && !s.table.Marked {
				err = b.skipWithoutMarks(ctx, tx, s, &rows)
			}
		}
		return err
	})
	return rows, err
}

// skipWithoutMarks searches a table as listAll does, and adds the number of skipped rows to a sum.
func (b *Backlog) skipWithoutMarks(ctx context.Context, tx pgx.Tx, s source, sum *int64) error {
	last, err := b.savedState(ctx, tx)
	if err != nil {
		return err
	}
	q, err := b.query(ctx, tx, newSlotSearch(s, last))
	if err != nil {
		return err
	}
	return b.inGap(q).Each(ctx, tx, func(batch []unsent.Found) (bool, error) {
		rows := unsent.Only(unsent.Send, batch)
		*sum += int64(len(rows))
		return true, records.In(tx, b.o.Schema).Dismiss(ctx, s.record.ID, s.table, rows)
	})
}
