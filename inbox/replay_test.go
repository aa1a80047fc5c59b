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

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// pullRequests has a cycle, in which an old event could move an entity backwards.
var pullRequests = Machine{
	Name: "pr", States: []string{"new", "open", "closed"}, Initial: "new",
	Transitions: []Transition{
		{"pull_request:opened", []string{"new"}, "open"},
		{"pull_request:closed", []string{"open"}, "closed"},
		{"pull_request:reopened", []string{"closed"}, "open"},
	},
}

// callRecorder is a handler that records the id and the replay number of each event.
type callRecorder struct {
	mu    sync.Mutex
	calls []string
	// answer decides on an event. If it is nil, each event is applied.
	answer func(Event) (Answer, error)
}

func (r *callRecorder) Handle(_ context.Context, _ pgx.Tx, e Event) (Answer, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, fmt.Sprintf("%s/%d", e.EventID, e.Replay))
	if r.answer != nil {
		return r.answer(e)
	}
	return Answer{Verdict: Applied}, nil
}

// expect checks the calls since the last check.
func (r *callRecorder) expect(t *testing.T, want string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := strings.Join(r.calls, " "); got != want {
		t.Errorf("the handler got %q, want %q", got, want)
	}
	r.calls = nil
}

// sweep processes all events that are due.
func sweep(t *testing.T, p *Processor) {
	t.Helper()
	if err := NewWorker(WorkerOptions{Processor: p}).Sweep(t.Context()); err != nil {
		t.Fatal(err)
	}
}

func (w *processorFixture) processor(t *testing.T) *Processor {
	t.Helper()
	p, err := NewProcessor(w.o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func (w *processorFixture) replay(t *testing.T, f Filter, want int) {
	t.Helper()
	if n, err := NewManager(w.pool, w.tables).ReplayApplied(t.Context(), f); err != nil || n != want {
		t.Fatalf("replayed %d events, want %d; error %v", n, want, err)
	}
}

func TestReplayKeepsTheOrderAndTheStateOfAnEntity(t *testing.T) {
	t.Parallel()
	for _, noTransaction := range []bool{false, true} {
		t.Run(fmt.Sprint("NoTransaction=", noTransaction), func(t *testing.T) {
			t.Parallel()
			w, r := newProcessorFixture(t), &callRecorder{}
			w.o.Handler, w.o.NoTransaction, w.o.Machines = r, noTransaction, []Machine{pullRequests}
			w.o.Workers = 1 // With more, events that yield to each other would wait for the fixed clock.
			p := w.processor(t)
			store := func(action string) { w.store(t, action, "pull_request", "7", `{"action": "`+action+`"}`) }
			state := func() string { return database.One[string](t, w.Database, `SELECT state FROM cdc_relay.entity_states`) }
			store("closed")
			store("opened")
			sweep(t, p)
			r.expect(t, "opened/0 closed/0")

			store("reopened") // This new event must follow the replay.
			w.replay(t, Filter{}, 2)
			sweep(t, p)
			r.expect(t, "opened/1 closed/1 reopened/0")

			w.replay(t, Filter{EventID: "closed"}, 1)
			sweep(t, p)
			r.expect(t, "closed/2")
			w.awaitStatus(t, "closed", "PROCESSED APPLIED")
			if state() != "open" {
				t.Errorf("the replay has moved the entity to %s", state())
			}

			w.replay(t, Filter{}, 3)
			sweep(t, p)
			r.expect(t, "opened/2 closed/3 reopened/1")
		})
	}
}

func TestEventStaysAppliedHoweverItsReplayEnds(t *testing.T) {
	t.Parallel()
	w, r := newProcessorFixture(t), &callRecorder{}
	w.o.Handler, w.o.Schedule = r, []time.Duration{}
	p, m := w.processor(t), NewManager(w.pool, w.tables)
	w.store(t, "a", "x", "7", `{}`)
	sweep(t, p)
	const processedAt = `SELECT processed_at FROM webhook_inbox`
	first := database.One[time.Time](t, w.Database, processedAt)

	r.answer = func(Event) (Answer, error) { return Answer{}, errors.New("down") }
	w.replay(t, Filter{}, 1)
	sweep(t, p)
	w.awaitStatus(t, "a", "QUARANTINED APPLIED")
	r.answer = func(Event) (Answer, error) { return Answer{Rejected, "no"}, nil }
	if _, err := m.Replay(t.Context(), Filter{}, 10); err != nil {
		t.Fatal(err)
	}
	sweep(t, p)
	w.awaitStatus(t, "a", "PROCESSED APPLIED")
	r.expect(t, "a/0 a/1 a/1")

	w.replay(t, Filter{}, 1)
	if _, err := m.Discard(t.Context(), Filter{}, "a mistake", 10); err != nil {
		t.Fatal(err)
	}
	w.awaitStatus(t, "a", "PROCESSED APPLIED")
	if got := database.One[time.Time](t, w.Database, processedAt); !got.Equal(first) {
		t.Errorf("processed_at has changed from %s to %s", first, got)
	}
}

func TestErasedEventNeverRuns(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.store(t, "a", "x", "7", `{}`)
	w.Exec(t, `UPDATE webhook_inbox SET status = 'PROCESSED', outcome = 'ERASED'`)
	w.replay(t, Filter{}, 0)
	if done, err := NewManager(w.pool, w.tables).Replay(t.Context(), Filter{}, 10); err != nil || done.Count != 0 {
		t.Errorf("retried %+v, %v; want none", done, err)
	}
}

func TestReplayOfSeveralBatchesIsAtomic(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.Exec(t, `INSERT INTO webhook_inbox (id, payload, status, outcome)
		SELECT gen_random_uuid(), '{}', 'PROCESSED', 'APPLIED' FROM generate_series(0, $1::int)`, replayBatch)
	w.Exec(t, fmt.Sprintf(`ALTER TABLE webhook_inbox ADD CONSTRAINT last CHECK (seq <= %d OR status <> 'PENDING')`,
		replayBatch))
	if n, err := NewManager(w.pool, w.tables).ReplayApplied(t.Context(), Filter{}); err == nil || n != 0 {
		t.Fatalf("replayed %d events, %v; want an error", n, err)
	}
	w.Exec(t, `ALTER TABLE webhook_inbox DROP CONSTRAINT last`)
	w.replay(t, Filter{}, replayBatch+1)
}

func TestReplayUnderLoadRepeatsTheFirstOrder(t *testing.T) {
	t.Parallel()
	const entities = 20
	w := newProcessorFixture(t)
	w.Exec(t, `CREATE TABLE calls (n serial, entity text, action text, is_replay boolean);
		CREATE FUNCTION apply(e webhook_inbox) RETURNS text LANGUAGE sql AS $$ INSERT INTO calls (entity, action, is_replay)
			VALUES (e.entity_key, e.payload->>'action', e.outcome IS NOT NULL) RETURNING NULL::text $$`)
	w.Exec(t, `INSERT INTO webhook_inbox (id, event_type, entity_key, payload, status)
		SELECT gen_random_uuid(), 'pull_request', n, jsonb_build_object('action', action), 'PENDING'
		FROM generate_series(1, $1::int) n, unnest('{opened,closed,reopened,labeled}'::text[]) action
		ORDER BY md5(n || action)`, entities)
	w.run(t, func(o *ProcessorOptions) {
		o.Handler, o.Machines = SQLHandler{pgx.Identifier{"apply"}, w.tables}, []Machine{pullRequests}
		o.Now, o.Poll, o.Defer.Every = time.Now, 20*time.Millisecond, time.Second
	})
	awaitCalls := func(n int) {
		await.For(t, fmt.Sprint(n, " calls"), func() bool {
			return database.One[int](t, w.Database, `SELECT count(*) FROM calls`) == n
		})
	}
	awaitCalls(4 * entities)
	w.replay(t, Filter{}, 4*entities)
	awaitCalls(8 * entities)
	if n := database.One[int](t, w.Database, `SELECT count(*) FROM (SELECT FROM calls GROUP BY entity
		HAVING array_agg(action ORDER BY n) FILTER (WHERE is_replay)
			= array_agg(action ORDER BY n) FILTER (WHERE NOT is_replay)) same`); n != entities {
		t.Errorf("%d of %d entities were replayed in their first order", n, entities)
	}
}
