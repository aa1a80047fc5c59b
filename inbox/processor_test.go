package inbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// processorFixture is a Processor over a real database, with a clock that the test sets.
type processorFixture struct {
	*database.Database
	pool   *pgxpool.Pool
	tables Tables
	o      ProcessorOptions

	mu          sync.Mutex
	now         time.Time
	attempts    []string
	quarantined []string
}

func newProcessorFixture(t *testing.T) *processorFixture {
	t.Helper()
	return newProcessorFixtureIn(t, database.New(t))
}

func newProcessorFixtureIn(t *testing.T, db *database.Database) *processorFixture {
	t.Helper()
	w := &processorFixture{Database: db, now: time.Unix(1_700_000_000, 0), tables: testTables}
	var err error
	if w.pool, err = pgxpool.New(t.Context(), w.URL); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.pool.Close)
	if err := Migrate(t.Context(), w.pool, w.tables); err != nil {
		t.Fatal(err)
	}
	w.o = ProcessorOptions{
		Database: w.pool, Tables: w.tables, Workers: 3, Schedule: []time.Duration{time.Minute, time.Minute},
		Grace: 10 * time.Second, Defer: Deferral{MaxAge: time.Hour, Every: time.Minute}, Log: zerolog.Nop(),
		Now: func() time.Time {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.now
		},
		Attempted: func(e Event, outcome string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.attempts = append(w.attempts, e.EventID+" "+outcome)
		},
		Quarantined: func(e Event, reason string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.quarantined = append(w.quarantined, e.EventID+": "+reason)
		},
	}
	return w
}

// store inserts a pending event.
func (w *processorFixture) store(t *testing.T, id, kind, entity, payload string) {
	t.Helper()
	w.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, event_type, entity_key, payload, body,
		status, signature_verified)
		VALUES (gen_random_uuid(), 'hub', $1, $2, nullif($3, ''), $4::text::jsonb, convert_to($4::text, 'UTF8'), 'PENDING',
		true)`, id, kind, entity, payload)
}

func (w *processorFixture) advance(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.now = w.now.Add(d)
}

// run starts a processor, and ends it with the test.
func (w *processorFixture) run(t *testing.T, change func(*ProcessorOptions)) (stop func()) {
	t.Helper()
	o := w.o
	if change != nil {
		change(&o)
	}
	p, err := NewProcessor(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	p.Wake()
	return stop
}

// awaitStatus waits until an event has a status and an outcome.
func (w *processorFixture) awaitStatus(t *testing.T, id, want string) {
	t.Helper()
	got := ""
	if !await.Poll(time.Minute, func() bool {
		got = database.One[string](t, w.Database, `SELECT concat_ws(' ', status, outcome) FROM webhook_inbox
			WHERE partner_event_id = $1`, id)
		return got == want
	}) {
		t.Fatalf("%s is %s, want %s; attempts %v", id, got, want, w.attempts)
	}
}

// awaitIdle waits until an event is neither claimed nor due.
func (w *processorFixture) awaitIdle(t *testing.T, id string) {
	t.Helper()
	await.For(t, id+" is neither claimed nor due", func() bool {
		return database.One[bool](t, w.Database, `SELECT (claimed_until IS NULL AND next_attempt_at > $2) IS TRUE
			FROM webhook_inbox WHERE partner_event_id = $1`, id, w.o.Now())
	})
}

// handler is a function as a Handler.
type handler func(ctx context.Context, tx pgx.Tx, e Event) (Answer, error)

func (h handler) Handle(ctx context.Context, tx pgx.Tx, e Event) (Answer, error) {
	return h(ctx, tx, e)
}

// TestEffectAndStatusAreCommittedTogether and failed events are retried, and quarantined after the schedule.
func TestEffectAndStatusAreCommittedTogether(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.Exec(t, `CREATE TABLE effects (id text)`)
	failures := 1
	var mu sync.Mutex
	w.run(t, func(o *ProcessorOptions) {
		o.Handler = handler(func(ctx context.Context, tx pgx.Tx, e Event) (Answer, error) {
			if _, err := tx.Exec(ctx, `INSERT INTO effects VALUES ($1)`, e.EventID); err != nil {
				return Answer{}, err
			}
			mu.Lock()
			defer mu.Unlock()
			switch e.Type {
			case "fails once":
				if failures--; failures >= 0 {
					return Answer{}, errors.New("try\x00again")
				}
			case "fails":
				return Answer{}, errors.New("never")
			case "panics":
				panic("at once")
			case "rejected":
				return Answer{Rejected, "not ours"}, nil
			case "later":
				return Answer{TooEarly, "not yet"}, nil
			case "nonsense":
				return Answer{Verdict: "PERHAPS"}, nil
			}
			return Answer{Verdict: Applied}, nil
		})
	})
	for _, kind := range []string{"good", "fails once", "fails", "panics", "rejected", "later", "nonsense"} {
		w.store(t, kind, kind, "", `{"a": 1}`)
	}
	w.awaitStatus(t, "good", "PROCESSED APPLIED")
	w.awaitStatus(t, "rejected", "PROCESSED REJECTED")
	w.awaitStatus(t, "later", "DEFERRED")
	tried := func(n int) {
		t.Helper()
		await.For(t, fmt.Sprint("attempt ", n), func() bool {
			return database.One[bool](t, w.Database, `SELECT bool_and(attempts >= $1 AND claimed_until IS NULL)
				FROM webhook_inbox WHERE partner_event_id = ANY (ARRAY['fails once', 'fails', 'panics', 'nonsense'])`, n)
		})
	}
	tried(1)
	w.advance(2 * time.Minute)
	w.awaitStatus(t, "fails once", "PROCESSED APPLIED")
	tried(2)
	w.advance(2 * time.Minute)
	for _, id := range []string{"fails", "panics", "nonsense"} {
		w.awaitStatus(t, id, "QUARANTINED")
	}
	w.awaitIdle(t, "later") // an attempt under way would have it wait from the later time on
	w.advance(2 * time.Hour)
	w.awaitStatus(t, "later", "QUARANTINED")
	got := database.One[string](t, w.Database, `SELECT string_agg(id, ' ' ORDER BY id) FROM effects`)
	if got != "fails once good" {
		t.Errorf("the effects are %q", got)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.quarantined) != 4 || !strings.Contains(strings.Join(w.quarantined, "\n"), "panicked: at once") {
		t.Errorf("quarantined are %v", w.quarantined)
	}
}

// TestEventsOfAnEntityAreProcessedInOrder while others go on.
func TestEventsOfAnEntityAreProcessedInOrder(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	var mu sync.Mutex
	var order []string
	failed := false
	w.run(t, func(o *ProcessorOptions) {
		o.Handler = handler(func(_ context.Context, _ pgx.Tx, e Event) (Answer, error) {
			mu.Lock()
			defer mu.Unlock()
			if e.EventID == "1" && !failed {
				failed = true
				return Answer{}, errors.New("once")
			}
			order = append(order, e.EventID)
			return Answer{Verdict: Applied}, nil
		})
	})
	for _, id := range []string{"1", "2", "3"} {
		w.store(t, id, "x", "order-7", `{}`)
	}
	w.store(t, "other", "x", "order-8", `{}`)
	w.awaitStatus(t, "other", "PROCESSED APPLIED")
	await.For(t, "the retry is scheduled", func() bool {
		return database.One[bool](t, w.Database, `SELECT next_attempt_at IS NOT NULL FROM webhook_inbox
			WHERE partner_event_id = '1'`)
	})
	w.advance(2 * time.Minute)
	w.awaitStatus(t, "3", "PROCESSED APPLIED")
	mu.Lock()
	defer mu.Unlock()
	if got := strings.Join(order, " "); got != "other 1 2 3" {
		t.Errorf("the order is %s", got)
	}
}

func TestMachineAppliesDefersAndRejectsEvents(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.run(t, func(o *ProcessorOptions) {
		o.Machines = []Machine{{
			Name: "order", Partners: []string{"hub"}, States: []string{"new", "paid", "sent", "lost"},
			Initial: "new", Final: []string{"sent", "lost"},
			Transitions: []Transition{
				{"paid", []string{"new"}, "paid"}, {"sent", []string{"paid"}, "sent"}, {"lost", []string{"paid"}, "lost"},
			},
		}}
	})
	w.store(t, "sent", "sent", "7", `{}`)
	w.awaitStatus(t, "sent", "DEFERRED")
	w.store(t, "paid", "paid", "7", `{}`)
	w.awaitStatus(t, "paid", "PROCESSED APPLIED")
	w.awaitStatus(t, "sent", "PROCESSED APPLIED")
	w.store(t, "paid again", "paid", "7", `{}`)
	w.awaitStatus(t, "paid again", "PROCESSED STALE")
	w.store(t, "lost", "lost", "7", `{}`)
	w.awaitStatus(t, "lost", "PROCESSED REJECTED")
	w.store(t, "unknown", "viewed", "7", `{}`)
	w.awaitStatus(t, "unknown", "PROCESSED APPLIED")
	if state := database.One[string](t, w.Database, `SELECT state FROM cdc_relay.entity_states
		WHERE entity_key = '7'`); state != "sent" {
		t.Errorf("the entity is %s", state)
	}
	a, ab := []string{"a"}, []string{"a", "b"}
	for name, m := range map[string]Machine{
		"no name":         {},
		"unknown initial": {Name: "m", Initial: "x", Transitions: []Transition{{"e", a, "b"}}},
		"no event":        {Name: "m", States: a, Initial: "a", Transitions: []Transition{{"", a, "a"}}},
		"unknown state":   {Name: "m", States: a, Initial: "a", Transitions: []Transition{{"e", a, "b"}}},
		"leaves a final":  {Name: "m", States: ab, Initial: "a", Final: a, Transitions: []Transition{{"e", a, "b"}}},
		"unknown final":   {Name: "m", States: a, Initial: "a", Final: ab[1:], Transitions: []Transition{{"e", a, "a"}}},
	} {
		if _, err := NewProcessor(ProcessorOptions{Workers: 1, Machines: []Machine{m}}); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
	if _, err := NewProcessor(ProcessorOptions{}); err == nil {
		t.Error("no worker is accepted")
	}
}

func TestUnprocessableEventsAreQuarantinedWithoutAttempt(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, body, status)
		VALUES (gen_random_uuid(), 'hub', 'text', '"{}"', '{}', 'PENDING')`)
	w.Exec(t, `INSERT INTO webhook_inbox (id, partner_name, partner_event_id, payload, body, status, attempts)
		VALUES (gen_random_uuid(), 'hub', 'deadly', '{}', '{}', 'PENDING', 3)`)
	w.run(t, nil)
	w.awaitStatus(t, "text", "QUARANTINED")
	w.awaitStatus(t, "deadly", "QUARANTINED")
}

func TestInfiniteTimeDelaysOnlyItsEvent(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.store(t, "off", "order.paid", "", `{}`)
	w.store(t, "odd", "order.paid", "", `{}`)
	w.Exec(t, `UPDATE webhook_inbox SET next_attempt_at = 'infinity' WHERE partner_event_id = 'off'`)
	w.Exec(t, `UPDATE webhook_inbox SET received_at = '-infinity', deferred_since = 'infinity'
		WHERE partner_event_id = 'odd'`)
	w.run(t, nil)
	w.awaitStatus(t, "odd", "PROCESSED APPLIED")
	w.awaitStatus(t, "off", "PENDING")
	found, err := NewManager(w.pool, w.tables).List(t.Context(), Filter{}, 10)
	if err != nil || len(found) != 2 || found[0].NextAttemptAt != nil {
		t.Errorf("they are %+v, %v", found, err)
	}
}

func TestCanceledAttemptDoesNotCount(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	began := make(chan struct{})
	stop := w.run(t, func(o *ProcessorOptions) {
		o.Grace = 50 * time.Millisecond
		o.Handler = handler(func(ctx context.Context, _ pgx.Tx, _ Event) (Answer, error) {
			close(began)
			<-ctx.Done()
			return Answer{}, ctx.Err()
		})
	})
	w.store(t, "a", "x", "", `{}`)
	select {
	case <-began:
	case <-time.After(20 * time.Second):
		t.Fatal("it wasn't begun")
	}
	stop()
	got := database.One[string](t, w.Database, `SELECT concat_ws(' ', status, attempts, claimed_until IS NULL,
		history->0->>'what') FROM webhook_inbox`)
	if got != "PENDING 0 t BROKEN OFF" {
		t.Errorf("it is %s", got)
	}
}

// TestStopDuringAClaimLeavesNoLease ends the context when it is too late to cancel the claim. Its event would otherwise
// wait for the lease, and lose an attempt that no handler has seen.
func TestStopDuringAClaimLeavesNoLease(t *testing.T) {
	t.Parallel()
	for name, work := range map[string]func(context.Context, *Processor, string){
		"Run": func(ctx context.Context, p *Processor, _ string) { _ = p.Run(ctx) },
		"Sweep": func(ctx context.Context, p *Processor, _ string) {
			_ = NewWorker(WorkerOptions{Processor: p}).Sweep(ctx)
		},
		"ProcessEvent": func(ctx context.Context, p *Processor, id string) { _, _ = p.ProcessEvent(ctx, id) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newProcessorFixture(t)
			w.store(t, "1", "paid", "", `{}`)
			w.Exec(t, `CREATE FUNCTION hold() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
				BEGIN PERFORM pg_advisory_xact_lock(1); EXCEPTION WHEN query_canceled THEN END; RETURN NEW; END $$;
				CREATE TRIGGER hold BEFORE UPDATE ON webhook_inbox FOR EACH ROW EXECUTE FUNCTION hold();
				SELECT pg_advisory_lock(1)`)
			w.o.Grace = 0
			p, err := NewProcessor(w.o)
			if err != nil {
				t.Fatal(err)
			}
			id := database.One[string](t, w.Database, `SELECT id::text FROM webhook_inbox`)
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var working sync.WaitGroup
			working.Go(func() { work(ctx, p, id) })
			await.For(t, "the claim", func() bool {
				return database.One[bool](t, w.Database, `SELECT count(*) > 0 FROM pg_stat_activity
					WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))`)
			})
			stop()
			w.Exec(t, `SELECT pg_advisory_unlock(1)`)
			working.Wait()
			const row = `SELECT concat_ws(' ', status, attempts, claimed_until IS NULL) FROM webhook_inbox FOR UPDATE`
			if got := database.One[string](t, w.Database, row); got != "PENDING 0 t" && got != "PROCESSED 1 t" {
				t.Errorf("the event is %s, want it released or processed", got)
			}
		})
	}
}

// TestLostConnectionBeforeTheHandlerIsNoAttempt ends the worker's connection while it waits for the entity's lock.
func TestLostConnectionBeforeTheHandlerIsNoAttempt(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.store(t, "1", "paid", "order-1", `{}`)
	const lock = `hashtextextended('cdc-relay inbox order-1', 0)`
	w.Exec(t, `SELECT pg_advisory_lock(`+lock+`)`)
	w.run(t, nil)
	await.For(t, "the worker to wait for the lock", func() bool {
		return database.One[int](t, w.Database, `SELECT count(pg_terminate_backend(pid, 10000)) FROM pg_stat_activity
			WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))`) > 0
	})
	w.Exec(t, `SELECT pg_advisory_unlock(`+lock+`)`)
	const first = `SELECT coalesce(history -> 0 ->> 'what', '') FROM webhook_inbox`
	await.For(t, "the result", func() bool { return database.One[string](t, w.Database, first) != "" })
	if got := database.One[string](t, w.Database, first); got != "BROKEN OFF" {
		t.Fatalf("the attempt is %s, want BROKEN OFF", got)
	}
	w.awaitStatus(t, "1", "PROCESSED APPLIED")
	if n := database.One[int](t, w.Database, `SELECT attempts FROM webhook_inbox`); n != 1 {
		t.Errorf("%d attempts count, want 1", n)
	}
}
