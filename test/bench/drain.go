package main

import (
	"context"
	"time"
)

// drain compares the relay's throughput and CPU cost on a backlog with the bare client and polling relays.
func (b *bench) drain(ctx context.Context, name string, g *goals) (err error) {
	name += "_drain"
	r := newReceiver()
	defer r.Close()
	s, err := b.start(ctx, name, r.destination(""))
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := s.end(); err != nil {
		return err
	}
	if _, err := s.conn.Exec(ctx, `SELECT pg_create_logical_replication_slot($1, 'pgoutput')`, name+"_bare"); err != nil {
		return err
	}
	defer s.conn.Exec(context.WithoutCancel(ctx), `SELECT pg_drop_replication_slot($1)`, name+"_bare")
	end, err := s.filled(ctx, b.events)
	if err != nil {
		return err
	}

	bare, err := b.bareClient(ctx, overCleartext, b.events, len(payload))
	if err != nil {
		return err
	}

	var relay float64
	postgres, err := b.postgresFor(func() (err error) {
		relay, err = s.drained(ctx, r, b.events, end)
		return err
	})
	if err != nil {
		return err
	}
	if err := s.end(); err != nil {
		return err
	}
	cpu := s.used
	baseline, err := b.postgresFor(func() error {
		if err := s.receiveBare(ctx, name+"_bare", name, end); err != nil {
			return err
		}
		return s.updateBare(ctx)
	})
	if err != nil {
		return err
	}
	f := drainFigures{
		bare: bare.rate, relay: relay, bareCPU: bare.cpu, relayCPU: cpu, postgres: postgres, baseline: baseline,
	}
	if f.many, err = s.polled(ctx, poller{destination: r.URL}, 16, b.events/2); err != nil {
		return err
	}
	if f.logging, err = s.polled(ctx, poller{destination: r.URL, logs: true}, 16, b.events/2); err != nil {
		return err
	}
	if f.one, err = s.polled(ctx, poller{destination: r.URL}, 1, b.events/5); err != nil {
		return err
	}
	b.drainedAt = relay
	b.reportDrain(g, f)
	return nil
}

// drainFigures are what drain has measured.
type drainFigures struct {
	bare, relay, many, logging, one       float64 // events a second
	bareCPU, relayCPU, postgres, baseline time.Duration
}

func (b *bench) reportDrain(g *goals, f drainFigures) {
	each := func(cpu time.Duration) float64 { return microsEach(cpu, b.events) }
	g.least("drain / bare POST client", 0.75, f.relay/f.bare)
	g.least("drain / polling relay with 16 workers, unordered", 1.0, f.relay/f.many)
	g.least("drain / the same with a log of deliveries", 1.3, f.relay/f.logging)
	g.least("drain / polling relay, one by one", 2.0, f.relay/f.one)
	g.atMost("relay's CPU / bare client's", "%.2f", 1.4, f.relayCPU.Seconds()/f.bareCPU.Seconds())
	g.atMost(
		"Postgres' CPU / that of streaming and one batched UPDATE", "%.2f", 1.4, f.postgres.Seconds()/f.baseline.Seconds(),
	)
	g.figure("drain, events/s", "%.0f", f.relay)
	g.figure("bare POST client, requests/s", "%.0f", f.bare)
	g.figure("polling relay with 16 workers, events/s", "%.0f", f.many)
	g.figure("the same with a log of deliveries, events/s", "%.0f", f.logging)
	g.figure("polling relay one by one, events/s", "%.0f", f.one)
	g.figure("relay's CPU, µs an event", "%.0f", each(f.relayCPU))
	g.atMost("Postgres' CPU, µs an event", "%.0f", 30, each(f.postgres))
	g.figure("bare client's CPU, µs a request", "%.0f", each(f.bareCPU))
}

// drained starts the relay over a backlog, and returns its rate from the first receipt
// until everything is recorded and confirmed.
func (s *subject) drained(ctx context.Context, r *receiver, events int, end string) (float64, error) {
	return s.drainedBy(ctx, r.destination(""), r, events, end)
}

func (s *subject) drainedBy(ctx context.Context, config string, r *receiver, events int, end string) (float64, error) {
	if err := s.launch(config); err != nil {
		return 0, err
	}
	if err := reach(r, 1); err != nil {
		return 0, err
	}
	if err := reach(r, events); err != nil {
		return 0, err
	}
	if err := s.confirmed(ctx, end); err != nil {
		return 0, err
	}
	first, _ := r.span()
	return float64(events) / time.Since(first).Seconds(), nil
}

// filled commits a backlog, and returns the position of its end.
func (s *subject) filled(ctx context.Context, events int) (end string, err error) {
	if err := backlog(ctx, s.url, events); err != nil {
		return "", err
	}
	if _, err := s.conn.Exec(ctx, `CHECKPOINT`); err != nil {
		return "", err
	}
	return s.flushed(ctx)
}

func (b *bench) drainAlone(ctx context.Context, name string, over protocol, events int) (rate float64, err error) {
	r := b.receiver(over)
	defer r.Close()
	return b.drainTo(ctx, name, r, "", events)
}

// drainTo drains a backlog to a destination with extra config keys.
func (b *bench) drainTo(
	ctx context.Context, name string, r *receiver, keys string, events int,
) (rate float64, err error) {
	s, err := b.start(ctx, name, r.destination(keys))
	if err != nil {
		return 0, err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := s.end(); err != nil {
		return 0, err
	}
	end, err := s.filled(ctx, events)
	if err != nil {
		return 0, err
	}
	return s.drainedBy(ctx, r.destination(keys), r, events, end)
}
