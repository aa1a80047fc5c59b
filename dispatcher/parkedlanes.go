package dispatcher

import (
	"context"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// This file reads from the store which lanes are parked, and bounds their memory; see package parked.

// LimitParking applies parking.max_rows. If the relay continues beyond it, it bounds only the parked lanes in memory.
func (d *Dispatcher) LimitParking(maxRows int, continues bool) {
	rows, lanes := maxRows, 0
	if continues {
		rows, lanes = 0, maxRows
	}
	d.room.SetMaxRows(rows)
	d.poller.maxLanes.Store(int64(lanes))
}

// CountParked returns the number of parked events of each recipient, and corrects the dispatcher's own figures. A
// destination that has forgotten its lanes loads them before the next event, if they are few again. CountParked may be
// called from any goroutine.
func (d *Dispatcher) CountParked(ctx context.Context) (map[string]int, error) {
	endCount := d.room.BeginCount()
	byRecipient, err := d.options.DeadLetters.CountByRecipient(ctx)
	if err != nil {
		return nil, err
	}
	total := 0
	for _, events := range byRecipient {
		total += events
	}
	endCount(total)
	for _, known := range d.registry.list() {
		known.lanes.locked(func() {
			if known.lanes.parked.Recall(byRecipient[known.recipient]) {
				d.hasStaleLanes.Store(true)
			}
		})
	}
	return byRecipient, nil
}

// LoadParked reads which lanes have dead letters, so that their later events wait. It also reads the pauses, and must
// have succeeded before the first event of a stream is dispatched.
func (d *Dispatcher) LoadParked(ctx context.Context) error {
	if d.room.IsBounded() {
		if _, err := d.CountParked(ctx); err != nil {
			return err
		}
	}
	return d.poller.loadLanes(ctx, d.registry.list(), nil)
}

// invalidateLanes notes that a destination may have letters that this process hasn't seen. Until Run has loaded their
// lanes, all its ordered events are parked. The caller sets hasStaleLanes once the registry has the destination.
func (d *destination) invalidateLanes() { d.lanes.locked(d.lanes.parked.Invalidate) }

// loadStaleLanes loads the lanes that were invalidated or recalled. It retries until that succeeds or ctx ends.
func (d *Dispatcher) loadStaleLanes(ctx context.Context) error {
	if !d.hasStaleLanes.Load() || !d.hasStaleLanes.Swap(false) {
		return nil
	}
	var stale []*destination
	var recipients []string
	for _, known := range d.registry.list() {
		known.lanes.locked(func() {
			if known.lanes.parked.IsStale() {
				stale, recipients = append(stale, known), append(recipients, known.recipient)
			}
		})
	}
	const task = "read parked aggregates"
	var loads streak.Streak
	for len(stale) > 0 {
		err := d.poller.loadLanes(ctx, stale, recipients)
		if err == nil {
			loads.Succeeded(d.options.Log, task)
		}
		if err == nil || ctx.Err() != nil {
			break
		}
		loads.Failed(d.options.Log.Error(), task).Err(err).Msg("could not read which aggregates are parked; events wait")
		_ = backoff.Sleep(ctx, time.Second) // The next iteration checks ctx.
	}
	return ctx.Err()
}

// limitEvery is how many lanes are loaded between two checks of the limit.
const limitEvery = 10_000

// loadLanes reads the pauses, and the parked lanes of some destinations. recipients has theirs, or is nil for all.
func (p *poller) loadLanes(ctx context.Context, of []*destination, recipients []string) error {
	p.reading.Lock()
	defer p.reading.Unlock()
	p.stale.Store(true)
	if err := p.applyPauses(ctx); err != nil {
		return err
	}
	for _, d := range of {
		d.lanes.locked(d.lanes.parked.BeginLoad)
	}
	count := 0
	err := p.letters.EachLane(ctx, recipients, func(lane deadletter.Lane, isLagging bool) {
		if d := p.destinations.of(lane.Recipient); d != nil {
			d.lanes.locked(func() { d.lanes.parked.Add(lane.Key) })
			if isLagging && !d.options.WaitInPlace {
				d.lanes.noteLagging()
			}
		}
		count++
		if count%limitEvery == 0 {
			p.limitLanes()
		}
	})
	if err != nil {
		return err
	}
	p.limitLanes()
	for _, d := range of {
		d.lanes.locked(d.lanes.parked.EndLoad)
	}
	return nil
}

// limitLanes makes the destinations with the most parked lanes forget them, until the rest is within maxLanes.
func (p *poller) limitLanes() {
	for limit := int(p.maxLanes.Load()); limit > 0; {
		var largest *destination
		total, most := 0, 0
		for _, d := range p.destinations.list() {
			var n int
			d.lanes.locked(func() { n = d.lanes.parked.Len() })
			total += n
			if n > most {
				largest, most = d, n
			}
		}
		if total <= limit {
			return
		}
		largest.lanes.locked(largest.lanes.parked.Forget)
	}
}
