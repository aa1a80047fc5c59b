package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

// secretFigures are of one inbox whose tenants have their own secrets.
type secretFigures struct {
	quiet, flooded []time.Duration // answers to known tenants, sorted: alone, and beside the strangers' requests
	memory         int64           // peak, before the strangers
	statements     float64         // a second on the tenants' tables, beside the strangers
}

// inboxSecrets compares an inbox with one tenant and one with many, in alternating runs.
func (b *bench) inboxSecrets(ctx context.Context) error {
	fmt.Println("\nTenants with their own secrets, 300 webhooks/s; strangers send 1,000/s:")
	own, err := b.onOwnServer(ctx, map[string]string{"shared_preload_libraries": "pg_stat_statements"})
	if err != nil {
		return err
	}
	defer own.server.Stop()
	for round := range b.rounds {
		for _, tenants := range []int{1, 10_000} {
			f, err := own.measureSecrets(ctx, fmt.Sprintf("bench_secrets_%d_%d", tenants, round), tenants)
			if err != nil {
				return err
			}
			fmt.Printf("  %6d tenants  p50 %s  p99 %s  %d MB  beside strangers: p50 %s  p99 %s, %.1f statements/s\n",
				tenants, quantile(f.quiet, 0.5), quantile(f.quiet, 0.99), f.memory>>20,
				quantile(f.flooded, 0.5), quantile(f.flooded, 0.99), f.statements)
		}
	}
	return nil
}

func (b *bench) measureSecrets(ctx context.Context, name string, tenants int) (f secretFigures, err error) {
	s, err := b.database(ctx, name)
	if err != nil {
		return f, err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	address, err := freeport.Address()
	if err != nil {
		return f, err
	}
	const section = "inbox: { listen: %q, partners: [ { name: shops, preset: standard, tenant_secrets: true } ] }\n"
	if err := firstError(s.launch(fmt.Sprintf(section, address)), awaitListener(address)); err != nil {
		return f, err
	}
	_, err = s.conn.Exec(ctx, `CREATE EXTENSION IF NOT EXISTS pg_stat_statements`)
	if err == nil {
		_, err = s.conn.Exec(ctx, `INSERT INTO cdc_relay.inbox_tenants
			SELECT 'shops', n, ARRAY[$2] FROM generate_series(0, $1::int - 1) n`, tenants, secret)
	}
	signer, signerErr := webhook.NewWebhook(secret)
	if err := firstError(err, signerErr); err != nil {
		return f, err
	}
	base := "http://" + address + "/webhooks/shops/"
	known := func(i int) error { return postOne(steadyClient, signer, fmt.Sprint(base, i*7919%tenants), i) }
	stranger := func(i int) error {
		err := postOne(steadyClient, signer, fmt.Sprint(base, "stranger", i), i)
		if err == nil || !strings.HasSuffix(err.Error(), fmt.Sprint(http.StatusUnauthorized)) {
			return fmt.Errorf("a stranger got no 401: %v", err)
		}
		return nil
	}
	if _, err := callSteadily(known, 300, time.Second); err != nil {
		return f, err
	}
	if f.quiet, err = callSteadily(known, 300, inboxWindow); err != nil {
		return f, err
	}
	if f.memory, err = s.peak(); err != nil {
		return f, err
	}
	var flood sync.WaitGroup
	var floodErr, knownErr error
	var before, after float64
	const calls = `SELECT coalesce(sum(calls), 0) FROM pg_stat_statements WHERE query LIKE '%.inbox\_tenants %'
		AND dbid = (SELECT oid FROM pg_database WHERE datname = current_database())`
	err = s.conn.QueryRow(ctx, calls).Scan(&before)
	flood.Go(func() { _, floodErr = callSteadily(stranger, 1000, inboxWindow) })
	f.flooded, knownErr = callSteadily(known, 300, inboxWindow)
	flood.Wait()
	err = firstError(err, s.conn.QueryRow(ctx, calls).Scan(&after))
	f.statements = (after - before) / inboxWindow.Seconds()
	return f, firstError(err, firstError(floodErr, knownErr))
}

// callSteadily calls a function at a rate that slow calls don't slow down. It returns the times from when each was due.
func callSteadily(call func(i int) error, rate int, length time.Duration) (times []time.Duration, failed error) {
	var calls sync.WaitGroup
	var mu sync.Mutex
	began := time.Now()
	for i := range rate * int(length/time.Second) {
		due := began.Add(time.Duration(i) * time.Second / time.Duration(rate))
		time.Sleep(time.Until(due))
		calls.Go(func() {
			err := call(i)
			took := time.Since(due)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = err
				return
			}
			times = append(times, took)
		})
	}
	calls.Wait()
	slices.Sort(times)
	return times, failed
}
