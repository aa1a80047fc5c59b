package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// unevenOptions select the work of -only uneven. Each is a list with commas between.
type unevenOptions struct{ cases, imports string }

// uneven measures how long the events of the tenant "quiet" wait for those of the tenant "busy". All receivers are
// healthy. A time that exceeds -limit is printed as +Inf.
func (b *bench) uneven(ctx context.Context) error {
	cases, err := b.unevenOptions.measures()
	if err != nil {
		return err
	}
	g := &goals{}
	for round := range b.rounds {
		for i, m := range cases {
			began := time.Now()
			if err := m.of(b, ctx, fmt.Sprintf("uneven_%d_%d", round, i), g); err != nil {
				return fmt.Errorf("round %d: %s: %w", round+1, m.name, err)
			}
			fmt.Printf("round %d of %d: %s took %s\n", round+1, b.rounds, m.name, time.Since(began).Round(time.Second))
		}
	}
	g.print(b.rounds)
	return nil
}

func (o unevenOptions) measures() (all []measure, err error) {
	for name := range strings.SplitSeq(o.cases, ",") {
		switch name {
		case "own", "shared":
			for size := range strings.SplitSeq(o.imports, ",") {
				events, err := strconv.Atoi(size)
				if err != nil || events < 1 {
					return nil, fmt.Errorf("-imports: %q is no number above 0", size)
				}
				c := importCase{name: name + " " + size, events: events, isShared: name == "shared"}
				all = append(all, measure{c.name, c.measure})
			}
		case "hot":
			all = append(all, measure{name, (*bench).hotAggregate}, measure{name + " at the start", (*bench).hotFromTheStart})
		case "stall":
			all = append(all, measure{name, (*bench).afterStall})
		case "fan-out":
			all = append(all, measure{name, (*bench).fanOut})
		default:
			return nil, fmt.Errorf("-uneven: there is no case %q", name)
		}
	}
	return all, nil
}

// unevenRun is a relay whose events have tenants, and its receiver.
type unevenRun struct {
	*subject
	receiver *receiver
}

// withTenants starts a relay with an endpoint for each entry of tenants, or without any with one static destination.
func (b *bench) withTenants(ctx context.Context, name string, tenants []string, do func(unevenRun) error) (err error) {
	r := newReceiver()
	defer r.Close()
	config := "destinations_table: { enabled: true }\n"
	if len(tenants) == 0 {
		config = r.destination("")
	}
	config += "outbox: { columns: { tenant: tenant, deliver_at: deliver_at } }\nshutdown_timeout: 2s\n"
	s, err := b.start(ctx, name, config+b.config)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if _, err := s.conn.Exec(ctx, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		SELECT tenant || n, tenant, $2 || '/' || n, ARRAY[$3], '{"allow_private_networks": true}'
		FROM unnest($1::text[]) WITH ORDINALITY u (tenant, n)`, tenants, r.URL, secret); err != nil {
		return err
	}
	if _, err := s.conn.Exec(ctx, `ALTER TABLE outbox_events ALTER tenant SET DEFAULT 'quiet'`); err != nil {
		return err
	}
	return do(unevenRun{s, r})
}

// quietRate is the events a second of the quiet tenant.
const quietRate = 20

// busyRows inserts $2 events of $3 aggregates.
const busyRows = `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, tenant, payload)
	SELECT gen_random_uuid(), 'order', md5((n % $3::int)::text)::uuid, 'order.changed', 'busy', $1::text::jsonb
	FROM generate_series(1, $2::int) n`

// within reports whether a condition holds within -limit.
func (u unevenRun) within(ctx context.Context, condition func() bool) bool {
	return await.Poll(u.bench.limit, func() bool { return ctx.Err() != nil || condition() })
}

// waited returns a quantile of the seconds until some events arrive. The receiver forgets these events.
func (u unevenRun) waited(ctx context.Context, pending map[string]time.Time, q float64) float64 {
	var all []time.Duration
	haveArrived := u.within(ctx, func() bool {
		all = append(all, u.receiver.takeArrived(pending)...)
		return len(pending) == 0
	})
	if !haveArrived {
		return math.Inf(1)
	}
	slices.Sort(all)
	return quantile(all, q).Seconds()
}

// probe commits one event of the quiet tenant, and returns the seconds from when it is due until it arrives.
func (u unevenRun) probe(ctx context.Context, delay time.Duration) (float64, error) {
	id, due := uuid.NewString(), time.Now().Add(delay)
	if _, err := u.conn.Exec(ctx, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload, deliver_at)
		VALUES ($1, 'order', $1, '{}', now() + nullif($2::interval, '0'))`, id, delay); err != nil {
		return 0, err
	}
	return u.waited(ctx, map[string]time.Time{id: due}, 1), nil
}

// parkedRows counts the deliveries that have been parked, also those that are delivered by now.
func (u unevenRun) parkedRows(ctx context.Context) (rows float64, err error) {
	err = u.conn.QueryRow(ctx, `SELECT count(*)::float8 FROM cdc_relay.dead_letters`).Scan(&rows)
	return rows, err
}

// hotAggregate measures a delayed event behind one long lane. A stored event is sent only when the slot has passed it.
func (b *bench) hotAggregate(ctx context.Context, name string, g *goals) error {
	return b.withTenants(ctx, name, []string{"busy", "quiet"}, func(u unevenRun) error {
		u.receiver.takes.Store(int64(100 * time.Millisecond))
		if _, err := u.probe(ctx, 0); err != nil {
			return err
		}
		if _, err := u.conn.Exec(ctx, busyRows, payload, 1000, 1); err != nil {
			return err
		}
		waited, err := u.probe(ctx, time.Second)
		g.atMost("hot: wait of a due event behind 1,000 of one aggregate, s", "%.1f", 3, waited)
		return err
	})
}

// hotFromTheStart measures an event behind one aggregate that exceeds the window, and is all that a process has seen.
func (b *bench) hotFromTheStart(ctx context.Context, name string, g *goals) error {
	for _, takes := range []time.Duration{0, 100 * time.Millisecond} {
		err := b.withTenants(ctx, fmt.Sprint(name, "_", takes.Milliseconds()), nil, func(u unevenRun) error {
			u.receiver.takes.Store(int64(takes))
			if err := backlogOf(ctx, u.url, b.events/5, 1); err != nil {
				return err
			}
			waited, err := u.probe(ctx, 0)
			g.atMost(fmt.Sprintf("hot: wait behind %d of one aggregate, %s each, s", b.events/5, takes), "%.1f", 3, waited)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// afterStall measures one aggregate before a response of 3.5 s, and from one -window after that response began.
func (b *bench) afterStall(ctx context.Context, name string, g *goals) error {
	const ofOneAggregate = `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
		SELECT id::uuid, 'order', md5('')::uuid, 'order.changed', $2::text::jsonb FROM unnest($1::text[]) id`
	return b.withTenants(ctx, name, nil, func(u unevenRun) error {
		u.receiver.takes.Store(int64(20 * time.Millisecond))
		before, err := steadyBy(ctx, u.url, ofOneAggregate, quietRate, 1, 2*time.Second)
		if err != nil {
			return err
		}
		g.figure("stall: p50 before the slow response, ms", "%.1f", 1000*u.waited(ctx, before, 0.5))
		u.receiver.stall.Store(int64(3500 * time.Millisecond))
		if _, err := steadyBy(ctx, u.url, ofOneAggregate, quietRate, 1, b.window); err != nil {
			return err
		}
		after, err := steadyBy(ctx, u.url, ofOneAggregate, quietRate, 1, b.window)
		if err != nil {
			return err
		}
		g.figure("stall: p50 after it, ms", "%.1f", 1000*u.waited(ctx, after, 0.5))
		parked, err := u.parkedRows(ctx)
		g.figure("stall: parked rows", "%.0f", parked)
		return err
	})
}

// fanOut measures the memory for twice -window, while the deliveries of many tiny events wait for their turn.
func (b *bench) fanOut(ctx context.Context, name string, g *goals) error {
	const events, endpoints = 8000, 200
	return b.withTenants(ctx, name, slices.Repeat([]string{"busy"}, endpoints), func(u unevenRun) error {
		u.receiver.takes.Store(int64(time.Second))
		if _, err := u.conn.Exec(ctx, busyRows, "{}", events, events); err != nil {
			return err
		}
		began := time.Now()
		time.Sleep(2 * b.window)
		g.figure("fan-out: deliveries/s", "%.0f", float64(u.receiver.accepted.Load())/time.Since(began).Seconds())
		peak, err := u.peak()
		if err != nil {
			return err
		}
		g.atMost("fan-out: peak memory with 8,000 events for 200 endpoints, MB", "%.0f", 200, float64(peak)/(1<<20))
		parked, err := u.parkedRows(ctx)
		g.figure("fan-out: parked rows", "%.0f", parked)
		return err
	})
}
