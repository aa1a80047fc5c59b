package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/waits"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Reshard changes the number of shards, with or without running relays. Each step is idempotent, so running the
// command again completes an interrupted reshard:
//
//  1. CreateSlots creates the new slots and publications. The relays still use the old ones.
//  2. Every relay stops.
//  3. CutOver gives the publications their new shards in one transaction, while the outbox is locked, and saves
//     that position. The old shards contain the commits before it, and the new ones the commits after it.
//  4. The relays settle the old shards up to the cutover before they start the new ones, so that no aggregate has
//     two relays at a time. They then call Finish and RemoveObsolete.
type Reshard struct {
	Pool            *postgres.Pool
	Shards          *sharding.Store
	SlotName        string // without the number of a shard
	Slot            func(sharding.Shard) *Slot
	ShutdownTimeout time.Duration // the relays' shutdown_timeout
	Report          func(Step)
}

// Run changes the number of shards, and waits for the relays if any run. A dry run only reports the slots and WAL
// senders that the change needs.
func (r *Reshard) Run(ctx context.Context, to int, dry bool) error {
	current, err := r.Shards.Layout(ctx)
	if err == nil {
		err = Preflight(ctx, r.Pool, r.Slot(sharding.All(current.Shards)[0]).AllSlots())
	}
	switch {
	case err != nil:
		return err
	case current.NextShards != 0 && current.Shards == to && current.Cutover == 0:
		if dry {
			r.report("shards", "would stay %d; the reshard to %d would be canceled", to, current.NextShards)
			return nil
		}
		return r.cancel(ctx, current)
	case current.NextShards != 0 && current.NextShards != to:
		return hint.Wrap(fmt.Errorf("the reshard to %d shards is not complete", current.NextShards),
			fmt.Sprintf("cdc-relay reshard %d completes it", current.NextShards))
	case current.Shards == to && current.NextShards == 0:
		r.report("shards", "already %d", to)
		return nil
	}
	if err := r.checkCapacity(ctx, current.Shards, to); err != nil || dry {
		return err
	}
	// Without the current slots and publications no relay could read up to the cutover, and the reshard would never
	// end.
	lost := func(slot, reason string) { r.report("slot "+slot, "recreated: %s", reason) }
	if err := EnsureAll(ctx, r.slots(current.Shards), r.reportCreated, lost); err != nil {
		return err
	}
	if current.Cutover == 0 {
		if err := r.Shards.StartReshard(ctx, current.Shards, to); err != nil {
			return err
		}
		if err := r.CreateSlots(ctx, current.Shards, to); err != nil {
			return err
		}
		if err := r.stopRelays(ctx, current.Shards); err != nil {
			return err
		}
		if err := r.CutOver(ctx, current.Shards, to); err != nil {
			return err
		}
	}
	return r.awaitEnd(ctx)
}

func (r *Reshard) report(object, format string, values ...any) {
	r.Report(Step{Object: object, Done: fmt.Sprintf(format, values...)})
}

func (r *Reshard) reportCreated(s Step) {
	if s.Created {
		r.Report(s)
	}
}

func (r *Reshard) reportWaiting(shards int, slots []sharding.Slot, reason string) {
	for _, s := range slots {
		r.report("slot "+sharding.Names(r.SlotName, shards)[s.Number], "%s", reason)
	}
}

// cancel abandons a reshard before its cutover.
func (r *Reshard) cancel(ctx context.Context, l sharding.Layout) error {
	if err := r.Shards.CancelReshard(ctx); err != nil {
		return err
	}
	for _, s := range r.added(l.Shards, l.NextShards) {
		if err := s.Remove(ctx); err != nil {
			return err
		}
	}
	r.report("shards", "stay %d; the reshard to %d is canceled", l.Shards, l.NextShards)
	return nil
}

// added returns the slots that the new shards need beside the old ones.
func (r *Reshard) added(from, to int) []*Slot {
	old := sharding.Names(r.SlotName, from)
	return slices.DeleteFunc(r.slots(to), func(s *Slot) bool { return slices.Contains(old, s.Name()) })
}

// checkCapacity reports how many slots and WAL senders the new shards need, and returns an error if the server has too
// few.
func (r *Reshard) checkCapacity(ctx context.Context, from, to int) error {
	var names []string
	for _, s := range r.added(from, to) {
		names = append(names, s.Name())
	}
	const countSlots = `SELECT count(*), current_setting('max_replication_slots')::int,
			(SELECT count(*) FROM pg_stat_replication), current_setting('max_wal_senders')::int,
			count(*) FILTER (WHERE slot_name = ANY ($1)), count(*) FILTER (WHERE active AND slot_name = ANY ($2))
		FROM pg_replication_slots`
	var slots, maxSlots, senders, maxSenders, existing, streaming int
	err := r.Pool.QueryRow(ctx, countSlots, names, sharding.Names(r.SlotName, from)).
		Scan(&slots, &maxSlots, &senders, &maxSenders, &existing, &streaming)
	if err != nil {
		return fmt.Errorf("count slots: %w", err)
	}
	needed, free := len(names)-existing, maxSlots-slots
	r.report("shards", "from %d to %d", from, to)
	r.report("replication slots", "%d more are needed, %d of %d are free", needed, free, maxSlots)
	r.report("WAL senders", "%d are needed, %d of %d are in use", to, senders, maxSenders)
	if needed > free {
		return hint.Wrap(fmt.Errorf("the server lacks %d replication slots", needed-free),
			"raise max_replication_slots and restart Postgres")
	}
	if to > maxSenders {
		return hint.Wrap(fmt.Errorf("%d shards need as many WAL senders, and max_wal_senders is %d", to, maxSenders),
			"raise max_wal_senders and restart Postgres")
	}
	// This is only a warning: a single process needs no spare sender, and other clients may be temporary.
	if wanted := to + max(0, senders-streaming) + 1; wanted > maxSenders {
		r.report("WAL senders", "warning: none stays free, and a process needs one to start; "+
			"raise max_wal_senders to %d", wanted)
	}
	first := r.Slot(sharding.All(from)[0]).AllSlots()
	rows, err := postgres.Get[*int64](ctx, r.Pool, "count the rows of the backlog", first.Expand(`
		SELECT sum(backlog_rows)::bigint FROM {schema}.slot_state s
		WHERE slot_name = ANY($1) AND `+slotstate.PhaseSQL+` = 'BACKLOG'`), first.SlotNames())
	if err == nil && rows != nil {
		err = hint.Wrap(fmt.Errorf("no relay has finished the backlog of %d rows", *rows),
			"let a relay run until cdc-relay status shows no backlog")
	}
	return err
}

func (r *Reshard) schema() string { return r.Slot(sharding.Shard{}).Provision.Schema }

func (r *Reshard) slots(shards int) (slots []*Slot) {
	for _, shard := range sharding.All(shards) {
		slots = append(slots, r.Slot(shard))
	}
	return slots
}

// CreateSlots creates the slots and publications that the new shards need beside the old ones.
func (r *Reshard) CreateSlots(ctx context.Context, from, to int) error {
	if len(r.added(from, to)) == 0 {
		return nil
	}
	return reconcile.WhileCreating(ctx, r.Pool, r.schema(), func(ctx context.Context) error {
		for _, s := range r.added(from, to) {
			s.Parts = s.partsWhile(func(l sharding.Layout) bool { return l.NextShards == to && l.Cutover == 0 })
			create := func(failover bool) error { return s.Backlog.CreateEmpty(ctx, s.Pool.Replication(), failover) }
			if err := s.renew(ctx, create, r.reportCreated); err != nil {
				return err
			}
		}
		return nil
	})
}

// stopRelays waits until no relay streams the old slots.
func (r *Reshard) stopRelays(ctx context.Context, shards int) error {
	began := time.Now()
	limit := 2*r.ShutdownTimeout + sharding.ProcessTimeout
	for explained := false; ; {
		if err := r.Shards.StopRelays(ctx); err != nil {
			return err
		}
		slots, err := r.Shards.Slots(ctx, shards, 0)
		if err != nil {
			return err
		}
		slots = slices.DeleteFunc(slots, func(s sharding.Slot) bool { return !s.Active })
		if len(slots) == 0 {
			r.report("relays", "stopped after %s", time.Since(began).Round(100*time.Millisecond))
			return nil
		}
		if !explained && time.Since(began) > waits.Patience {
			explained = true
			r.reportWaiting(shards, slots, "waiting for its relay to finish the deliveries in flight")
		}
		if time.Since(began) > limit {
			return hint.Wrap(fmt.Errorf("a relay still streams after %s", limit), "check its log, and run the command again")
		}
		if err := backoff.Sleep(ctx, 100*time.Millisecond); err != nil {
			return err
		}
	}
}

// CutOver gives the publications their new shards, and saves the position of the change.
func (r *Reshard) CutOver(ctx context.Context, from, to int) error {
	old := sharding.Names(r.SlotName, from)
	var kept, added []Options
	for _, s := range r.slots(to) {
		if slices.Contains(old, s.Name()) {
			kept = append(kept, s.Provision)
		} else {
			added = append(added, s.Provision)
		}
	}
	position, err := switchPublications(ctx, r.Pool, r.Slot(sharding.All(from)[0]).Provision, kept, added)
	if err == nil {
		r.report("cut", "at %s", position)
	}
	return err
}

// awaitEnd waits until the relays have settled the old shards. If none runs, the next one that starts does it.
func (r *Reshard) awaitEnd(ctx context.Context) error {
	const pause = 200 * time.Millisecond
	explained := false
	for began, idle := time.Now(), time.Duration(0); ; idle += pause {
		layout, err := r.Shards.Layout(ctx)
		if err != nil {
			return err
		}
		if layout.NextShards == 0 {
			r.report("shards", "resharded to %d shards in %s", layout.Shards, time.Since(began).Round(100*time.Millisecond))
			return nil
		}
		if !explained && time.Since(began) > waits.Patience {
			explained = true
			behind, err := r.Shards.Slots(ctx, layout.Shards, layout.Cutover)
			if err != nil {
				return err
			}
			r.reportWaiting(layout.Shards, behind, "waiting for a relay to settle its events up to "+layout.Cutover.String())
		}
		running, err := r.Shards.AnyRunning(ctx)
		if err != nil {
			return err
		}
		if running {
			idle = 0
		}
		if idle > sharding.ProcessTimeout {
			r.report("relays", "no relay is running; the reshard completes when one starts")
			return nil
		}
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// Finish activates the new shards, once every old one is settled up to the cutover.
func (r *Reshard) Finish(ctx context.Context, l sharding.Layout) error {
	return reconcile.WhileCreating(ctx, r.Pool, r.schema(), func(ctx context.Context) error {
		if now, err := r.Shards.Layout(ctx); err != nil || now != l {
			// Another process has finished it.
			return err
		}
		for _, s := range r.slots(l.NextShards) {
			if err := s.Backlog.SaveReshard(ctx, l.Cutover); err != nil {
				return err
			}
			if err := r.Shards.AdvanceSlot(ctx, s.Name(), l.Cutover); err != nil {
				return err
			}
		}
		return r.Shards.FinishReshard(ctx, l)
	})
}

// RemoveObsolete drops the slots and publications of earlier layouts. A slot that is still in use is an error. Another
// call drops the rest.
func (r *Reshard) RemoveObsolete(ctx context.Context, shards int) error {
	obsolete, err := r.Shards.ObsoleteShards(ctx, shards)
	failed := []error{err}
	for _, shard := range obsolete {
		s := r.Slot(shard)
		if err := s.Remove(ctx); err != nil {
			failed = append(failed, fmt.Errorf("slot %s: %w", s.Name(), err))
		}
	}
	return errors.Join(failed...)
}
