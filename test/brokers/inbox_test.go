package brokers_test

import (
	"cmp"
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds/all"
	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/pubsubtest"
	"github.com/cdc-relay/cdc-relay/test/database"
)

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

// countingQueue dead-letters a message after five deliveries.
type countingQueue interface {
	URL() string
	Now() time.Time
	Advance(time.Duration)
	DeadLettered() int
}

// fastForward is a consumer that calls idle instead of waiting for messages.
type fastForward struct {
	wakeup.Consumer
	idle func()
}

func (f fastForward) Receive(ctx context.Context, limit int) ([]wakeup.Message, error) {
	messages, err := f.Consumer.Receive(ctx, limit)
	if len(messages) == 0 {
		f.idle()
	}
	return messages, err
}

// TestDeferredEventOutlastsDeliveryLimit runs in virtual time. The database is down for ten minutes of it.
func TestDeferredEventOutlastsDeliveryLimit(t *testing.T) {
	maxAge, err := time.ParseDuration(cmp.Or(os.Getenv("CDC_RELAY_TEST_DEFER_MAX_AGE"), "25m"))
	Require(t, err)
	t.Run("sqs", func(t *testing.T) { deferFor(t, maxAge, "sqs", brokers.UseAmazon(t, "%s/1/inbox", 1<<20)) })
	t.Run("fifo", func(t *testing.T) { deferFor(t, maxAge, "sqs", brokers.UseAmazon(t, "%s/1/inbox.fifo", 1<<20)) })
	t.Run("pubsub", func(t *testing.T) { deferFor(t, maxAge, "pubsub", pubsubtest.UsePubSub(t)) })
}

func deferFor(t *testing.T, maxAge time.Duration, kindName string, q countingQueue) {
	q.Advance(0)
	begin := q.Now()
	elapsed := func() time.Duration { return q.Now().Sub(begin) }
	db, o := newInbox(t, func() bool { return elapsed() > 2*time.Minute && elapsed() <= 12*time.Minute })
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var age time.Duration
	o.Now, o.Defer.MaxAge = q.Now, maxAge
	o.Quarantined = func(inbox.Event, string) { age = elapsed() }
	kind, _ := kinds.Of(kindName)
	brokers.Deliver(t, brokers.Sender(t, q.URL(), kind.Open), brokers.Event(1, 0, store(t, db, "early")))
	db.Exec(t, `UPDATE webhook_inbox SET status = 'DEFERRED', deferred_since = $1, next_attempt_at = $2`,
		begin, begin.Add(time.Minute))
	consumer := fastForward{brokers.Consumer(t, q.URL(), kind.Consume), func() {
		if q.Advance(11 * time.Second); elapsed() > maxAge+2*time.Minute {
			stop()
		}
	}}
	Require(t, newWorker(t, o, inbox.WorkerOptions{Queue: consumer}).Run(ctx))
	if dead := q.DeadLettered(); dead > 0 || age < maxAge {
		t.Errorf("%d dead letters, quarantined after %s; want none, and %s", dead, age, maxAge)
	}
}

func TestDeadLetterQuarantinesOnlyFailedEvents(t *testing.T) {
	q := brokers.UseAmazon(t, "%s/1/dead", 1<<20)
	q.Advance(0)
	db, o := newInbox(t, func() bool { return false })
	kind, _ := kinds.Of("sqs")
	for i, name := range []string{"early", "failing"} {
		brokers.Deliver(t, brokers.Sender(t, q.URL(), kind.Open), brokers.Event(i, 0, store(t, db, name)))
	}
	Require(t, newWorker(t, o, inbox.WorkerOptions{}).Sweep(t.Context()))
	wantStatuses(t, db, "early DEFERRED, failing PENDING")

	brokers.Deliver(t, brokers.Sender(t, q.URL(), kind.Open), brokers.Event(2, 0, store(t, db, "new")))
	ctx, stop := context.WithCancel(t.Context())
	dead := fastForward{brokers.Consumer(t, q.URL(), kind.Consume), func() {
		if database.One[bool](t, db, `SELECT status <> 'PENDING' FROM webhook_inbox WHERE partner_event_id = 'new'`) {
			stop()
		}
	}}
	defer stop()
	Require(t, newWorker(t, o, inbox.WorkerOptions{Dead: dead}).Run(ctx))
	wantStatuses(t, db, "early DEFERRED, failing QUARANTINED, new PROCESSED")
}

// byName handles an event as its partner's id says.
type byName struct{}

func (byName) Handle(_ context.Context, _ pgx.Tx, e inbox.Event) (inbox.Answer, error) {
	switch e.EventID {
	case "early":
		return inbox.Answer{Verdict: inbox.TooEarly}, nil
	case "failing":
		return inbox.Answer{}, errors.New("failed")
	}
	return inbox.Answer{Verdict: inbox.Applied}, nil
}

func newInbox(t *testing.T, isDown func() bool) (*database.Database, inbox.ProcessorOptions) {
	t.Helper()
	db := database.New(t)
	settings, err := pgxpool.ParseConfig(db.URL)
	Require(t, err)
	settings.PrepareConn = func(context.Context, *pgx.Conn) (bool, error) {
		if isDown() {
			return true, errors.New("the database is down")
		}
		return true, nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), settings)
	Require(t, err)
	t.Cleanup(pool.Close)
	tables := inbox.Tables{Inbox: pgx.Identifier{"public", "webhook_inbox"}, Schema: "cdc_relay"}
	Require(t, inbox.Migrate(t.Context(), pool, tables))
	return db, inbox.ProcessorOptions{
		Database: pool, Tables: tables, Handler: byName{}, Workers: 1, Schedule: []time.Duration{time.Hour},
		Defer: inbox.Deferral{MaxAge: time.Hour, Every: time.Minute}, Poll: time.Hour, Grace: time.Minute, Log: zerolog.Nop(),
	}
}

func newWorker(t *testing.T, processor inbox.ProcessorOptions, o inbox.WorkerOptions) *inbox.Worker {
	t.Helper()
	p, err := inbox.NewProcessor(processor)
	Require(t, err)
	o.Processor, o.Concurrency, o.Grace, o.Log = p, 1, time.Minute, zerolog.Nop()
	return inbox.NewWorker(o)
}

// store inserts an inbound event, and returns its message.
func store(t *testing.T, db *database.Database, name string) string {
	t.Helper()
	return database.One[string](t, db, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, status)
		VALUES (gen_random_uuid(), 'shop', $1, '{}', 'PENDING') RETURNING json_build_object('id', id)::text`, name)
}

func wantStatuses(t *testing.T, db *database.Database, want string) {
	t.Helper()
	const query = `SELECT string_agg(partner_event_id || ' ' || status, ', ' ORDER BY seq) FROM webhook_inbox`
	if got := database.One[string](t, db, query); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func Require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
