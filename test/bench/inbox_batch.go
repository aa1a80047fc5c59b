package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"
	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
)

const (
	batchItems       = 2000
	databaseDistance = time.Millisecond // It is added to each round trip.
)

// inboxGoals measures a large batch, single events beside -baseline, and the wait behind another partner.
func (b *bench) inboxGoals(ctx context.Context) error {
	fmt.Printf("\nInbox, medians of %d rounds:\n", b.rounds)
	return firstError(b.withDistantInbox(ctx, "distant", func(s *subject, url string) error {
		if err := b.inboxBatch(ctx, s, url+"mail"); err != nil || b.baseline == "" {
			return err
		}
		if _, err := s.conn.Exec(ctx, `TRUNCATE webhook_inbox`); err != nil {
			return err
		}
		return b.withProgram(b.baseline).withDistantInbox(ctx, "baseline", func(_ *subject, baseline string) error {
			return b.inboxSingles(url+"shop", baseline+"shop")
		})
	}), b.inboxNeighbour(ctx))
}

// withDistantInbox is like withInbox, but the subject's URL leads through a delay. The partner "mail" sends batches.
func (b *bench) withDistantInbox(ctx context.Context, name string, use func(*subject, string) error) (err error) {
	s, err := b.database(ctx, "bench_inbox_"+name)
	if err != nil {
		return err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	direct, err := url.Parse(s.url)
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	go serveDelayed(listener, direct.Host)
	s.url = strings.Replace(s.url, direct.Host, listener.Addr().String(), 1)
	address, err := freeport.Address()
	if err != nil {
		return err
	}
	err = s.launch(fmt.Sprintf(`inbox: { listen: %q, partners: [ { name: shop, preset: standard, secrets: [ %[2]s ] },
  { name: mail, preset: standard, secrets: [ %[2]s ], split: "@this", event_id: [ "json:id" ] } ] }`, address, secret))
	if err := firstError(err, awaitListener(address)); err != nil {
		return err
	}
	return use(s, "http://"+address+"/webhooks/")
}

// serveDelayed forwards connections, and delays each answer. The answers are small, so that limits no throughput.
func serveDelayed(listener net.Listener, to string) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			server, err := net.Dial("tcp", to)
			if err != nil {
				return
			}
			go func() {
				defer server.Close()
				io.Copy(server, client)
			}()
			io.Copy(delayedWriter{client}, server)
		}()
	}
}

type delayedWriter struct{ io.Writer }

func (w delayedWriter) Write(b []byte) (int, error) {
	pause(databaseDistance)
	return w.Writer.Write(b)
}

// medianTimes calls the functions in turn, once more than rounds to warm them up, and returns the median time of each.
func medianTimes(rounds int, calls ...func(round int) error) (medians []time.Duration, err error) {
	times := make([][]time.Duration, len(calls))
	for round := range rounds + 1 {
		for i, call := range calls {
			began := time.Now()
			if err := call(round); err != nil {
				return nil, err
			}
			times[i] = append(times[i], time.Since(began))
		}
	}
	for _, all := range times {
		slices.Sort(all[1:])
		medians = append(medians, all[1+rounds/2].Round(time.Microsecond))
	}
	return medians, nil
}

func (b *bench) inboxBatch(ctx context.Context, s *subject, url string) error {
	conn, err := pgx.Connect(ctx, s.url)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	signer, err := webhook.NewWebhook(secret)
	if err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, createBareInbox); err != nil {
		return err
	}
	ids, items := make([][]string, b.rounds+1), make([][]string, b.rounds+1)
	for i := range len(ids) * batchItems {
		id, round := uuid.NewString(), i/batchItems
		ids[round] = append(ids[round], id)
		items[round] = append(items[round], fmt.Sprintf(`{"email":"user%d@example.com","timestamp":1700000000,`+
			`"type":"delivered","category":["news"],"id":%[2]q,"message_id":%[2]q,"response":%[3]q}`,
			i, id, strings.Repeat("250 OK ", 20)))
	}
	took, err := medianTimes(b.rounds, func(round int) error {
		return postSigned(http.DefaultClient, signer, url, "["+strings.Join(items[round], ",")+"]")
	}, func(round int) error {
		_, err := conn.Exec(ctx, `INSERT INTO bare SELECT gen_random_uuid(), 'mail', id, item::jsonb
			FROM unnest($1::text[], $2::text[]) AS e (id, item) ON CONFLICT DO NOTHING`, ids[round], items[round])
		return err
	})
	if err != nil {
		return err
	}
	fmt.Printf("  2,000 items / bare INSERT     %.2f (%s / %s, the database %s away; goal: at most 3)\n",
		float64(took[0])/float64(took[1]), took[0], took[1], databaseDistance)
	return s.until(ctx, "all items", `SELECT count(*) = $1 FROM webhook_inbox`, len(ids)*batchItems)
}

func (b *bench) inboxSingles(url, baseline string) error {
	signer, err := webhook.NewWebhook(secret)
	if err != nil {
		return err
	}
	took, err := medianTimes(200*b.rounds,
		func(i int) error { return postOne(http.DefaultClient, signer, url, i) },
		func(i int) error { return postOne(http.DefaultClient, signer, baseline, i) })
	if err == nil {
		fmt.Printf("  one event / baseline          %.2f (%s / %s; goal: at most 1)\n",
			float64(took[0])/float64(took[1]), took[0], took[1])
	}
	return err
}

// inboxNeighbour measures the longest time from an acknowledgement to the handler, behind 10,000 events of another
// partner. Each event arrives just after all workers have begun a call, which is the worst case.
func (b *bench) inboxNeighbour(ctx context.Context) error {
	const call = 500 * time.Millisecond
	called := make(chan struct{}, b.rounds)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cdc-Relay-Partner") == "shop" {
			called <- struct{}{}
		} else {
			time.Sleep(call)
		}
	}))
	defer service.Close()
	processing := fmt.Sprintf("\n  processing: { handler: { url: %q, secrets: [ %s ] } }", service.URL, secret)
	return b.withInbox(ctx, "neighbour", processing, func(s *subject, url string) error {
		signer, err := webhook.NewWebhook(secret)
		if err := firstError(err, s.storeInbound(ctx, 10_000, "mail", "PENDING", `n::text`)); err != nil {
			return err
		}
		var longest time.Duration
		for i := range b.rounds {
			err := s.until(ctx, "busy workers", `SELECT count(claimed_until) = 16 FROM webhook_inbox`)
			if err := firstError(err, postOne(http.DefaultClient, signer, url, i)); err != nil {
				return err
			}
			began := time.Now()
			select {
			case <-called:
			case <-time.After(20 * call):
				return fmt.Errorf("an event has waited for more than %s behind another partner", 20*call)
			}
			longest = max(longest, time.Since(began))
		}
		fmt.Printf("  behind 10,000 / one call      %.2f (at most %s / %s; goal: at most 1)\n",
			float64(longest)/float64(call), longest.Round(time.Millisecond), call)
		return nil
	})
}
