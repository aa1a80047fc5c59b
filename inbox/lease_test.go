package inbox

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// blockingService returns an HTTPHandler whose service reports each event id on calls, and responds when respond is
// closed.
func blockingService(t *testing.T) (h Handler, calls chan string, respond chan struct{}) {
	t.Helper()
	calls, respond = make(chan string, 10), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		calls <- r.Header.Get("Cdc-Relay-Event-Id")
		select {
		case <-respond:
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(server.Close)
	h, err := NewHTTPHandler(HTTPHandlerOptions{
		URL: server.URL, Secrets: []string{"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return h, calls, respond
}

func TestHTTPCallHoldsNoTransactionAndKeepsItsLease(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	h, calls, respond := blockingService(t)
	w.store(t, "slow", "paid", "order", `{}`)
	w.run(t, func(o *ProcessorOptions) { o.Handler, o.Lease = h, 300*time.Millisecond })
	<-calls
	await.For(t, "no open transaction", func() bool {
		return database.One[bool](t, w.Database, `SELECT NOT EXISTS (SELECT FROM pg_stat_activity
			WHERE datname = current_database() AND state = 'idle in transaction')`)
	})
	w.Exec(t, `ALTER TABLE webhook_inbox ADD COLUMN note text`)
	for range 3 {
		w.advance(200 * time.Millisecond)
		await.For(t, "a renewed lease", func() bool {
			return database.One[bool](t, w.Database, `SELECT claimed_until = $1 FROM webhook_inbox`,
				w.o.Now().Add(300*time.Millisecond))
		})
	}
	close(respond)
	w.awaitStatus(t, "slow", "PROCESSED APPLIED")
	if len(calls) > 0 {
		t.Error("the event was sent twice")
	}
}

func TestDeferredEventWaitsForAnHTTPCallOfItsEntity(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	h, calls, respond := blockingService(t)
	w.store(t, "early", "shipped", "order", `{}`)
	due := w.o.Now().Add(time.Second)
	w.Exec(t, `UPDATE webhook_inbox SET status = 'DEFERRED', defer_count = 1, next_attempt_at = $1`, due)
	w.store(t, "new", "paid", "order", `{}`)
	w.run(t, func(o *ProcessorOptions) { o.Handler, o.Poll = h, 20*time.Millisecond })
	if first := <-calls; first != "new" {
		t.Fatalf("%s was sent first", first)
	}
	w.advance(time.Second)
	await.For(t, "the deferred event to yield", func() bool {
		return database.One[bool](t, w.Database, `SELECT next_attempt_at > $1 AND attempts = 0 FROM webhook_inbox
			WHERE partner_event_id = 'early'`, due)
	})
	if len(calls) > 0 {
		t.Error("two events of one entity were sent at once")
	}
	close(respond)
	w.awaitStatus(t, "early", "PROCESSED APPLIED")
}

func TestDiscardCancelsACallWithoutTransaction(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	began, canceled := make(chan pgx.Tx, 1), make(chan struct{})
	w.store(t, "slow", "paid", "", `{}`)
	stop := w.run(t, func(o *ProcessorOptions) {
		o.NoTransaction, o.Lease = true, 60*time.Millisecond
		o.Handler = handler(func(ctx context.Context, tx pgx.Tx, _ Event) (Answer, error) {
			began <- tx
			<-ctx.Done()
			close(canceled)
			return Answer{}, ctx.Err()
		})
	})
	if tx := <-began; tx != nil {
		t.Fatal("the handler got a transaction")
	}
	if _, err := NewManager(w.pool, w.tables).Discard(t.Context(), Filter{}, "a test", 1); err != nil {
		t.Fatal(err)
	}
	<-canceled
	stop()
	w.awaitStatus(t, "slow", "PROCESSED DISCARDED")
	if len(w.attempts) > 0 {
		t.Errorf("attempts were counted: %v", w.attempts)
	}
}

func TestCallWithoutTransactionKeepsANewerStateOfItsEntity(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Machines = []Machine{{
		Name: "order", States: []string{"new", "paid", "sent"}, Initial: "new",
		Transitions: []Transition{{"paid", []string{"new"}, "paid"}, {"sent", []string{"paid"}, "sent"}},
	}}
	w.o.NoTransaction = true
	w.o.Handler = handler(func(ctx context.Context, _ pgx.Tx, _ Event) (Answer, error) {
		_, err := w.pool.Exec(ctx, `INSERT INTO cdc_relay.entity_states VALUES ('order', '7', 'sent')`)
		return Answer{Verdict: Applied}, err
	})
	w.store(t, "1", "paid", "7", `{}`)
	sweep(t, w.processor(t))
	w.awaitStatus(t, "1", "PROCESSED APPLIED")
	if state := database.One[string](t, w.Database, `SELECT state FROM cdc_relay.entity_states`); state != "sent" {
		t.Errorf("the entity is %s, want sent", state)
	}
}
