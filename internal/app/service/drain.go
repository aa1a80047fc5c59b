package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/relay"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// RunUntilDrained runs relay and inbox until everything that was committed before is settled, and every parked event
// that was due has been tried, but no longer than limit, unless that is 0. The limit includes connecting and
// installing. It returns an error if not all of that is delivered or dead.
//
// In the time that is left it runs the periodic jobs: most runs end before their first tick.
// Replays from before the start, and a reshard that is past its cutover, are part of the work.
//
// It opens no listener, so that several may run on one machine. If another process has the slot, it waits until that
// one has done the work.
func RunUntilDrained(ctx context.Context, o Options, limit time.Duration) error {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	err := endInTime(ctx, o, o.Config.ShutdownTimeout, func() error {
		d := &drain{}
		o.noListeners, o.waitsAfter = true, lacksNetwork
		for {
			err := withService(ctx, o, func(ctx context.Context, s *service) error { return d.runOnce(ctx, s, &o) })
			if !errors.Is(err, sharding.ErrChanged) {
				return err
			}
			o.Log.Info().Msg("the outbox was resharded; draining the current shards")
		}
	})
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) && !errors.Is(err, errLeftBehind) {
		return fmt.Errorf("the time limit of %s is over: %w", limit, err)
	}
	return err
}

var errLeftBehind = errors.New("left behind")

// runOnce drains the current shards. After a reshard, the next call keeps the target.
func (d *drain) runOnce(ctx context.Context, s *service, o *Options) error {
	defer func() { o.Config = *s.lastConfig() }()
	if err := s.install(ctx); err != nil {
		return err
	}
	if d.target == "" {
		d.began = s.clock.Now()
		var err error
		if d.target, err = s.serverPosition(ctx); err != nil {
			return err
		}
	}
	db := s.database(s.watching, sharding.Shard{})
	d.service, d.letters, d.replays = s, wiring.DeadLetters(s.cfg, db), wiring.Replays(s.cfg, db)
	running, stop := context.WithCancel(ctx)
	defer stop()
	var parts errgroup.Group
	parts.Go(func() error {
		defer stop()
		return s.run(running, o, s.runRelays)
	})
	d.wait(running)
	d.runPeriodicJobs(running)
	if running.Err() == nil {
		s.watcher.Conclude(running)
	}
	stop()
	if err := parts.Wait(); err != nil {
		return err
	}
	left, err := d.remaining(context.WithoutCancel(ctx))
	if err != nil {
		return err
	}
	if err := errors.Join(d.trimRelay(ctx), d.trimInbox(ctx)); err != nil && ctx.Err() == nil {
		d.log.Error().Err(err).Msg("could not delete expired rows; the next run tries again")
	}
	if len(left) > 0 {
		return fmt.Errorf("%w: %s", errLeftBehind, strings.Join(left, "; "))
	}
	d.warnOfParked(context.WithoutCancel(ctx))
	return nil
}

// drain tracks the remaining work of RunUntilDrained.
type drain struct {
	*service
	letters *deadletter.Store
	replays *replay.Store

	began  time.Time
	target string // the server's position at the start
}

// drainInterval is how often a drain checks its progress.
const drainInterval = 100 * time.Millisecond

func (s *service) serverPosition(ctx context.Context) (string, error) {
	return postgres.Get[string](ctx, s.watching, "read the server's position", `SELECT (`+identity.FlushedLSN+`)::text`)
}

// wait returns when nothing is left to do, or ctx ends.
func (d *drain) wait(ctx context.Context) {
	// Between two checks, results are recorded, and events that waited behind others become due.
	const checksInARow = 3
	for idle := 0; idle < checksInARow && backoff.Sleep(ctx, drainInterval) == nil; {
		done, err := d.isDone(ctx)
		if err != nil && ctx.Err() == nil {
			d.log.Warn().Err(err).Msg("could not check for remaining work; retrying")
		}
		if idle++; !done || err != nil {
			idle = 0
		}
	}
}

func (d *drain) isDone(ctx context.Context) (bool, error) {
	if busy, err := d.inboxIsBusy(ctx); busy || err != nil {
		return false, err
	}
	if d.fleet == nil {
		return true, nil
	}
	var unavailable []string // destinations that accept nothing now
	for _, r := range d.fleet.relays() {
		if r.IsReconciling() {
			return false, nil
		}
		for _, s := range r.Destinations() {
			if s.Queued+s.Busy > 0 || s.OwesCatchUp && r.State() != replication.Standby {
				return false, nil
			}
			if s.Paused || s.Circuit == flow.CircuitOpen || !s.HeldUntil.IsZero() {
				unavailable = append(unavailable, s.Name)
			}
		}
	}
	if behind, err := d.slotsBehind(ctx); behind != "" || err != nil {
		return false, err
	}
	if job, err := d.replays.Unfinished(ctx, d.began); err != nil || job != nil && !job.Blocked() {
		return false, err
	}
	beside, err := d.isBesideLeader(ctx)
	if err != nil {
		return false, err
	}
	now := d.clock.Now()
	parked, err := d.letters.ParkedEvents(ctx, now)
	isDue := func(l deadletter.ParkedEvents) bool {
		if beside && (l.Paused || l.Health.IsDown() || l.Health.ThrottledUntil.After(now)) {
			return false
		}
		return l.Due+l.Claimed > l.Invalid && !slices.Contains(unavailable, l.Destination)
	}
	return !slices.ContainsFunc(parked, isDue), err
}

// isBesideLeader reports whether another process streams a slot. Only the stored state then shows which destinations
// accept nothing.
func (d *drain) isBesideLeader(ctx context.Context) (bool, error) {
	slots, err := wiring.Shards(d.cfg, d.watching).Slots(ctx, d.fleet.shards, 0)
	return slices.ContainsFunc(slots, func(s sharding.Slot) bool {
		isOwn := func(r *relay.Relay) bool { return r.Shard().Number == s.Number && r.State() != replication.Standby }
		return s.Active && !slices.ContainsFunc(d.fleet.relays(), isOwn)
	}), err
}

func (d *drain) inboxIsBusy(ctx context.Context) (bool, error) {
	if d.inbox == nil || d.inbox.processor == nil {
		return false, nil
	}
	return d.inbox.processor.Busy(ctx)
}

// slotsBehind says why the slots may still have events from before the target; "" if they have none.
func (d *drain) slotsBehind(ctx context.Context) (string, error) {
	layout, err := wiring.Shards(d.cfg, d.watching).Layout(ctx)
	if err != nil {
		return "", err
	}
	if layout.Cutover != 0 || layout.Shards != d.fleet.shards { // The old slots say nothing about the new shards.
		return "the events after the cutover of a reshard", nil
	}
	confirmed, err := wiring.Shards(d.cfg, d.watching).ConfirmedBefore(ctx, d.fleet.shards, d.target)
	if confirmed == "" || err != nil {
		return "", err
	}
	return fmt.Sprintf("the slot is confirmed up to %s, and the server was at %s", confirmed, d.target), nil
}

// remaining describes the unfinished work.
func (d *drain) remaining(ctx context.Context) (left []string, err error) {
	if busy, err := d.inboxIsBusy(ctx); err != nil {
		return nil, err
	} else if busy {
		left = append(left, "inbound events that are due")
	}
	if d.fleet == nil {
		return left, nil
	}
	behind, err := d.slotsBehind(ctx)
	if err != nil {
		return nil, err
	}
	if behind != "" {
		left = append(left, behind)
	}
	if job, err := d.replays.Unfinished(ctx, d.began); err != nil {
		return nil, err
	} else if job != nil {
		left = append(left, "the rest of replay "+job.ID)
	}
	parked, err := d.letters.ParkedEvents(ctx, d.began)
	for _, l := range parked {
		text := fmt.Sprintf("%s: %d parked", l.Destination, max(l.Tried, l.Due+l.Claimed))
		if l.Invalid > 0 {
			text += ", and the destination is invalid"
		} else if l.Next != nil {
			text += fmt.Sprintf(", the next due at %s", l.Next.UTC().Format(time.RFC3339))
		}
		left = append(left, text)
	}
	return left, err
}

func (d *drain) trimRelay(ctx context.Context) error {
	if d.fleet == nil {
		return nil
	}
	db := d.database(d.watching, sharding.Shard{Of: d.fleet.shards})
	return wiring.Retention(d.cfg, db, d.log).Trim(ctx)
}

func (d *drain) trimInbox(ctx context.Context) error {
	if d.inbox == nil || d.inbox.processor == nil { // The job of newTrimmer begins at the start.
		return nil
	}
	return d.inbox.processor.Trim(ctx)
}

// warnOfParked logs the events that an earlier run has parked, so that success isn't mistaken for an empty queue.
func (d *drain) warnOfParked(ctx context.Context) {
	if d.fleet == nil {
		return
	}
	if parked, err := d.letters.Count(ctx); err != nil {
		d.log.Warn().Err(err).Msg("could not count parked events; some may be left")
	} else if parked > 0 {
		d.log.Warn().Int("parked", parked).Str("schema", d.cfg.Database.Schema).
			Msg("parked events are not due yet; they stay in the relay's schema for a later run")
	}
}
