package reconcile

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Open looks up the backlog of the slot, and reads it from its start. A finished backlog has no rows. If a DBA has
// created the slot, Open lists its backlog first.
func (r *Reconciler) Open(ctx context.Context) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.next, r.parts = 0, nil
	var phase slotstate.Phase
	err := r.o.Database.QueryRow(ctx, r.sql(`SELECT base_lsn::text, until_lsn::text, backlog_rows, {phase}
		FROM {schema}.slot_state s WHERE slot_name = $1`), r.o.Slot).Scan((*outbox.LSN)(&r.base), &r.until, &r.rows, &phase)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return postgres.Failed(fmt.Sprintf("list the backlog of slot %q", r.o.Slot), r.listForeignSlot(ctx))
	case err != nil:
		return fmt.Errorf("look up the state of slot %q: %w", r.o.Slot, err)
	case phase == slotstate.PhaseCreating:
		r.rows = 0 // Another process is listing the rows.
		return fmt.Errorf("slot %q: %w", r.o.Slot, ErrCreating)
	case phase == slotstate.PhaseCurrent:
		r.rows = 0
	}
	return nil
}

// Owner returns the slot_name of the slot's rows in the backlog table. If the outbox has only one slot, the name is "",
// as in earlier releases, which may run at the same time.
func (r *Reconciler) Owner() string {
	if r.o.Shard.Whole() {
		return ""
	}
	return r.o.Slot // The config allows only letters, digits and _.
}

// own is the condition of this slot's rows b of the backlog table.
func (r *Reconciler) own() string { return "b.slot_name = '" + r.Owner() + "'" }

// Rows returns the number of rows in the backlog; 0 if it is finished.
func (r *Reconciler) Rows() int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rows
}

// Until returns the position up to which the stream can contain rows of the backlog.
func (r *Reconciler) Until() outbox.LSN {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.until
}

// Position returns the commit LSN of the backlog's events.
func (r *Reconciler) Position() outbox.LSN {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.base.LSN()
}

// Finish deletes the backlog whose Until is until, once the slot has confirmed that position. It doesn't delete a later
// backlog.
func (r *Reconciler) Finish(ctx context.Context, until outbox.LSN) error {
	err := pgx.BeginFunc(ctx, r.o.Database, func(tx pgx.Tx) error {
		finished, err := r.state(tx).FinishBacklog(ctx, until)
		if err != nil || !finished {
			return err
		}
		_, err = tx.Exec(ctx, r.sql(`WITH sent AS (DELETE FROM {schema}.backlog b WHERE `+r.own()+`
				RETURNING coalesce(outbox, '') AS name, outbox_id)`+records.ForgetSentSQL))
		return err
	})
	if err != nil {
		return fmt.Errorf("finish the backlog: %w", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.until == until {
		r.rows = 0
	}
	return nil
}

// NoteRecorded saves that all deliveries of some listed rows have their records.
func NoteRecorded(ctx context.Context, tx pgx.Tx, schema string, t outboxtable.Table, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return postgres.Exec(ctx, tx, "note the recorded events of the backlog", postgres.Expand(schema,
		`UPDATE {schema}.backlog d SET recorded = true WHERE d.outbox_id = ANY ($1::text[]) AND {own} AND d.recorded IS NULL`,
		"{own}", t.Own("d")), ids)
}

// A repair runs these statements if tables were lost, so that the reconciler lists rows of any age again.
const (
	ForgetBacklogsSQL = `DELETE FROM {schema}.backlog WHERE true`
	ForgetHorizonsSQL = `UPDATE {schema}.outboxes SET horizon = 0, horizon_lsn = '0/0' WHERE true`
)
