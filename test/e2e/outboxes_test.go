package e2e

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// threeOutboxes configures three tables of different shapes, and messages, in one slot.
const threeOutboxes = `
outboxes:
  - { name: orders, table: orders.outbox_events }
  - name: billing
    table: billing.events
    columns: { aggregate_id: account, aggregate_type: "", event_type: kind, payload: body, processed_at: done }
  - name: legacy
    table: legacy
    columns: { id: key, aggregate_type: "", aggregate_id: about, event_type: "", created_at: "" }
    mark_processed: false
  - { name: bare, message_prefix: outbox }
`

func (b *testbed) createThreeOutboxes(t *testing.T) {
	t.Helper()
	for _, statement := range []string{
		`CREATE SCHEMA orders`, `CREATE SCHEMA billing`,
		`CREATE TABLE billing.events (id bigserial PRIMARY KEY, account uuid, kind text, body text,
			created_at timestamptz DEFAULT now(), done boolean)`,
		`CREATE TABLE legacy (key text PRIMARY KEY, about text, payload bytea)`,
	} {
		b.Exec(t, statement)
	}
}

// alternativeOutbox reruns the tests with another kind of outbox. With CDC_RELAY_TEST_OUTBOXES=tables the outbox is one
// of three in a slot. With messages, a trigger turns each row into a message, and the relay has no table.
func (b *testbed) alternativeOutbox(t *testing.T, kind string) (config string) {
	t.Helper()
	made := database.One[bool](t, b.Database,
		`SELECT to_regclass('legacy') IS NOT NULL OR to_regproc('as_message') IS NOT NULL`)
	switch {
	case made: // and the config is written once more
	case kind == "tables":
		b.createThreeOutboxes(t)
	default:
		b.Exec(t, `CREATE TABLE outbox_events (id uuid PRIMARY KEY, aggregate_type varchar(100), aggregate_id uuid,
			event_type varchar(100), payload jsonb NOT NULL, created_at timestamp DEFAULT now(), processed_at timestamp)`)
		b.Exec(t, `CREATE FUNCTION as_message() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
			PERFORM pg_logical_emit_message(true, 'outbox', json_build_object('id', NEW.id,
				'aggregate_type', NEW.aggregate_type, 'aggregate_id', NEW.aggregate_id,
				'event_type', NEW.event_type, 'payload', NEW.payload)::text);
			NEW.processed_at = now(); -- the relay doesn't know this table
			RETURN NEW; END $$`)
		b.Exec(t, `CREATE TRIGGER as_message BEFORE INSERT ON outbox_events FOR EACH ROW EXECUTE FUNCTION as_message()`)
	}
	if kind == "tables" {
		return strings.Replace(threeOutboxes, "orders.outbox_events", "outbox_events", 1)
	}
	return bare
}

// mixedHistory records the events written into several outboxes.
type mixedHistory struct {
	committed map[string]place
	of        map[string]string // the outbox of each event
	next      map[uuid.UUID]int
	aggregate [40]uuid.UUID
	random    *rand.Rand
}

func newMixedHistory(t *testing.T) *mixedHistory {
	m := &mixedHistory{committed: make(map[string]place), of: make(map[string]string), next: make(map[uuid.UUID]int)}
	m.random = seed.Random(t, 0)
	for i := range m.aggregate {
		m.aggregate[i] = uuid.New()
	}
	return m
}

// write writes one transaction into any of the outboxes, one time in ten rolled back.
func (m *mixedHistory) write(t *testing.T, b *testbed) {
	t.Helper()
	tx, err := b.Conn.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	rollBack := m.random.IntN(10) == 0
	for range 1 + m.random.IntN(8) {
		i := m.random.IntN(len(m.aggregate))
		aggregate, outbox := m.aggregate[i], []string{"orders", "billing", "legacy", "bare"}[i%4]
		body, id := fmt.Sprintf(`{"number": %d}`, m.next[aggregate]), uuid.NewString()
		switch outbox {
		case "orders":
			_, err = tx.Exec(t.Context(),
				`INSERT INTO orders.outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
				VALUES ($1, 'order', $2, 'e', $3)`, id, aggregate, body)
		case "billing":
			err = tx.QueryRow(t.Context(), `INSERT INTO billing.events (account, kind, body)
				VALUES ($1, 'e', $2) RETURNING id::text`, aggregate, body).Scan(&id)
		case "legacy":
			_, err = tx.Exec(t.Context(), `INSERT INTO legacy VALUES ($1, $2::text, convert_to($3, 'UTF8'))`,
				id, aggregate.String(), body)
		case "bare":
			_, err = tx.Exec(t.Context(), `SELECT cdc_relay.emit('e', $1::json, 'order', $2, $3)`, body, aggregate.String(), id)
		}
		if err != nil {
			t.Fatal(err)
		}
		if !rollBack {
			m.committed[id], m.of[id] = place{aggregate, m.next[aggregate]}, outbox
			m.next[aggregate]++
		}
	}
	if rollBack {
		err = tx.Rollback(t.Context())
	} else {
		err = tx.Commit(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// awaitAll waits until every event was accepted, and checks the history.
func (m *mixedHistory) awaitAll(t *testing.T, b *testbed) {
	t.Helper()
	await.For(t, "all events to be accepted", func() bool { return distinct(b.receiver.accepted()) >= len(m.committed) })
	b.awaitAllConfirmed(t)
	verifyHistory(t, m.committed, b.receiver.accepted())
	for _, r := range b.receiver.accepted() {
		if r.header.Get("Cdc-Relay-Outbox") != m.of[r.id()] {
			t.Fatalf("an event of outbox %s arrived as one of %s", m.of[r.id()], r.header.Get("Cdc-Relay-Outbox"))
		}
	}
	await.For(t, "all rows to be marked", func() bool {
		return database.One[int](t, b.Database, `SELECT
			(SELECT count(*) FROM orders.outbox_events WHERE processed_at IS NULL) +
			(SELECT count(*) FROM billing.events WHERE done IS NOT TRUE)`) == 0
	})
}

// TestG1G2G3G4SeveralOutboxes writes to three tables and messages in the same transactions while the relay is
// killed and the receiver fails at times. All events arrive in the order of their aggregate, and each row is
// marked.
func TestG1G2G3G4SeveralOutboxes(t *testing.T) {
	t.Parallel()
	b := setup(t, threeOutboxes+quickRetries+"parking: { enabled: true }\n")
	b.createThreeOutboxes(t)
	b.receiver.failAtTimes()
	if code, out, errs := b.run(t, "init"); code != 0 {
		t.Fatalf("%s%s", out, errs)
	}
	relay := b.start(t)
	m := newMixedHistory(t)
	for n := range 300 {
		m.write(t, b)
		if n == 150 {
			relay.kill()
			relay = b.start(t)
		}
	}
	m.awaitAll(t, b)
	for _, args := range [][]string{{"status"}, {"doctor"}} {
		if code, out, errs := b.run(t, args...); code != 0 {
			t.Errorf("%v: %s%s", args, out, errs)
		}
	}

	// Replay from the delivery log: rows of each table are resent, but messages can't be.
	b.receiver.reset()
	if code, out, errs := b.run(t, "replay", "--since", "1h", "--rate", "0"); code != 0 {
		t.Fatalf("replay: %s%s", out, errs)
	}
	want := 0
	for _, outbox := range m.of {
		if outbox != "bare" {
			want++
		}
	}
	await.For(t, "the replayed events", func() bool { return distinct(b.receiver.accepted()) >= want })
	for _, r := range b.receiver.accepted() {
		if outbox := m.of[r.id()]; outbox == "bare" || r.header.Get("Cdc-Relay-Outbox") != outbox ||
			r.header.Get("Cdc-Relay-Replay") == "" {
			t.Fatalf("replayed %s of %s: %v", r.id(), outbox, r.header)
		}
	}
}

// TestSeveralOutboxesInShards runs several outboxes on two relays, with two slots and then three.
func TestSeveralOutboxesInShards(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setup(t, threeOutboxes)
	b.createThreeOutboxes(t)
	b.replaceConfig(t, "publication:", "shards: 2, publication:")
	if code, out, errs := b.run(t, "init"); code != 0 {
		t.Fatalf("%s%s", out, errs)
	}
	b.start(t)
	b.start(t)
	m := newMixedHistory(t)
	for range 100 {
		m.write(t, b)
	}
	m.awaitAll(t, b)
	if code, out, errs := b.run(t, "reshard", "3"); code != 0 {
		t.Fatalf("%s%s", out, errs)
	}
	for range 100 {
		m.write(t, b)
	}
	m.awaitAll(t, b)
}

// TestSeveralOutboxesAfterLostSlot expects the events that a lost slot had to be sent once from every table.
func TestSeveralOutboxesAfterLostSlot(t *testing.T) {
	t.Parallel()
	b := setup(t, threeOutboxes)
	b.createThreeOutboxes(t)
	b.mustRun(t, "init")
	insert := func(numbers ...int) {
		for _, n := range numbers {
			b.Exec(t, `INSERT INTO orders.outbox_events (id, aggregate_type, aggregate_id, event_type, payload)
				VALUES (gen_random_uuid(), 'order', gen_random_uuid(), 'e', to_jsonb($1::int))`, n)
			b.Exec(t, `INSERT INTO billing.events (account, kind, body) VALUES (gen_random_uuid(), 'e', $1)`, fmt.Sprint(n))
		}
	}
	relay := b.start(t)
	insert(1, 2, 3)
	b.receiver.await(6)
	b.awaitConfirmed(t)
	relay.stop(t)
	insert(4, 5)
	b.dropSlot(t)
	insert(6)
	b.start(t)
	b.receiver.await(12)
	insert(7)
	b.receiver.await(14)
	b.awaitConfirmed(t)
	seen := make(map[string]int)
	for _, r := range b.receiver.requests() {
		seen[r.header.Get("Cdc-Relay-Outbox")+" "+r.body]++
	}
	for n := 1; n <= 7; n++ {
		for _, outbox := range []string{"orders", "billing"} {
			if times := seen[fmt.Sprintf("%s %d", outbox, n)]; times != 1 {
				t.Errorf("event %d of %s arrived %d times", n, outbox, times)
			}
		}
	}
}

// TestOutboxAddedToConfigLater adds an outbox to the config after the first start. Its recent rows are sent, and
// old ones need --backlog.
func TestOutboxAddedToConfigLater(t *testing.T) {
	t.Parallel()
	b := setup(t, "outboxes: [ { name: orders, table: orders.outbox_events } ]\n")
	b.createThreeOutboxes(t)
	b.mustRun(t, "init")
	relay := b.start(t)
	b.Exec(t, `INSERT INTO orders.outbox_events (id, payload) VALUES (gen_random_uuid(), '"first"')`)
	b.receiver.await(1)
	relay.stop(t)
	b.Exec(t, `INSERT INTO billing.events (kind, body, created_at)
		VALUES ('e', 'old', now() - interval '1 year'), ('e', 'young', now())`)
	b.replaceConfig(t, "outboxes: [ ", `outboxes: [ { name: billing, table: billing.events, `+
		`columns: { aggregate_id: account, aggregate_type: "", event_type: kind, payload: body, processed_at: done } }, `)
	if code, _, errs := b.run(t, "init"); code == 0 || !strings.Contains(errs, "billing.events") ||
		!strings.Contains(errs, "--backlog") {
		t.Errorf("exit code %d: %s", code, errs)
	}
	if code, out, errs := b.run(t, "init", "--backlog", "24h"); code != 0 || !strings.Contains(out, "added with 1 rows") {
		t.Errorf("exit code %d: %s%s", code, out, errs)
	}
	b.start(t)
	b.Exec(t, `INSERT INTO billing.events (kind, body) VALUES ('e', 'fresh')`)
	b.receiver.await(3)
	b.awaitConfirmed(t)
	var bodies []string
	for _, r := range b.receiver.requests() {
		bodies = append(bodies, r.body)
	}
	if got := strings.Join(bodies, " "); got != `"first" young fresh` && got != `"first" fresh young` {
		t.Errorf("%s", got)
	}
}
