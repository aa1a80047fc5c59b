package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

const SomeRows = `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload)
	SELECT gen_random_uuid(), 'order', md5((n % 200)::text)::uuid, jsonb_build_object('n', n)
	FROM generate_series(1, $1::int) n`

// Bodies returns what the endpoint with a path has accepted.
func (b *Testbed) Bodies(path string) (all []string) {
	for _, r := range b.Receiver.Accepted() {
		if strings.HasSuffix(r.Path, path) {
			all = append(all, r.Body)
		}
	}
	return all
}

// RejectUntil makes the receiver reject events by their kinds until the flag is set.
func (b *Testbed) RejectUntil() (repaired *atomic.Bool) {
	repaired = new(atomic.Bool)
	b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		switch {
		case repaired.Load():
		case strings.Contains(r.Body, "parked"):
			w.WriteHeader(http.StatusServiceUnavailable)
		case strings.Contains(r.Body, "dead"):
			w.WriteHeader(http.StatusGone)
		}
	})
	return repaired
}

// Emit commits events of a tenant.
func (b *Testbed) Emit(t *testing.T, tenant, kind string, n int) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, event_type, payload)
		SELECT gen_random_uuid(), $1, split_part($1, '-', 1), json_build_object('of', $1::text, 'kind', $2::text, 'n', n)
		FROM generate_series(1, $3::int) n`, tenant, kind, n)
}

const StreamingLine = `"message":"streaming"`

func (b *Testbed) Walsender(t *testing.T) int {
	t.Helper()
	return database.One[int](t, b.Database,
		`SELECT coalesce(active_pid, 0) FROM pg_replication_slots WHERE slot_name = $1`, b.Name)
}

// CommitRange commits events whose bodies are numbers. Event n belongs to the aggregate n % aggregates.
func (b *Testbed) CommitRange(t *testing.T, from, to, aggregates int) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload)
		SELECT gen_random_uuid(), 'a', md5((n % $3)::text)::uuid, to_jsonb(n) FROM generate_series($1::int, $2) n`,
		from, to, aggregates)
}

func Distinct(requests []Request) int { return len(WithoutDuplicates(requests)) }

// InsertNumbers inserts one row for each number, all of one aggregate, each with a
// time of its own: rows of one statement that share it can't be put in order again.
func (b *Testbed) InsertNumbers(t *testing.T, from, to int) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload, created_at)
		SELECT gen_random_uuid(), 'a', '11111111-1111-1111-1111-111111111111', to_jsonb(n),
		now() + n * interval '1 microsecond' FROM generate_series($1::int, $2::int) n`, from, to)
}

// StartAndDeliver runs init, starts a relay, and waits until it has delivered and confirmed the numbers 1 to last.
func (b *Testbed) StartAndDeliver(t *testing.T, last int) *Relay {
	t.Helper()
	b.MustRun(t, "init")
	relay := b.Start(t)
	b.InsertNumbers(t, 1, last)
	b.Receiver.Await(last)
	b.AwaitConfirmed(t)
	return relay
}

// WithoutDuplicates returns the first request of each event.
func WithoutDuplicates(requests []Request) (firsts []Request) {
	seen := make(map[string]bool)
	for _, r := range requests {
		if !seen[r.ID()] {
			seen[r.ID()] = true
			firsts = append(firsts, r)
		}
	}
	return firsts
}

// WantNumbers expects the bodies from..to, in order, once each.
func WantNumbers(t *testing.T, got []Request, from, to int) {
	t.Helper()
	if len(got) != to-from+1 {
		t.Errorf("%d arrivals, want %d", len(got), to-from+1)
	}
	for i, body := range Bodies(got) {
		if body != fmt.Sprint(from+i) {
			t.Fatalf("arrival %d is %s, want %d", i+1, body, from+i)
		}
	}
}

// DropSlot drops the slot, even if a relay streams it and keeps reconnecting.
func (b *Testbed) DropSlot(t *testing.T) {
	t.Helper()
	await.For(t, "the slot to be dropped", func() bool {
		_, _ = b.Conn.Exec(
			t.Context(), `SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active`,
			b.Name,
		)
		_, err := b.Conn.Exec(t.Context(), `SELECT pg_drop_replication_slot($1)`, b.Name)
		return err == nil
	})
}

// InsertMany inserts one row per number across ten aggregates, each in its own transaction. Even and odd numbers
// get different event types.
func (b *Testbed) InsertMany(t *testing.T, from, to int) {
	t.Helper()
	b.Exec(t, fmt.Sprintf(`DO $$ BEGIN FOR n IN %d..%d LOOP
		INSERT INTO outbox_events (id, aggregate_type, aggregate_id, event_type, payload) VALUES (gen_random_uuid(), 'a',
			('00000000-0000-0000-0000-' || lpad((n %% 10)::text, 12, '0'))::uuid,
			CASE n %% 2 WHEN 0 THEN 'number.even' ELSE 'number.odd' END, to_jsonb(n)); COMMIT;
		END LOOP; END $$`, from, to))
}

// Bodies returns the bodies of requests in the order of their arrival.
func Bodies(requests []Request) []string {
	all := make([]string, len(requests))
	for i, r := range requests {
		all[i] = r.Body
	}
	return all
}
