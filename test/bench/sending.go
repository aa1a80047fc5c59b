package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// sendingCase is a backlog and its receivers. The relay has its default settings.
type sendingCase struct {
	name      string
	takes     time.Duration // for each request
	endpoints int           // More than one are dynamic destinations, each with its own host and tenant.
	size      int           // of a payload
	events    int
	workers   []int // River's best result with these counts is compared.
}

func (b *bench) sendingCases() []sendingCase {
	const ms = time.Millisecond
	events := b.events * 3 / 5
	return []sendingCase{
		{"instant", 0, 1, 300, events, []int{250, 1000}},
		{"20ms", 20 * ms, 1, 300, events, []int{1000}},
		{"200ms", 200 * ms, 1, 300, events, []int{1000}},
		{"500-endpoints", 0, 500, 300, events, []int{250, 1000}},
		{"500-endpoints-200ms", 200 * ms, 500, 300, events, []int{1000}},
		{"100kB", 0, 1, 100_000, max(1, events/20), []int{64, 250}},
	}
}

// sending compares the relay with River over HTTPS, by both protocols.
func (b *bench) sending(ctx context.Context, name string, g *goals) error {
	isChosen := func(option string, among string) bool {
		return among == "all" || slices.Contains(strings.Split(among, ","), option)
	}
	for i, c := range b.sendingCases() {
		for _, over := range []protocol{overTLS, overHTTP2} {
			if !isChosen(c.name, b.sendingNames) || !isChosen(string(over), b.protocols) {
				continue
			}
			err := b.compareSending(ctx, fmt.Sprintf("%s_%d_%s", name, i, strings.ToLower(string(over))), c, over, g)
			if err != nil {
				return fmt.Errorf("%s over %s: %w", c.name, over.label(), err)
			}
		}
	}
	return nil
}

func (b *bench) compareSending(ctx context.Context, name string, c sendingCase, over protocol, g *goals) (err error) {
	r := b.receiver(over)
	defer r.Close()
	r.takes.Store(int64(c.takes))
	if err := r.listenAt(c.endpoints); err != nil {
		return err
	}
	s, config, err := b.withBacklog(ctx, name, c, r)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	relay, err := s.relaySends(ctx, config, r, c.events)
	if err != nil {
		return err
	}
	var river sent
	for _, workers := range c.workers {
		tried, err := s.riverSends(ctx, r, c.events, workers)
		if err != nil {
			return fmt.Errorf("river: %w", err)
		}
		if tried.rate > river.rate {
			river = tried
		}
	}
	of, want := fmt.Sprintf("%s, %s: ", c.name, over.label()), 2.0
	if c.takes >= 200*time.Millisecond { // The number of requests in flight bounds both.
		want = 1
	}
	g.least(of+"relay / River", want, relay.rate/river.rate)
	relay.addTo(g, of+"relay", c.events)
	river.addTo(g, of+"River", c.events)
	return nil
}

// tenantRows inserts $2 events of $3 tenants, each of an aggregate of its own.
const tenantRows = `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, tenant, payload)
	SELECT gen_random_uuid(), 'order', gen_random_uuid(), 'order.changed', ceil(random() * $3::int), $1::text::jsonb
	FROM generate_series(1, $2::int)`

// withBacklog returns a stopped relay whose slot has the events of a case, and its config.
func (b *bench) withBacklog(ctx context.Context, name string, c sendingCase, r *receiver) (*subject, string, error) {
	config := "destinations_table: { enabled: true }\n"
	if c.endpoints == 1 {
		config = destinationAt(r.urls[0], "")
	}
	config += "outbox: { columns: { tenant: tenant } }\n" + b.config
	s, err := b.start(ctx, name, config)
	if err != nil {
		return nil, "", err
	}
	s.env = []string{"SSL_CERT_FILE=" + r.ca}
	if c.endpoints > 1 {
		_, err = s.conn.Exec(ctx, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
			SELECT 'd' || n, n, url, ARRAY[$2], '{"allow_private_networks": true}'
			FROM unnest($1::text[]) WITH ORDINALITY u (url, n)`, r.urls, secret)
	}
	if err := firstError(err, s.end()); err != nil {
		return nil, "", err
	}
	// Without compression, which would make this text unrealistically cheap.
	if _, err := s.conn.Exec(ctx, `ALTER TABLE outbox_events ALTER payload SET STORAGE EXTERNAL`); err != nil {
		return nil, "", err
	}
	for left := c.events; left > 0 && err == nil; left -= 100 {
		_, err = s.conn.Exec(ctx, tenantRows, payloadOf(c.size), min(left, 100), c.endpoints)
	}
	return s, config, err
}

// sent is what a sender has needed for a backlog.
type sent struct {
	rate                       float64 // from the first receipt until all results are recorded
	sender, postgres, receiver time.Duration
	peak, connections          int64
}

func (f sent) addTo(g *goals, of string, events int) {
	g.figure(of+", events/s", "%.0f", f.rate)
	g.figure(of+", its CPU in µs an event", "%.0f", microsEach(f.sender, events))
	g.figure(of+", Postgres' CPU", "%.0f", microsEach(f.postgres, events))
	g.figure(of+", the receiver's CPU", "%.0f", microsEach(f.receiver, events))
	g.figure(of+", memory in MB", "%.0f", float64(f.peak)/(1<<20))
	g.figure(of+", connections opened", "%.0f", float64(f.connections))
}

// measureSender measures s.cmd, which drain starts, and then ends it. drain returns when all results are recorded.
func (s *subject) measureSender(r *receiver, events int, drain func() error) (f sent, err error) {
	r.forget()
	before, err := readProcess(os.Getpid())
	if err != nil {
		return f, err
	}
	f.postgres, err = s.bench.postgresFor(drain)
	if err != nil {
		return f, err
	}
	first, _ := r.span()
	f.rate = float64(events) / time.Since(first).Seconds()
	after, err := readProcess(os.Getpid())
	if err != nil {
		return f, err
	}
	f.peak, err = s.peak()
	err = firstError(err, s.end())
	f.sender, f.receiver, f.connections = s.used, after.own-before.own, r.opened.Load()
	return f, err
}

func (s *subject) relaySends(ctx context.Context, config string, r *receiver, events int) (sent, error) {
	end, err := s.filled(ctx, 0)
	if err != nil {
		return sent{}, err
	}
	profile, err := s.bench.newProfiler(ctx, s.name)
	if err != nil {
		return sent{}, err
	}
	return s.measureSender(r, events, func() error {
		if err := s.launch(config + profile.config); err != nil {
			return err
		}
		if err := reach(r, 1); err != nil {
			return err
		}
		profile.start()
		return errors.Join(reach(r, events), s.confirmed(ctx, end), profile.wait())
	})
}
