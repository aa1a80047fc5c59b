package inbox_test

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/cdc-relay/cdc-relay/inbox"
)

var tables = inbox.Tables{Inbox: pgx.Identifier{"public", "webhook_inbox"}, Schema: "cdc_relay"}

// payments records each paid invoice once, in the transaction that marks the event as processed.
type payments struct{}

func (payments) Handle(ctx context.Context, tx pgx.Tx, e inbox.Event) (inbox.Answer, error) {
	if e.Type != "invoice.paid" {
		return inbox.Answer{Verdict: inbox.Rejected, Reason: "not a payment"}, nil
	}
	_, err := tx.Exec(ctx, `INSERT INTO payments (invoice) VALUES ($1)`, e.EntityKey)
	return inbox.Answer{Verdict: inbox.Applied}, err
}

// A service receives Stripe's webhooks, and processes the events of each invoice in order.
func Example() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	if err := inbox.Migrate(ctx, pool, tables); err != nil {
		log.Fatal(err)
	}
	processor, err := inbox.NewProcessor(inbox.ProcessorOptions{
		Database: pool, Tables: tables, Handler: payments{}, Workers: 2, Retention: 45 * 24 * time.Hour,
	})
	if err != nil {
		log.Fatal(err)
	}
	// Workers hold their connections during a call, so the receiver needs others.
	receiving, err := pgxpool.NewWithConfig(ctx, pool.Config())
	if err != nil {
		log.Fatal(err)
	}
	receiver, err := inbox.NewReceiver(inbox.Options{
		Database: receiving, Tables: tables, Stored: processor.NoteStored,
		Partners: []inbox.Partner{{
			Name: "stripe", Preset: "stripe", Secrets: []string{os.Getenv("STRIPE_SECRET")},
			EntityKey: []string{"json:data.object.id"},
		}},
	})
	if err != nil {
		log.Fatal(err)
	}
	go processor.Run(ctx)
	log.Fatal(http.ListenAndServe("127.0.0.1:8081", receiver))
}

// The receiver rejects a request with a wrong signature before it uses the database.
func ExampleNewReceiver() {
	receiver, err := inbox.NewReceiver(inbox.Options{
		Tables:   tables,
		Partners: []inbox.Partner{{Name: "github", Preset: "github", Secrets: []string{"the webhook's secret"}}},
	})
	if err != nil {
		log.Fatal(err)
	}
	request := httptest.NewRequest(http.MethodPost, "/webhooks/github", strings.NewReader(`{"action":"opened"}`))
	request.Header.Set("X-Hub-Signature-256", "sha256=0000")
	response := httptest.NewRecorder()
	receiver.ServeHTTP(response, request)
	fmt.Print(response.Code, " ", response.Body)
	// Output: 401 the signature does not verify
}

// The status of your service's response decides the verdict.
func ExampleHTTPHandler() {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "the order is not paid yet", http.StatusConflict)
	}))
	defer service.Close()
	handler, err := inbox.NewHTTPHandler(inbox.HTTPHandlerOptions{
		URL: service.URL, Secrets: []string{"whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"}, Timeout: time.Minute,
	})
	if err != nil {
		log.Fatal(err)
	}
	answer, err := handler.Handle(context.Background(), nil, inbox.Event{ID: "1", Payload: []byte(`{}`)})
	fmt.Println(answer.Verdict, answer.Reason, err)
	// Output: DEFERRED the order is not paid yet <nil>
}

// An operator's tool replays the quarantined events of a partner.
func ExampleManager_Replay() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	quarantined := inbox.Filter{Partner: "stripe", Statuses: []inbox.Status{inbox.Quarantined}}
	change, err := inbox.NewManager(pool, tables).Replay(ctx, quarantined, 1000)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(change.Count, "events are pending again")
}
