package main

import (
	"context"
	"fmt"
	"os/exec"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/natstest"
)

// woken measures the processing delay of inbound events, with polling workers and with workers that a queue wakes.
func (b *bench) woken(ctx context.Context) error {
	const rate, length = 200, 15 * time.Second
	n, err := natstest.StartNATS(ctx, maxBytes)
	if err != nil {
		return err
	}
	defer n.Stop()
	r, err := brokers.StartRedis(ctx, fmt.Sprint(maxBytes))
	if err != nil {
		return err
	}
	defer r.Stop()
	fmt.Printf("\nInbound webhooks, %d/s for %s, from when each is stored until its effect begins:\n", rate, length)
	for _, way := range []struct{ name, queue string }{
		{"table", ""},
		{"nats", fmt.Sprintf(", queue: { kind: nats, url: %q }", n.Subject("events.wake"))},
		{"redis", fmt.Sprintf(", queue: { kind: redis, url: %q }", r.URL())},
	} {
		p50, p99, err := b.effectLatency(ctx, "bench_woken_"+way.name, way.queue, rate, length)
		if err != nil {
			return fmt.Errorf("%s: %w", way.name, err)
		}
		fmt.Printf("  %-6s p50 %s  p99 %s\n", way.name, p50, p99)
	}
	return nil
}

func (b *bench) effectLatency(
	ctx context.Context, name, queue string, rate int, length time.Duration,
) (p50, p99 time.Duration, err error) {
	s, err := b.database(ctx, name)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	address, err := freeport.Address()
	if err != nil {
		return 0, 0, err
	}
	if _, err := s.conn.Exec(ctx, `CREATE TABLE effects (id uuid)`); err != nil {
		return 0, 0, err
	}
	section := fmt.Sprintf(
		"inbox:\n  listen: %q\n  partners: [ { name: shop, preset: standard, secrets: [ %s ] } ]\n"+
			"  processing: { handler: { function: public.apply }%s }\n",
		address, secret, queue,
	)
	if err := s.launch(section); err != nil {
		return 0, 0, err
	}
	if err := awaitListener(address); err != nil {
		return 0, 0, err
	}
	const createHandler = `CREATE FUNCTION apply(e webhook_inbox) RETURNS text LANGUAGE sql
		AS 'INSERT INTO effects VALUES (e.id) RETURNING NULL::text'`
	if _, err := s.conn.Exec(ctx, createHandler); err != nil {
		return 0, 0, err
	}
	if queue != "" {
		worker := exec.CommandContext(ctx, b.program, append(s.cmd.Args[1:3:3], "inbox", "work")...)
		if err := worker.Start(); err != nil {
			return 0, 0, err
		}
		defer func() { _ = worker.Process.Kill(); _ = worker.Wait() }()
		time.Sleep(2 * time.Second) // its connections are made
	}
	if _, err := postSteadily("http://"+address+"/webhooks/shop", rate, length); err != nil {
		return 0, 0, err
	}
	if err := s.until(ctx, "all effects", `SELECT NOT EXISTS (SELECT FROM webhook_inbox
		WHERE status <> 'PROCESSED')`); err != nil {
		return 0, 0, err
	}
	var half, most float64
	err = s.conn.QueryRow(ctx, `SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY t),
		percentile_cont(0.99) WITHIN GROUP (ORDER BY t)
		FROM (SELECT extract(epoch FROM processed_at - received_at)::float8 AS t FROM webhook_inbox) each`).Scan(&half, &most)
	return time.Duration(half * float64(time.Second)).Round(100 * time.Microsecond),
		time.Duration(most * float64(time.Second)).Round(100 * time.Microsecond), err
}
