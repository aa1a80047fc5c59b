package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
)

// cpuCost returns the measurement of the CPU time that each column adds to Postgres at a steady rate of commits.
//
// The row compares the application's backend with all other processes in the same period. A separate run of the inserts
// also shows what slows down the insert itself, such as a poller's index. But on a shared machine, two such runs can
// differ by more than the relay adds.
func cpuCost(row string, rate int) func(*bench, context.Context, []*column) error {
	return func(b *bench, ctx context.Context, columns []*column) error {
		var alone steadyLoad
		err := b.withTrial(ctx, "inserts", b.program, func(t trial) (err error) {
			alone, err = t.measureSteady(ctx, "stopped (the inserts alone)", rate, false)
			return err
		})
		if err != nil {
			return fmt.Errorf("the inserts alone: %w", err)
		}
		for i, c := range columns {
			var load steadyLoad
			err := b.withTrial(ctx, fmt.Sprintf("cpu_%d", i), c.program, func(t trial) (err error) {
				load, err = t.measureColumn(ctx, c, rate)
				return err
			})
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			at := fmt.Sprintf("%d commits/s: ", rate)
			reached := float64(load.events) / load.to.at.Sub(load.from.at).Seconds()
			addedMicros := load.cpuEach() - load.insertCPUEach()
			c.figure(row, "%.2f", addedMicros/load.insertCPUEach())
			c.figure(at+"the same, against a run of the inserts alone", "%.2f", load.cpuEach()/alone.cpuEach()-1)
			c.figure(at+"commits/s reached", "%.0f", reached)
			c.figure(at+"the insert's own CPU, µs", "%.0f", load.insertCPUEach())
			c.figure(at+"added CPU, µs an event", "%.0f", addedMicros)
			c.figure(at+"added CPU, % of one core", "%.1f", 100*addedMicros*reached/1e6)
			c.figure(at+"the insert's own WAL, bytes", "%.0f", alone.walEach())
			c.figure(at+"added WAL, bytes an event", "%.0f", load.walEach()-alone.walEach())
			c.figure(at+"commit to receipt, p50 in ms", "%.1f", milliseconds(quantile(load.latencies, 0.5)))
			c.figure(at+"commit to receipt, p99 in ms", "%.1f", milliseconds(quantile(load.latencies, 0.99)))
		}
		return nil
	}
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }

// steadyLoad is a period in the middle of a steady load.
type steadyLoad struct {
	period
	latencies []time.Duration // sorted
	writer    int             // the process id of the application's backend
}

// insertCPUEach returns the microseconds that the application's backend has used for each event.
func (l steadyLoad) insertCPUEach() float64 { return microsEach(l.cpuByProcess()[l.writer], l.events) }

func (t trial) measureColumn(ctx context.Context, c *column, rate int) (steadyLoad, error) {
	if !c.isPoller() {
		if err := t.launch(t.config); err != nil {
			return steadyLoad{}, err
		}
		return t.measureSteady(ctx, c.name, rate, true)
	}
	stop, err := t.startPoller(ctx, c.interval, t.receiver)
	if err != nil {
		return steadyLoad{}, err
	}
	load, err := t.measureSteady(ctx, "replaced by the "+c.name, rate, true)
	return load, firstError(err, stop())
}

// warmUpEvents get the tables past the sizes at which they behave differently: Postgres would scan a tiny outbox
// instead of its index, and each of the log's first 2,000 rows rewrites an index entry of 3 kB.
const warmUpEvents = 5000

// measureSteady measures -window of a steady load. The load begins earlier and ends later, so the period includes no
// new connection and no first planning of a statement.
func (t trial) measureSteady(ctx context.Context, title string, rate int, delivers bool) (l steadyLoad, err error) {
	const lead, trail = 1500 * time.Millisecond, 300 * time.Millisecond
	if err := backlog(ctx, t.url, warmUpEvents); err != nil {
		return l, err
	}
	if delivers {
		if err := reach(t.receiver, warmUpEvents); err != nil {
			return l, err
		}
	}
	// Only the outbox: statistics of the relay's nearly empty tables would make plans that autovacuum can't correct.
	if _, err := t.conn.Exec(ctx, `VACUUM ANALYZE outbox_events`); err != nil {
		return l, err
	}
	var committed map[string]time.Time
	var writer errgroup.Group
	writing, stopWriting := context.WithCancel(ctx)
	defer stopWriting()
	writer.Go(func() (err error) {
		committed, err = steady(writing, t.urlOf("application"), rate, lead+t.bench.window+trail)
		return err
	})
	end := time.Now().Add(lead + t.bench.window)
	time.Sleep(lead)
	const findWriter = `SELECT pid FROM pg_stat_activity WHERE application_name = 'application'`
	if err := t.conn.QueryRow(ctx, findWriter).Scan(&l.writer); err != nil {
		return l, fmt.Errorf("find the application's backend: %w", err)
	}
	if l.from, err = t.readUsage(ctx); err != nil {
		return l, err
	}
	time.Sleep(time.Until(end))
	if l.to, err = t.readUsage(ctx); err != nil {
		return l, err
	}
	if err := writer.Wait(); err != nil {
		return l, err
	}
	if delivers {
		if err := reach(t.receiver, warmUpEvents+len(committed)); err != nil {
			return l, err
		}
	}
	for id, at := range committed {
		if at.Before(l.from.at) || at.After(l.to.at) {
			delete(committed, id)
		}
	}
	l.events, l.latencies = len(committed), t.receiver.latencies(committed)
	return l, t.printProfile(ctx, fmt.Sprintf("%s, %d commits/s", title, rate), l.period)
}
