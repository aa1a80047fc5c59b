package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5"
	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// poller is the textbook polling relay: at each interval it selects unsent rows, signs and sends them one by one,
// and marks them. After a full batch it selects again at once.
type poller struct {
	url, destination string
	interval         time.Duration
	client           *http.Client
	logs             bool // a row for each delivery, as the relay writes one
}

const pollerBatch = 100

// pollerIndex is the index that a poller needs. The application's inserts pay for it.
const pollerIndex = `CREATE INDEX IF NOT EXISTS unprocessed ON outbox_events (created_at) WHERE processed_at IS NULL`

// startPoller starts a poller on the subject's outbox, and returns a function that stops it.
func (s *subject) startPoller(ctx context.Context, interval time.Duration, r *receiver) (func() error, error) {
	if _, err := s.conn.Exec(ctx, pollerIndex); err != nil {
		return nil, err
	}
	p := poller{url: s.urlOf("poller"), destination: r.URL, interval: interval, client: r.Client()}
	polling, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- p.run(polling) }()
	return func() error {
		cancel()
		return <-ended
	}, nil
}

func (p *poller) run(ctx context.Context) error {
	conn, err := pgx.Connect(ctx, p.url)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	signer, err := signature.NewSigner(signature.Standard(), []string{secret})
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		sent, err := p.turn(ctx, conn, signer)
		if err != nil && ctx.Err() == nil {
			return err
		}
		if sent < pollerBatch {
			select {
			case <-time.After(p.interval):
			case <-ctx.Done():
			}
		}
	}
	return nil
}

func (p *poller) turn(ctx context.Context, conn *pgx.Conn, signer *signature.Signer) (int, error) {
	tx, err := conn.Begin(ctx)
	if err != nil {
		return 0, err
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	rows, err := tx.Query(
		ctx,
		`SELECT id::text, payload::text FROM outbox_events WHERE processed_at IS NULL
			ORDER BY created_at LIMIT `+strconv.Itoa(pollerBatch)+` FOR UPDATE SKIP LOCKED`,
	)
	if err != nil {
		return 0, err
	}
	type row struct{ ID, Body string }
	batch, err := pgx.CollectRows(rows, pgx.RowToStructByPos[row])
	if err != nil {
		return 0, err
	}
	if len(batch) == 0 {
		return 0, tx.Commit(ctx)
	}
	ids := make([]string, 0, len(batch))
	for _, r := range batch {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.destination, bytes.NewReader([]byte(r.Body)))
		if err != nil {
			return 0, err
		}
		request.Header.Set("Idempotency-Key", r.ID)
		for _, h := range signer.Sign(signature.Message{ID: r.ID, Time: time.Now(), Body: []byte(r.Body)}) {
			request.Header.Set(h.Name, h.Value)
		}
		response, err := p.client.Do(request)
		if err != nil {
			return 0, err
		}
		response.Body.Close()
		ids = append(ids, r.ID)
	}
	if _, err := tx.Exec(ctx, `UPDATE outbox_events SET processed_at = now()
		WHERE id = ANY ($1::text[]::uuid[])`, ids); err != nil {
		return 0, err
	}
	if p.logs {
		if _, err := tx.Exec(ctx, `INSERT INTO cdc_relay.deliveries (outbox_id, destination, commit_lsn, tx_index,
			delivered_at, attempts, status_code, latency_ms)
			SELECT id, 'main', pg_current_wal_insert_lsn(), 0, now(), 1, 200, 1 FROM unnest($1::text[]) id`, ids); err != nil {
			return 0, err
		}
	}
	return len(ids), tx.Commit(ctx)
}

// polled resets the rows to unprocessed, has polling relays send them, and returns their rate.
func (s *subject) polled(ctx context.Context, of poller, workers, events int) (float64, error) {
	for _, statement := range []string{
		pollerIndex,
		fmt.Sprintf(
			`UPDATE outbox_events SET processed_at = NULL WHERE id IN (SELECT id FROM outbox_events LIMIT %d)`, events,
		),
		`VACUUM ANALYZE outbox_events`,
	} {
		if _, err := s.conn.Exec(ctx, statement); err != nil {
			return 0, err
		}
	}
	working, cancel := context.WithCancel(ctx)
	defer cancel()
	pollers, working := errgroup.WithContext(working)
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: workers}}
	began := time.Now()
	of.url, of.client, of.interval = s.url, client, 10*time.Millisecond
	for range workers {
		p := of
		pollers.Go(func() error { return p.run(working) })
	}
	err := s.until(ctx, "the polling relays", allMarked)
	took := time.Since(began)
	cancel()
	return float64(events) / took.Seconds(), errors.Join(err, pollers.Wait())
}
