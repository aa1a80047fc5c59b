package reconcile

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// Unsettled counts the rows that are neither settled nor waiting in one of the relay's tables.
type Unsettled struct {
	Passed int64 // rows that every slot has confirmed past
	Old    int64 // rows older than their forgotten_age; 0 while a slot is far behind
}

// CountUnsettled counts the unsettled rows, and changes nothing. It waits a moment for the rows that are in flight.
func (w *Sweeper) CountUnsettled(ctx context.Context) (found Unsettled, err error) {
	passed, farBehind, err := w.awaitSlots(ctx)
	if err != nil {
		return found, err
	}
	sources, err := w.sources(ctx, w.o.Database)
	if err != nil {
		return found, err
	}
	searches, err := withoutIdleTables(ctx, w.o.Database, sweepSearches(slices.DeleteFunc(sources, func(s source) bool {
		return s.table.Forgotten == 0 || !s.readable || !s.table.Marked && !s.record.HasReports
	})))
	if err != nil {
		return found, err
	}
	changeNothing := func(pgx.Tx, []unsent.Found) error { return nil }
	for _, s := range searches {
		q, err := w.query(ctx, w.o.Database, s)
		if err != nil {
			return found, err
		}
		var old int64
		reported, err := w.countReports(ctx, q.passedAt(passed), changeNothing)
		if err == nil && q.Marked && !farBehind {
			old, err = w.countReports(ctx, q.where(q.isOld()), changeNothing)
		}
		if err != nil {
			return found, fmt.Errorf("search %s for unsettled rows: %w", s.table.Name, err)
		}
		found.Passed, found.Old = found.Passed+reported, found.Old+old
	}
	return found, nil
}

// isOld is the condition of the rows that are older than forgotten_age, or that a sweep has reported that long ago.
func (q query) isOld() string {
	limit := time.Now().Add(-q.Table.Forgotten)
	return "(" + q.created.CertainlyBefore(limit) + " OR " + q.isReported("p.passed_at < "+unsent.Timestamp(limit)) + ")"
}

// slotsWait is how long CountUnsettled waits for the slots. A relay confirms an event within a second of settling it.
const slotsWait = 5 * time.Second

// awaitSlots returns a horizon that the slots have passed. If the slots don't catch up, the horizon's XID is 0, so that
// only saved reports count.
func (w *Sweeper) awaitSlots(ctx context.Context) (passed horizon, farBehind bool, err error) {
	h, err := w.currentHorizon(ctx)
	if err != nil {
		return h, false, err
	}
	const farBytes = 16 << 20
	for deadline := time.Now().Add(slotsWait); ; {
		var behind *int64 // nil if a slot is missing
		var streamed bool
		err := w.o.Database.QueryRow(ctx, `SELECT pg_wal_lsn_diff($2::text::pg_lsn, `+slotstate.ConfirmedSQL("$1")+`)::bigint,
			EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = ANY ($1) AND active)`, w.o.Slots, h.LSN).
			Scan(&behind, &streamed)
		switch {
		case err != nil || behind == nil:
			return horizon{At: h.At}, false, postgres.Failed("read the slots' positions", err)
		case *behind <= 0:
			return h, false, nil
		case !streamed || time.Now().After(deadline):
			return horizon{At: h.At}, *behind >= farBytes, nil
		}
		if err := backoff.Sleep(ctx, slotsWait/50); err != nil {
			return h, false, err
		}
	}
}
