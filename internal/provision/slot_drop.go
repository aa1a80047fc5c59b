package provision

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Remove drops the slot and its publication, unless the current layout or a running reshard uses them.
func (s *Slot) Remove(ctx context.Context) error {
	unused := s.partsWhile(func(l sharding.Layout) bool { return !s.Shards.UsesSlot(l, s.Name()) })
	err := unused.Backlog.Retire(ctx, func(tx pgx.Tx) error { return dropSlot(ctx, tx, s.Provision) })
	if err == nil { // Only the publication's owner gets further.
		err = unused.Backlog.Delete(ctx, func(tx pgx.Tx) error { return dropPublication(ctx, tx, s.Provision) })
	}
	if errors.Is(err, sharding.ErrChanged) {
		return nil
	}
	return err
}

// dropIfUnusable drops the slot if it can't be streamed. The caller is within reconcile.WhileCreating, and has checked
// the configuration.
func (s *Slot) dropIfUnusable(ctx context.Context) error {
	state, err := s.Backlog.State(ctx)
	if err != nil {
		return err
	}
	reason, err := s.whyUnusable(ctx, state)
	if err != nil || reason == "" {
		return err
	}
	if state.Phase != slotstate.PhaseCreating {
		// A process with another configuration may be able to decode it.
		if used, err := SlotActive(ctx, s.Pool, s.Provision); err != nil || used {
			return err
		}
	}
	if err := abortCreation(ctx, s.Pool, s.Provision); err != nil {
		return err
	}
	return s.Backlog.ResetSlot(ctx, func(tx pgx.Tx) error { return dropSlot(ctx, tx, s.Provision) })
}

// dropSlot drops the slot if it exists. For a copy in the same cluster, a slot with that name may be the original's.
func dropSlot(ctx context.Context, db postgres.Executor, o Options) error {
	_, err := db.Exec(ctx, `SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
		WHERE slot_name = $1 AND database = current_database()`, o.Slot())
	if postgres.Code(err) == pgerrcode.ObjectInUse {
		err = hint.Wrap(err, slotInUseFix(o.Slot()))
	}
	return postgres.Failed(fmt.Sprintf("drop slot %q", o.Slot()), err)
}

// abortCreation ends a session that still creates the slot although its process was killed. While the session waits
// for open transactions, it doesn't notice that its client is gone. The caller holds the lock for creating slots.
func abortCreation(ctx context.Context, db postgres.Executor, o Options) error {
	_, err := db.Exec(ctx, `SELECT pg_terminate_backend(active_pid, 30000) FROM pg_replication_slots
		WHERE slot_name = $1 AND database = current_database() AND active AND confirmed_flush_lsn IS NULL`, o.Slot())
	if postgres.Code(err) == pgerrcode.InsufficientPrivilege {
		return hint.Wrap(fmt.Errorf("an interrupted start of another role still creates slot %q: %w", o.Slot(), err),
			"as that role: "+releaseSlotSQL(o.Slot()))
	}
	return postgres.Failed(fmt.Sprintf("abort the interrupted creation of slot %q", o.Slot()), err)
}

func releaseSlotSQL(name string) string {
	return "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = " + catalog.Literal(name)
}

// slotInUseFix returns the hint for a slot that can't be dropped.
func slotInUseFix(name string) string {
	return "stop every process with this configuration first; if none runs: " + releaseSlotSQL(name)
}
