package main

import (
	"context"
	"fmt"
	"time"
)

// manyEndpoints measures the WAL that the relay adds to an event if 1,000 endpoints get 50 events a second in all.
// Their charts take turns for minutes, so it first warms up for as long as it measures.
func (b *bench) manyEndpoints(ctx context.Context) (err error) {
	r := newReceiver()
	defer r.Close()
	s, err := b.start(ctx, "bench_endpoints",
		"outbox: { columns: { tenant: tenant } }\ndestinations_table: { enabled: true }\n")
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	_, err = s.conn.Exec(ctx, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		SELECT 'd' || n, n, $1, ARRAY[$2], '{"allow_private_networks": true}' FROM generate_series(0, 999) n`, r.URL, secret)
	if err != nil {
		return err
	}
	_, err = s.conn.Exec(ctx, `ALTER TABLE outbox_events ALTER tenant SET DEFAULT floor(random() * 1000)`)
	if err != nil {
		return err
	}
	length := 24 * b.window
	if _, err := s.steadyWAL(ctx, "warming up", length); err != nil {
		return err
	}
	withRelay, err := s.steadyWAL(ctx, "many endpoints", length)
	if err != nil {
		return err
	}
	if err := s.end(); err != nil {
		return err
	}
	// Otherwise autovacuum's work on the relay's tables could count for the inserts.
	if _, err := s.conn.Exec(ctx, `VACUUM ANALYZE`); err != nil {
		return err
	}
	inserts, err := s.steadyWAL(ctx, "inserts alone", b.window)
	fmt.Printf("\n1,000 endpoints: the relay adds %.0f bytes of WAL to an insert's %.0f (goal: at most 1,200)\n",
		withRelay-inserts, inserts)
	return err
}

// steadyWAL returns the bytes of WAL for each of 50 events a second.
func (s *subject) steadyWAL(ctx context.Context, title string, length time.Duration) (float64, error) {
	const rate = 50
	var committed map[string]time.Time
	p, err := s.measure(ctx, title, int(rate*length.Seconds()), func() (err error) {
		committed, err = steady(ctx, s.url, rate, length)
		return err
	})
	p.events = len(committed)
	return p.walEach(), err
}
