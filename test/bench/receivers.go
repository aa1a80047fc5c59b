package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
)

// receiverOptions are the flags of the part with real receivers.
type receiverOptions struct {
	cases       string // names, with commas between
	concurrency string // of the destination: default, auto or a number; several with commas between
	shards      int
}

// receiverCase is a receiver and a load.
type receiverCase struct {
	name   string
	events int
	keys   string // further keys of the destination
	// perSecond is the rate at which events are committed; 0 commits them as a backlog before the relay starts.
	perSecond int
	// busy means that the case uses the processors, so that no other runs beside it.
	busy bool
	// least is the shortest time in which the receiver can take the events; 0 if only the processors limit it.
	least time.Duration
	// start starts the receiver, which reports to the tally.
	start func(*tally) (url string, stop func(), err error)
}

const (
	smallWork     = 500 * time.Millisecond
	distantWork   = 200 * time.Millisecond
	changingPhase = 30 * time.Second
	// quietTime without a request ends a case: duplicates may follow the last new event.
	quietTime = 4 * time.Second
)

func (b *bench) receiverCases() []receiverCase {
	return []receiverCase{
		{name: "small", events: 400, least: 400 * smallWork / 2, start: serve(withWorkers(fixedWorkers(2), smallWork))},
		{name: "eight", events: 480, least: 480 * smallWork / 8, start: serve(withWorkers(fixedWorkers(8), smallWork))},
		{name: "gunicorn", events: 400, least: 400 * smallWork / 2, start: b.startGunicorn},
		// 20 events/s: two workers take 4/s and fall behind by 480, which 50 workers (100/s) catch up within 6 s.
		{
			name: "changing", events: 1800, perSecond: 20, least: 3*changingPhase + smallWork,
			start: serve(withWorkers(changingWorkers, smallWork)),
		},
		{name: "limited", events: 1000, least: 99 * time.Second, start: serve(withRateLimit(10))},
		{name: "rate_limit", events: 70, keys: ", rate_limit: 0.3", least: 230 * time.Second, start: serve(taking(atOnce))},
		{name: "distant", events: b.events, busy: true, start: serve(taking(distant))},
		{name: "varying", events: b.events, busy: true, start: serve(taking(varying))},
		{name: "instant", events: b.events, busy: true, start: serve(taking(atOnce))},
	}
}

// realReceivers measures the cases that -receivers names: first the mostly idle ones side by side, then each busy one.
func (b *bench) realReceivers(ctx context.Context) error {
	var cases []receiverCase
	all := b.receiverCases()
	for name := range strings.SplitSeq(b.receivers.cases, ",") {
		i := slices.IndexFunc(all, func(c receiverCase) bool { return c.name == name })
		if i < 0 {
			return fmt.Errorf("-receivers names no case: %q", name)
		}
		cases = append(cases, all[i])
	}
	fmt.Printf("\n| receiver | concurrency | accepted | s | / least possible | events/s | requests an event | dead | |\n")
	fmt.Println("|---|---|---|---|---|---|---|---|---|")
	var idle errgroup.Group
	for _, c := range cases {
		if !c.busy {
			b.eachConcurrency(c, func(name, concurrency string) {
				idle.Go(func() error { return b.measureReceiver(ctx, name, c, concurrency) })
			})
		}
	}
	err := idle.Wait()
	for _, c := range cases {
		b.eachConcurrency(c, func(name, concurrency string) {
			if c.busy && err == nil {
				err = b.measureReceiver(ctx, name, c, concurrency)
			}
		})
	}
	return err
}

func (b *bench) eachConcurrency(c receiverCase, do func(name, concurrency string)) {
	for i, concurrency := range strings.Split(b.receivers.concurrency, ",") {
		do(fmt.Sprintf("%s_%d", c.name, i), concurrency)
	}
}

// receiverEvents inserts $2 events of $3 aggregates. One in twenty has the slow type.
const receiverEvents = `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
	SELECT gen_random_uuid(), 'order', md5(floor(random() * $3::int)::text)::uuid,
		CASE n % 20 WHEN 0 THEN '` + slowType + `' ELSE 'order.changed' END, $1::text::jsonb
	FROM generate_series(1, $2::int) n`

// measureReceiver runs one case, and prints its row.
func (b *bench) measureReceiver(ctx context.Context, name string, c receiverCase, concurrency string) (err error) {
	got := &tally{accepted: make(map[string]time.Time)}
	url, stop, err := c.start(got)
	if err != nil {
		return fmt.Errorf("start the receiver %s: %w", c.name, err)
	}
	defer stop()
	if concurrency != "default" {
		c.keys += ", concurrency: " + concurrency
	}
	config := fmt.Sprintf("slot: { name: %[1]s, publication: %[1]s, shards: %[2]d }\n%[3]s", name, b.receivers.shards,
		destinationAt(url, c.keys))
	s, err := b.database(ctx, name)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := s.load(ctx, config, c); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	deadline := s.launched.Add(b.limit)
	for got.count() < c.events && time.Now().Before(deadline) {
		time.Sleep(20 * time.Millisecond)
	}
	took := got.elapsed(c.events)
	for before := 0; before != got.requestCount() && time.Now().Before(deadline); time.Sleep(quietTime) {
		before = got.requestCount()
	}
	var dead int
	err = s.conn.QueryRow(ctx, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`).Scan(&dead)
	fmt.Printf("| %s | %s | %s | %d | %s |\n", c.name, concurrency, got.figures(c, took), dead, got.remark(c))
	return err
}

// load creates the slots, and leaves a running relay with the events of a case.
func (s *subject) load(ctx context.Context, config string, c receiverCase) error {
	if err := s.writeConfig(config); err != nil {
		return err
	}
	if err := s.initialize(ctx); err != nil {
		return err
	}
	if c.perSecond == 0 {
		const aggregates = 10_000_000 // so that order hardly limits the concurrency
		if err := backlogBy(ctx, s.url, receiverEvents, c.events, aggregates); err != nil {
			return err
		}
		return s.launchAs(config)
	}
	if err := s.launchAs(config); err != nil {
		return err
	}
	const streaming = `SELECT bool_and(active) FROM pg_replication_slots WHERE database = current_database()`
	if err := s.until(ctx, "the stream", streaming); err != nil {
		return err
	}
	began := time.Now()
	for i := range c.events {
		time.Sleep(time.Until(began.Add(time.Duration(i) * time.Second / time.Duration(c.perSecond))))
		if _, err := s.conn.Exec(ctx, manyRows, payload, 1, 1_000_000); err != nil {
			return err
		}
	}
	return nil
}
