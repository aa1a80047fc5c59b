package main

import (
	"context"
	"errors"
	"fmt"
)

// largePayloads compares the relay with the bare client, over a backlog of 256 MB for each size. The server has to
// turn jsonb into text, whereas it stores json as text.
func (b *bench) largePayloads(ctx context.Context, name string, g *goals) error {
	for _, column := range []string{"jsonb", "json"} {
		for _, kB := range []int{16, 128, 1024} {
			if err := b.drainPayloads(ctx, fmt.Sprintf("%s_%s_%d", name, column, kB), column, kB, g); err != nil {
				return fmt.Errorf("%d kB of %s: %w", kB, column, err)
			}
		}
	}
	return nil
}

func (b *bench) drainPayloads(ctx context.Context, name, column string, kB int, g *goals) (err error) {
	events, size := (256<<10)/kB, kB<<10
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
	// Without compression, which would make this text unrealistically cheap.
	alter := `ALTER TABLE outbox_events ALTER payload TYPE ` + column + `, ALTER payload SET STORAGE EXTERNAL`
	if _, err := s.conn.Exec(ctx, alter); err != nil {
		return err
	}
	const rowsPerTransaction = 16
	for range events / rowsPerTransaction {
		if _, err := s.conn.Exec(ctx, manyRows, payloadOf(size), rowsPerTransaction, 1000); err != nil {
			return err
		}
	}
	end, err := s.filled(ctx, 0)
	if err != nil {
		return err
	}
	bare, err := b.bareClient(ctx, overCleartext, events, size)
	if err != nil {
		return err
	}
	var rate float64
	postgres, err := b.postgresFor(func() (err error) {
		rate, err = s.drained(ctx, r, events, end)
		return err
	})
	if err != nil {
		return err
	}
	peak, err := s.peak()
	err = errors.Join(err, s.end())
	of := fmt.Sprintf("%d kB of %s: ", kB, column)
	g.least(of+"drain / bare client", 0.8, rate/bare.rate)
	g.atMost(of+"relay's CPU / bare client's", "%.2f", 1.2, s.used.Seconds()/bare.cpu.Seconds())
	g.atMost(of+"memory, MB", "%.0f", 100, float64(peak)/(1<<20))
	g.figure(of+"drain, events/s", "%.0f", rate)
	g.figure(of+"relay's CPU, µs an event", "%.0f", microsEach(s.used, events))
	g.figure(of+"Postgres' CPU, µs an event", "%.0f", microsEach(postgres, events))
	return err
}

// batches compares requests of up to 100 events with one request for each.
func (b *bench) batches(ctx context.Context, name string, g *goals) error {
	single, err := b.drainAlone(ctx, name+"_single", overCleartext, b.events)
	if err != nil {
		return err
	}
	r := newReceiver()
	defer r.Close()
	batched, err := b.drainTo(ctx, name+"_batched", r, ", batch: { max_events: 100 }", b.events)
	g.least("drain in batches of 100 / one by one", 2.5, batched/single)
	g.figure("drain in batches of 100, events/s", "%.0f", batched)
	return err
}
