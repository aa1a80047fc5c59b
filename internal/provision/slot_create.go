package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Ensure creates the missing objects in Postgres, and checks the existing ones. If the slot existed and is lost, Ensure
// calls lost and recreates it.
func (s *Slot) Ensure(ctx context.Context, report func(Step), lost func(slot, reason string)) error {
	if err := verify(ctx, s.Pool, s.Provision, stageServer); err != nil {
		return err
	}
	if err := Preflight(ctx, s.Pool, s.AllSlots()); err != nil {
		return err
	}
	return reconcile.WhileCreating(ctx, s.Pool, s.Provision.Schema, func(ctx context.Context) error {
		return s.ensureAlone(ctx, report, lost)
	})
}

// ensureAlone is Ensure while no other process creates slots.
func (s *Slot) ensureAlone(ctx context.Context, report func(Step), lost func(slot, reason string)) error {
	if err := checkIntact(ctx, s.Pool, s.Provision.Schema); err != nil {
		return err
	}
	if layout, err := s.Shards.Layout(ctx); err != nil {
		return err
	} else if layout.Shards != s.shards() {
		return sharding.ErrChanged
	}
	err := s.ensureObjects(ctx, report, lost)
	if errors.As(err, new(*goneError)) { // The slot was lost meanwhile, and slot.on_lost applies.
		err = s.ensureObjects(ctx, report, lost)
	}
	if errors.Is(err, errPending) {
		report(pendingSlot(s.Provision))
		return nil
	} else if err != nil {
		return err
	}
	if err := savePublicationName(ctx, s.Pool, s.Provision); err != nil {
		return err
	}
	if s.Provision.Shard.Number < s.shards()-1 {
		// The first start ends when all slots exist.
		return nil
	}
	return s.Registry.RecordFirstStart(ctx)
}

var errPending = errors.New("another role has to create the slot")

// ensureObjects replaces an unusable slot only after every other check has passed. If the slot is lost while it runs,
// it returns a goneError.
func (s *Slot) ensureObjects(ctx context.Context, report func(Step), lost func(slot, reason string)) error {
	var state reconcile.State
	const firstWithState = 2 // the version of the tables that first saves the slot's state
	version, err := TablesVersion(ctx, s.Pool, s.Provision.Schema)
	if err == nil && version >= firstWithState {
		state, err = s.Backlog.State(ctx)
	}
	if err != nil {
		return err
	}
	reason, err := s.checkLoss(ctx, state)
	if err != nil {
		return err
	}
	wasLost := reason != ""
	if wasLost {
		lost(s.Name(), reason)
	}
	if err := Prepare(ctx, s.Pool, s.Provision, report); err != nil {
		return err
	}
	if s.Provision.WithoutReplication {
		if pending, err := s.needsCreation(ctx); err != nil || pending {
			return cmp.Or(err, errPending)
		}
	}
	if s.Provision.Shard.First() && state.Phase == slotstate.PhaseNone {
		if err := s.settleFirst(ctx, report); err != nil {
			return err
		}
	}
	if err := s.Registry.Adopt(ctx, state.Phase == slotstate.PhaseNone); err != nil {
		return err
	}
	if !wasLost && state.Phase != slotstate.PhaseNone && state.Phase != slotstate.PhaseCreating {
		report(resultExists.step(KindSlot, "slot "+s.Name()))
		return verify(ctx, s.Pool, s.Provision, stageSlot)
	}
	if err := s.dropIfUnusable(ctx); err != nil {
		return err
	}
	create := func(failover bool) error { return s.create(ctx, failover, wasLost, 0) }
	if err := CreateSlot(ctx, s.Pool, s.Provision, create, report); err != nil || state.Phase != slotstate.PhaseNone {
		return err
	}
	// If a DBA has created the slot, its state is saved only now, so that the choice about old rows is made once.
	return s.Backlog.Open(ctx)
}

// EnsureAll calls Ensure for the slots of all shards. It reports the objects that they share only once.
func EnsureAll(ctx context.Context, slots []*Slot, report func(Step), lost func(slot, reason string)) error {
	for i, s := range slots {
		err := s.Ensure(ctx, func(step Step) {
			if i == 0 || step.Kind == KindSlot || step.Kind == KindPendingSlot || step.Kind == KindPublication {
				report(step)
			}
		}, lost)
		if err != nil {
			return err
		}
		if i == 0 && len(slots) > 1 {
			if err := s.Shards.SaveFirst(ctx, len(slots)); err != nil {
				return err
			}
		}
	}
	return nil
}

// Recreate replaces a lost slot. confirmed is the position that the slot had confirmed, or 0 if that is unknown. The
// caller is within reconcile.WhileCreating.
func (s *Slot) Recreate(ctx context.Context, confirmed outbox.LSN) error {
	if err := Preflight(ctx, s.Pool, s.Provision); err != nil {
		return err
	}
	create := func(failover bool) error { return s.create(ctx, failover, true, confirmed) }
	return s.renew(ctx, create, func(Step) {})
}

// renew prepares the other objects, drops the slot if it is unusable, and creates it if it is missing.
func (s *Slot) renew(ctx context.Context, create func(failover bool) error, report func(Step)) error {
	if err := Prepare(ctx, s.Pool, s.Provision, report); err != nil {
		return err
	}
	if err := s.dropIfUnusable(ctx); err != nil {
		return err
	}
	return CreateSlot(ctx, s.Pool, s.Provision, create, report)
}

// CreateSlot calls create if the slot is missing, and then checks the slot. Prepare must have succeeded.
func CreateSlot(
	ctx context.Context, db Database, o Options, create func(failover bool) error, report func(Step),
) error {
	done, err := createIfMissing(ctx, db, o, create)
	if err != nil {
		return fmt.Errorf("slot %s: %w", o.Slot(), Explain(err, o))
	}
	report(done.step(KindSlot, "slot "+o.Slot()))
	return verify(ctx, db, o, stageSlot)
}

func createIfMissing(ctx context.Context, db Database, o Options, create func(failover bool) error) (result, error) {
	if found, err := slotExists(ctx, db, o); err != nil || found {
		return resultExists, err
	}
	version, err := serverVersion(ctx, db)
	if err != nil {
		return result{}, err
	}
	return resultCreated, postgres.Failed("create slot", create(o.Failover && version >= 17))
}

// create creates the slot with its backlog. If it replaces an earlier one, it reports the WAL between the two.
// confirmed is the position of that slot, if the caller has streamed it.
func (s *Slot) create(ctx context.Context, failover, wasLost bool, confirmed outbox.LSN) error {
	last, err := s.lastPosition(ctx)
	if err != nil {
		return err
	}
	if err := s.Backlog.Create(ctx, s.Pool.Replication(), failover); err != nil {
		return err
	}
	if s.OnSkipped == nil || !wasLost && last == 0 {
		return nil
	}
	skipped := Skipped{
		Slot: s.Name(), From: max(confirmed, last), Until: s.Backlog.Position() + 1, Reason: "the slot was recreated",
		Messages: len(s.Messages) > 0,
	}
	for _, t := range s.Outboxes {
		if !s.Provision.isPlaceholder(t.Name) {
			skipped.Tables = append(skipped.Tables, t.Name.String())
		}
	}
	s.OnSkipped(skipped)
	return nil
}
