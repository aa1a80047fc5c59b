package main

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// outageCost measures parking and the return of parked events. Pollers park nothing, so they have no figures.
func (b *bench) outageCost(ctx context.Context, columns []*column) error {
	for i, c := range columns {
		if c.isPoller() {
			continue
		}
		err := b.withTrial(ctx, fmt.Sprintf("outage_%d", i), c.program, func(t trial) error { return t.outage(ctx, c) })
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}

// retryEvery returns the config of a relay that notices the end of an outage within an interval.
func retryEvery(interval time.Duration) string {
	schedule := strings.Repeat(interval.String()+", ", 199) + interval.String()
	return fmt.Sprintf("retry: { inline: { attempts: 1 }, schedule: [ %s ] }\ncircuit_breaker: { pause: %s }\n",
		schedule, interval)
}

// outage drains a backlog. Then the receiver rejects a second backlog until all of it is parked, and accepts it.
func (t trial) outage(ctx context.Context, c *column) error {
	const aggregates = 5000
	const noneParked = `SELECT NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE state = 'SCHEDULED')`
	events, r := max(t.bench.events/2, 1), t.receiver
	drain, err := t.measureDrain(ctx, "a drain", events)
	if err != nil {
		return err
	}
	rateUntil := func(end time.Time) float64 {
		first, _ := r.span()
		return float64(events) / end.Sub(first).Seconds()
	}
	drainRate := rateUntil(drain.to.at)

	r.forget()
	r.refuses.Store(true)
	if err := backlogOf(ctx, t.url, events, aggregates); err != nil {
		return err
	}
	parking, err := t.measure(ctx, "parking", events, func() error {
		if err := t.launch(t.config + retryEvery(2*time.Second)); err != nil {
			return err
		}
		return t.settled(ctx)
	})
	if err != nil {
		return err
	}
	returning, err := t.measure(ctx, "the return of parked events", events, func() error {
		r.refuses.Store(false)
		if err := reach(r, events); err != nil { // Polling the database would distort the result.
			return err
		}
		return t.until(ctx, "the results of all parked events", noneParked)
	})
	if err != nil {
		return err
	}
	returnRate := rateUntil(returning.to.at)
	peak, err := t.peak()
	c.figure(rowOutage, "%.0f", parking.walEach()+returning.walEach())
	c.figure(rowReturn, "%.2f", returnRate/drainRate)
	c.figure("outage: WAL of parking, bytes an event", "%.0f", parking.walEach())
	c.figure("outage: WAL of the return, bytes an event", "%.0f", returning.walEach())
	c.figure("outage: return, events/s", "%.0f", returnRate)
	c.figure("outage: drain before it, events/s", "%.0f", drainRate)
	c.figure("outage: the relay's peak memory, MB", "%.0f", float64(peak)/(1<<20))
	return err
}
