package main

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

// tenantTrouble measures what a tenant with nine tenths of the events, whose endpoints are
// dead, does to the others: to their latency, to the relay's memory, and to the WAL held back.
func (b *bench) tenantTrouble(ctx context.Context) error {
	well, err := b.besideTenant(ctx, "bench_well", false)
	if err != nil {
		return err
	}
	dead, err := b.besideTenant(ctx, "bench_dead", true)
	if err != nil {
		return err
	}
	fmt.Printf(
		"\nA tenant with 900 events/s for two endpoints, another with 100 for one; the better quarter of ten turns each:\n",
	)
	fmt.Printf("  the other's latency beside endpoints that are well   p50 %s  p99 %s\n", well.p50, well.p99)
	fmt.Printf("  beside one that refuses and one that hangs           p50 %s  p99 %s\n", dead.p50, dead.p99)
	fmt.Printf(
		"  p99 beside dead ones / beside well ones              %.2f (goal: at most 1.5)\n",
		float64(dead.p99)/float64(well.p99),
	)
	fmt.Printf(
		"  the most WAL held                                    %.1f MB; %.1f MB (goal: under 16)\n",
		float64(well.heldAfter)/(1<<20), float64(dead.heldAfter)/(1<<20),
	)
	fmt.Printf(
		"  peak memory after 20 s, after 60 s                   %.0f MB, %.0f MB\n", float64(dead.early)/(1<<20),
		float64(dead.peakBytes)/(1<<20),
	)
	return nil
}

// tenantFigures are one half of the comparison; heldAfter is the most WAL held at any time.
type tenantFigures struct {
	neighbourFigures
	early int64 // peak memory after a third of the time
}

func (b *bench) besideTenant(ctx context.Context, name string, dead bool) (f tenantFigures, err error) {
	r, busy := newReceiver(), newReceiver()
	defer r.Close()
	defer busy.Close()
	s, err := b.start(ctx, name, "outbox: { columns: { tenant: tenant } }\ndestinations_table: { enabled: true }\n")
	if err != nil {
		return f, err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	urls := []string{busy.URL, busy.URL}
	if dead {
		silent, err := net.Listen("tcp", "127.0.0.1:0") // the kernel completes connections, but they are never served
		if err != nil {
			return f, err
		}
		defer silent.Close()
		refusing, err := freeport.Address()
		if err != nil {
			return f, err
		}
		urls = []string{"http://" + refusing, "http://" + silent.Addr().String()}
	}
	if _, err := s.conn.Exec(ctx, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		SELECT 'd' || n, CASE n WHEN 1 THEN 'quiet' ELSE 'busy' END, url, ARRAY[$2], '{"allow_private_networks": true}'
		FROM unnest($1::text[]) WITH ORDINALITY u (url, n)`,
		append([]string{r.URL}, urls...), secret); err != nil {
		return f, err
	}
	if _, err := s.conn.Exec(ctx, `ALTER TABLE outbox_events ALTER tenant SET DEFAULT 'quiet'`); err != nil {
		return f, err
	}
	return f, s.whileBusy(ctx, r, &f)
}

// whileBusy measures the quiet tenant's latency for a minute, the other committing meanwhile.
func (s *subject) whileBusy(ctx context.Context, r *receiver, f *tenantFigures) error {
	const length = 60 * time.Second
	other, err := pgx.Connect(ctx, s.url)
	if err != nil {
		return err
	}
	defer other.Close(ctx)
	busy := make(chan error, 1)
	go func() {
		ticker := time.NewTicker(10 * time.Millisecond)
		defer ticker.Stop()
		var err error
		for end := time.Now().Add(length); err == nil && time.Now().Before(end); <-ticker.C {
			_, err = other.Exec(ctx, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, tenant, payload)
				SELECT gen_random_uuid(), 'order', gen_random_uuid(), 'order.changed', 'busy', $1::text::jsonb
				FROM generate_series(1, 9)`, payload)
		}
		busy <- err
	}()
	watched := make(chan error, 1)
	go func() {
		var err error
		for second := 1; err == nil && second < int(length.Seconds()); second++ {
			time.Sleep(time.Second)
			var held int64
			held, err = s.held(ctx)
			f.heldAfter = max(f.heldAfter, held)
			if second == 20 && err == nil {
				f.early, err = s.peak()
			}
		}
		watched <- err
	}()
	const turns = 10
	var p50, p99 []time.Duration
	for range turns {
		figures, measured := s.latency(ctx, r, 100, length/turns)
		if err = measured; err != nil {
			break
		}
		p50, p99 = append(p50, figures.p50), append(p99, figures.p99)
	}
	err = firstError(err, firstError(<-busy, <-watched))
	f.p50, f.p99 = better(p50), better(p99)
	if err == nil {
		f.peakBytes, err = s.peak()
	}
	return err
}
