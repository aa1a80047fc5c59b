package main

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"time"
)

// fillLargeOutbox writes 5,000,000 processed rows, and logs the delivery of 3,000,000 of them.
const fillLargeOutbox = `
	INSERT INTO outbox_events (id, aggregate_type, event_type, payload, processed_at)
	SELECT lpad(to_hex(n), 32, '0')::uuid, 'order', 'order.paid', jsonb_build_object('order', n, 'total', 12.5), now()
	FROM generate_series(1, 5000000) n;
	INSERT INTO cdc_relay.deliveries (outbox_id, destination, destination_id, commit_lsn, tx_index, delivered_at,
		attempts, status_code, latency_ms)
	SELECT lpad(to_hex(n), 32, '0')::uuid, 'main', '', (SELECT pg_current_wal_lsn()) + n / 100, n % 100, now(), 1, 200, 0
	FROM generate_series(1, 3000000) n`

// largeOutbox measures the preview of a large replay, and what a search by payload adds to the latency of deliveries.
func (b *bench) largeOutbox(ctx context.Context, g *goals) (err error) {
	r := newReceiver()
	defer r.Close()
	s, err := b.start(ctx, "large", r.destination(""))
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	for _, statement := range []string{fillLargeOutbox, `VACUUM ANALYZE`, `CHECKPOINT`} {
		if _, err := s.conn.Exec(ctx, statement); err != nil {
			return err
		}
	}
	end, err := s.filled(ctx, 100)
	if err := firstError(err, s.confirmed(ctx, end)); err != nil {
		return err
	}
	for range 3 * b.rounds { // a single p99 varies by a factor of two
		if err := s.besideSearch(ctx, r, g); err != nil {
			return err
		}
	}
	search, err := s.timeCommand(ctx, searchEverything...)
	if err != nil {
		return err
	}
	preview, err := s.timeCommand(ctx, "replay", "--since", "1h", "--dry-run")
	g.figure("search through 5,000,000 payloads, s", "%.1f", search.Seconds())
	g.atMost("preview of a replay over 3,000,000 deliveries, s", "%.1f", 3, preview.Seconds())
	return err
}

var searchEverything = []string{"event", "list", "--payload", "order=1"}

func (s *subject) besideSearch(ctx context.Context, r *receiver, g *goals) error {
	alone, err := s.latencies(ctx, r, 1, 4*time.Second)
	if err != nil {
		return err
	}
	searching, stop := context.WithCancel(ctx)
	var searcher sync.WaitGroup
	searcher.Go(func() {
		for searching.Err() == nil {
			_, _ = s.timeCommand(searching, searchEverything...) // largeOutbox runs it once more, and reports errors
		}
	})
	time.Sleep(200 * time.Millisecond) // for the command's start
	beside, err := s.latencies(ctx, r, 1, 4*time.Second)
	stop()
	searcher.Wait()
	before, after := quantile(alone, 0.99).Seconds(), quantile(beside, 0.99).Seconds()
	g.atMost("p99 at 500 events/s beside a search / alone", "%.2f", 1.2, after/before)
	g.figure("p99 alone, ms", "%.1f", before*1000)
	g.figure("p99 beside a search, ms", "%.1f", after*1000)
	return err
}

func (s *subject) timeCommand(ctx context.Context, args ...string) (time.Duration, error) {
	began, config := time.Now(), filepath.Join(s.bench.dir, s.name+".yaml")
	cmd := exec.CommandContext(ctx, s.bench.program, append([]string{"--config", config}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		return 0, fmt.Errorf("run %v: %w: %s", args, err, out)
	}
	return time.Since(began), nil
}
