package service

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/backoff"
	"github.com/cdc-relay/cdc-relay/internal/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/sharding"
	"github.com/cdc-relay/cdc-relay/internal/wiring"
)

// RunUntilDrained runs relay and inbox until everything that was committed before is settled, and every parked event
// that was due has been tried, but no longer than limit, unless that is 0. It returns an error if not all of that is
// delivered or dead.
//
// It opens no listener, so that several may run on one machine. If another process has the slot, it waits until that
// one has done the work.
func RunUntilDrained(ctx context.Context, o Options, limit time.Duration) error {
	return endInTime(ctx, o, func() error { return runUntilDrained(ctx, o, limit) })
}

func runUntilDrained(ctx context.Context, o Options, limit time.Duration) error {
	s := newService(o)
	s.noListeners = true
	defer s.close()
	if err := s.assemble(ctx); err != nil {
		return provision.Explain(err, wiring.Provision(s.cfg, sharding.Shard{}))
	}
	d := &drain{service: s, began: s.clock.Now()}
	if err := s.watching.QueryRow(ctx, `SELECT (`+identity.FlushedLSN+`)::text`).Scan(&d.target); err != nil {
		return fmt.Errorf("read the server's position: %w", err)
	}
	d.letters = wiring.DeadLetters(s.cfg, wiring.Database{Pool: s.watching, Now: s.clock.Now}, nil)
	running, stop := context.WithCancel(ctx)
	defer stop()
	if limit > 0 {
		running, stop = context.WithTimeout(ctx, limit)
		defer stop()
	}
	var parts errgroup.Group
	parts.Go(func() error {
		defer stop()
		return s.run(running, &o)
	})
	d.wait(running)
	stop()
	if err := parts.Wait(); err != nil {
		return err
	}
	left, err := d.remaining(context.WithoutCancel(ctx))
	if err == nil && len(left) > 0 {
		err = fmt.Errorf("left behind: %s", strings.Join(left, "; "))
	}
	return err
}

// drain tracks the remaining work of RunUntilDrained.
type drain struct {
	*service
	letters *deadletter.Store
	began   time.Time
	target  string // the server's position at the start
}

// wait returns when nothing is left to do, or ctx ends.
func (d *drain) wait(ctx context.Context) {
	// Between two checks, results are recorded, and events that waited behind others become due.
	const interval, checksInARow = 100 * time.Millisecond, 3
	for idle := 0; idle < checksInARow && backoff.Sleep(ctx, interval) == nil; {
		done, err := d.isDone(ctx)
		if err != nil && ctx.Err() == nil {
			d.log.Warn().Err(err).Msg("checking what is left to do failed; trying again")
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
		for _, s := range r.Destinations() {
			if s.Queued+s.Busy > 0 {
				return false, nil
			}
			if s.Paused || s.Circuit == "open" || !s.HeldUntil.IsZero() {
				unavailable = append(unavailable, s.Name)
			}
		}
	}
	if behind, err := d.confirmedBefore(ctx); behind != "" || err != nil {
		return false, err
	}
	parked, err := d.letters.ParkedEvents(ctx, d.clock.Now())
	isDue := func(l deadletter.ParkedEvents) bool { return l.Due > 0 && !slices.Contains(unavailable, l.Destination) }
	return !slices.ContainsFunc(parked, isDue), err
}

func (d *drain) inboxIsBusy(ctx context.Context) (bool, error) {
	if d.inbox == nil || d.inbox.processor == nil {
		return false, nil
	}
	return d.inbox.processor.Busy(ctx)
}

// confirmedBefore returns the confirmed position of the slots while that is before the target; "" afterwards.
func (d *drain) confirmedBefore(ctx context.Context) (string, error) {
	query := `SELECT CASE WHEN lsn IS NULL THEN 'nowhere' WHEN lsn < $2::text::pg_lsn THEN lsn::text ELSE '' END
		FROM (SELECT ` + sharding.ConfirmedLSN("$1") + ` AS lsn) c`
	slots := sharding.Names(d.cfg.Slot.Name, d.fleet.shards)
	return postgres.Get[string](ctx, d.watching, "read the slot's position", query, slots, d.target)
}

// remaining describes what should have been done and isn't.
func (d *drain) remaining(ctx context.Context) (left []string, err error) {
	if busy, err := d.inboxIsBusy(ctx); err != nil {
		return nil, err
	} else if busy {
		left = append(left, "inbound events that are due")
	}
	if d.fleet == nil {
		return left, nil
	}
	behind, err := d.confirmedBefore(ctx)
	if err != nil {
		return nil, err
	}
	if behind != "" {
		left = append(left, fmt.Sprintf("the slot is confirmed up to %s, and the server was at %s", behind, d.target))
	}
	parked, err := d.letters.ParkedEvents(ctx, d.began)
	for _, l := range parked {
		text := fmt.Sprintf("%s: %d parked", l.Destination, max(l.Tried, l.Due))
		if l.Next != nil {
			text += fmt.Sprintf(", the next due at %s", l.Next.UTC().Format(time.RFC3339))
		}
		left = append(left, text)
	}
	return left, err
}
