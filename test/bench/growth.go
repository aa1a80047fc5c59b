package main

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/cdc-relay/cdc-relay/test/database"
)

// backlogCase is a number of parked events that a destination gets while another one gets live events.
type backlogCase struct {
	name   string
	events int
	isHard bool // behind PgBouncer, with the statistics of an earlier outage
}

// growth compares the return of many parked events under bad conditions with that of a tenth under good ones.
// The small return takes only seconds, so it runs before and after the large one.
func (b *bench) growth(ctx context.Context) error {
	cases := []backlogCase{
		{name: "small_return", events: max(1, b.events/2)},
		{name: "large_return", events: 5 * b.events, isHard: true},
		{name: "small_again", events: max(1, b.events/2)},
	}
	var rates, p99s []float64
	fmt.Println("\nA backlog for one destination, and 100 events/s for a healthy one:")
	for _, c := range cases {
		rate, p99, err := b.besideBacklog(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		rates, p99s = append(rates, rate), append(p99s, p99.Seconds())
		fmt.Printf("  %-13s %8d events, %6.0f events/s; the healthy one's p99 is %s\n", c.name, c.events, rate, p99)
	}
	ratio := func(of []float64) float64 { return 2 * of[1] / (of[0] + of[2]) }
	fmt.Printf("  rate of the large return / of the small ones    %.2f (goal: at least 0.8)\n", ratio(rates))
	fmt.Printf("  p99 beside the large return / the small ones    %.2f (goal: at most 3)\n", ratio(p99s))
	return nil
}

const (
	twoDestinations = `destinations:
  - { name: busy, url: %q, secrets: [ %[3]s ], allow_private_networks: true, match: { event_types: [ order.changed ] } }
  - { name: healthy, url: %[2]q, secrets: [ %[3]s ], allow_private_networks: true, match: { event_types: [ live ] } }
`
	liveRows = `INSERT INTO outbox_events (id, aggregate_id, event_type, payload)
		SELECT id::uuid, gen_random_uuid(), 'live', $2::text::jsonb FROM unnest($1::text[]) id`
)

func (b *bench) besideBacklog(ctx context.Context, c backlogCase) (rate float64, p99 time.Duration, err error) {
	busy, healthy := newReceiver(), newReceiver()
	defer busy.Close()
	defer healthy.Close()
	s, err := b.database(ctx, "bench_"+c.name)
	if err != nil {
		return 0, 0, err
	}
	if c.isHard {
		address, stop, err := database.StartPooler(s.url)
		if err != nil {
			return 0, 0, err
		}
		defer stop()
		s.env = []string{
			fmt.Sprintf("CDC_RELAY_DATABASE_URL=postgres://postgres@%s/%s?sslmode=disable", address, s.name),
			"CDC_RELAY_DATABASE_REPLICATION_URL=" + s.url,
		}
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	t := trial{s, busy, fmt.Sprintf(twoDestinations, busy.URL, healthy.URL, secret) + retryEvery(2*time.Second)}
	if err := t.beginBacklog(ctx, c); err != nil {
		return 0, 0, err
	}
	committed := make(map[string]time.Time)
	for deadline := time.Now().Add(10 * time.Minute); len(committed) == 0 || busy.count() < c.events; {
		more, err := steadyBy(ctx, s.url, liveRows, 100, 1, time.Second)
		if err != nil || time.Now().After(deadline) {
			return 0, 0, firstError(err, fmt.Errorf("%d of %d events arrived within ten minutes", busy.count(), c.events))
		}
		maps.Copy(committed, more)
	}
	if err := reach(healthy, len(committed)); err != nil {
		return 0, 0, err
	}
	first, last := busy.span()
	return float64(c.events) / last.Sub(first).Seconds(), quantile(healthy.latencies(committed), 0.99), nil
}

// beginBacklog starts the relay, and returns when the first parked event has arrived.
func (t trial) beginBacklog(ctx context.Context, c backlogCase) error {
	if err := t.launch(t.config); err != nil {
		return err
	}
	if err := t.awaitSlot(ctx); err != nil {
		return err
	}
	if c.isHard {
		if err := t.makeStatisticsStale(ctx); err != nil {
			return err
		}
	}
	if err := t.parkAndAccept(ctx, c.events); err != nil {
		return err
	}
	return reach(t.receiver, 1)
}

// parkAndAccept parks events in an outage, and ends the outage.
func (t trial) parkAndAccept(ctx context.Context, events int) error {
	t.receiver.forget()
	t.receiver.refuses.Store(true)
	defer t.receiver.refuses.Store(false)
	if err := backlogOf(ctx, t.url, events, 5000); err != nil {
		return err
	}
	return t.settled(ctx)
}

// makeStatisticsStale leaves the statistics of an outage that is over.
func (t trial) makeStatisticsStale(ctx context.Context) error {
	if err := t.parkAndAccept(ctx, max(1, t.bench.events/10)); err != nil {
		return err
	}
	err := t.until(ctx, "the first outage's end", `SELECT bool_and(state = 'DELIVERED') FROM cdc_relay.dead_letters`)
	if err != nil {
		return err
	}
	_, err = t.conn.Exec(ctx, `ALTER TABLE cdc_relay.dead_letters SET (autovacuum_enabled = false); ANALYZE`)
	return err
}
