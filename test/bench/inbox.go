package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"
	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// slowHandlers measures how long partners wait for their answer while every handler
// takes five seconds, beside a run in which nothing is processed.
func (b *bench) slowHandlers(ctx context.Context, rate int) error {
	const length = 10 * time.Second
	idle, err := b.inbound(ctx, "idle", "", rate, length)
	if err != nil {
		return err
	}
	busy, err := b.inbound(ctx, "busy", "\n  processing: { handler: { function: public.slow } }", rate, length)
	if err != nil {
		return err
	}
	fmt.Printf("\nInbound webhooks, %d/s for %s:\n", rate, length)
	fmt.Printf(
		"  answer, nothing processed     p50 %s  p99 %s\n", quantile(idle.answers, 0.5), quantile(idle.answers, 0.99),
	)
	fmt.Printf("  answer, handlers sleep 5 s    p50 %s  p99 %s (goal: under 25ms), %d being processed\n",
		quantile(busy.answers, 0.5), quantile(busy.answers, 0.99), busy.processing)
	fmt.Printf(
		"  p99 sleeping / idle           %.2f\n",
		float64(quantile(busy.answers, 0.99))/float64(quantile(idle.answers, 0.99)),
	)
	fmt.Printf("  first second after the start  p50 %s  p99 %s\n", quantile(idle.first, 0.5), quantile(idle.first, 0.99))
	fmt.Printf("  answered 200 and stored       %d and %d\n", len(busy.answers), busy.stored)
	return nil
}

// inboundFigures are of one run.
type inboundFigures struct {
	answers    []time.Duration // from when each was due to be sent, sorted
	first      []time.Duration // the same for the second before
	stored     int
	processing int
}

func (b *bench) inbound(
	ctx context.Context, name, processing string, rate int, length time.Duration,
) (f inboundFigures, err error) {
	err = b.withInbox(ctx, name, processing, func(s *subject, url string) (err error) {
		const slowHandler = `CREATE FUNCTION slow(e webhook_inbox) RETURNS text LANGUAGE sql
			AS 'SELECT NULL::text FROM pg_sleep(5)'`
		if _, err := s.conn.Exec(ctx, slowHandler); err != nil {
			return err
		}
		// The first requests open the connections of the client and of the inbox, and prepare their statements.
		if f.first, err = postSteadily(url, rate, time.Second); err != nil {
			return err
		}
		if f.answers, err = postSteadily(url, rate, length); err != nil {
			return err
		}
		return s.conn.QueryRow(ctx, `SELECT count(*) - $1, (SELECT count(*) FROM pg_stat_activity
			WHERE wait_event = 'PgSleep' AND datname = current_database()) FROM webhook_inbox`, len(f.first)).
			Scan(&f.stored, &f.processing)
	})
	return f, err
}

func awaitListener(address string) error {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		response, err := http.Get("http://" + address + "/webhooks/shop")
		if err != nil {
			continue
		}
		response.Body.Close()
		if response.StatusCode != http.StatusServiceUnavailable { // The port opens before the tables exist.
			return nil
		}
	}
	return errors.New("the inbox doesn't listen")
}

// steadyClient keeps its connections from one call of postSteadily to the next.
var steadyClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 256}, Timeout: 10 * time.Second}

// postSteadily posts signed webhooks at a rate that slow answers don't slow down.
func postSteadily(url string, rate int, length time.Duration) ([]time.Duration, error) {
	signer, err := webhook.NewWebhook(secret)
	if err != nil {
		return nil, err
	}
	return callSteadily(func(i int) error { return postOne(steadyClient, signer, url, i) }, rate, length)
}

func postOne(client *http.Client, signer *webhook.Webhook, url string, i int) error {
	return postSigned(client, signer, url, fmt.Sprintf(`{"type":"order.changed","order":"%d","data":%s}`, i%1000, payload))
}

func postSigned(client *http.Client, signer *webhook.Webhook, url, body string) error {
	id, now := uuid.NewString(), time.Now()
	signature, err := signer.Sign(id, now, []byte(body))
	if err != nil {
		return err
	}
	request, err := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = http.Header{
		"Content-Type": {"application/json"}, "Webhook-Id": {id}, "Webhook-Timestamp": {fmt.Sprint(now.Unix())},
		"Webhook-Signature": {signature},
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	io.Copy(io.Discard, response.Body)
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the inbox answered %d", response.StatusCode)
	}
	return nil
}
