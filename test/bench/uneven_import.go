package main

import (
	"context"
	"errors"
	"math"
	"time"
)

// maxAwaitedImport is the largest import whose end is measured. It takes over a minute.
const maxAwaitedImport = 20_000

// importCase is one transaction of the busy tenant, in which each event has its own aggregate.
type importCase struct {
	name     string
	events   int
	isShared bool // Both tenants use one static destination, instead of an endpoint each.
}

// measure sends the import to an instant receiver, which sets the goal, and then to one that takes its time.
func (c importCase) measure(b *bench, ctx context.Context, name string, g *goals) error {
	tenants, takes := []string{"busy", "quiet"}, 250*time.Millisecond
	if c.isShared {
		tenants, takes = nil, 200*time.Millisecond
	}
	var instant float64
	err := b.withTenants(ctx, name+"_instant", tenants, func(u unevenRun) error {
		return c.run(ctx, u, g, ", instant receiver", func(committed time.Time) error {
			instant = c.awaitEnd(ctx, u, committed)
			if math.IsInf(instant, 1) {
				return errors.New("the import to an instant receiver takes longer than -limit")
			}
			g.figure(c.name+", instant receiver: the import, s", "%.1f", instant)
			return u.settled(ctx)
		})
	})
	if err != nil {
		return err
	}
	return b.withTenants(ctx, name, tenants, func(u unevenRun) error {
		u.receiver.takes.Store(int64(takes))
		return c.run(ctx, u, g, "", func(committed time.Time) error {
			if err := c.measureNeighbour(ctx, u, g, 3+1.5*instant); err != nil {
				return err
			}
			if c.events <= maxAwaitedImport {
				g.figure(c.name+": the import, s", "%.1f", c.awaitEnd(ctx, u, committed))
			}
			g.figure(c.name+": events sent within the costs below", "%.0f", float64(u.receiver.count()))
			return nil
		})
	})
}

// run commits the import, and reports its costs until observe returns. The WAL includes the insert; the CPU doesn't.
func (c importCase) run(ctx context.Context, u unevenRun, g *goals, label string, observe func(time.Time) error) error {
	// The relay gets to know the quiet tenant, and how many requests its receiver takes at once.
	earlier, err := steady(ctx, u.url, quietRate, 2*time.Second)
	if err != nil {
		return err
	}
	u.waited(ctx, earlier, 1)
	title := c.name + label
	p, err := u.measure(ctx, title, c.events, func() error {
		if _, err := u.conn.Exec(ctx, busyRows, payload, c.events, c.events); err != nil {
			return err
		}
		return observe(time.Now())
	})
	if err != nil {
		return err
	}
	parked, err := u.parkedRows(ctx)
	g.figure(title+": parked rows an imported event", "%.2f", parked/float64(c.events))
	g.figure(title+": WAL, bytes an imported event", "%.0f", p.walEach())
	g.figure(title+": Postgres' CPU, µs an imported event", "%.0f", p.cpuEach())
	return err
}

// measureNeighbour measures the event right behind the import, and from its arrival later events for one -window.
func (c importCase) measureNeighbour(ctx context.Context, u unevenRun, g *goals, allowedSeconds float64) error {
	waited, err := u.probe(ctx, 0)
	if err != nil {
		return err
	}
	g.atMost(c.name+": wait behind the import / (3 s + 1.5 × the instant import)", "%.2f", 1, waited/allowedSeconds)
	g.figure(c.name+": wait behind the import, s", "%.1f", waited)
	if math.IsInf(waited, 1) {
		return nil
	}
	later, err := steady(ctx, u.url, quietRate, u.bench.window)
	if err != nil {
		return err
	}
	hasImportEnded := u.receiver.count()-len(u.receiver.latencies(later)) >= c.events
	p99 := 1000 * u.waited(ctx, later, 0.99)
	switch {
	case hasImportEnded:
		g.figure(c.name+": p99 of later events, which outlasted the import, ms", "%.1f", p99)
	case c.isShared:
		g.figure(c.name+": p99 of later events, ms", "%.1f", p99)
	default:
		g.atMost(c.name+": p99 of later events, ms", "%.1f", 50, p99)
	}
	return nil
}

// awaitEnd returns the seconds from the import's commit to the arrival of its last event.
func (c importCase) awaitEnd(ctx context.Context, u unevenRun, committed time.Time) float64 {
	u.within(ctx, func() bool { return u.receiver.count() >= c.events })
	arrivals := u.receiver.arrivalTimes()
	if len(arrivals) < c.events {
		return math.Inf(1)
	}
	return arrivals[len(arrivals)-1].Sub(committed).Seconds()
}
