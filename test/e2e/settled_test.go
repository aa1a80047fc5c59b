package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// TestRecreatedSlotSendsOnlyNewRows expects a recreated slot to send no settled event again, not even a discarded
// one whose dead letter is deleted. A new row with the id of a delivered event is sent. One with the id of the
// discarded event is reported.
func TestRecreatedSlotSendsOnlyNewRows(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	b.Exec(t, `CREATE TABLE outbox_events (id bigserial PRIMARY KEY, aggregate_type text, aggregate_id text, event_type
		text, payload jsonb, created_at timestamp DEFAULT now(), processed_at timestamp)`)
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		if strings.Contains(string(r.body), "refused") {
			w.WriteHeader(http.StatusGone)
		}
	})
	const insert = `INSERT INTO outbox_events (aggregate_type, aggregate_id, payload)
		VALUES ('order', $1, jsonb_build_object('is', $1::text))`
	r := b.start(t)
	for _, is := range []string{"refused", "first"} {
		b.Exec(t, insert, is)
	}
	b.receiver.await(2)
	b.awaitConfirmed(t)
	await.For(t, "the dead letter to be discarded", func() bool {
		_, out, _ := b.run(t, "dlq", "discard", "--all", "--reason", "test")
		return strings.Contains(out, "1 discarded")
	})
	r.stop(t)
	b.Exec(t, `DELETE FROM cdc_relay.dead_letters`)
	b.dropSlot(t)

	r = b.start(t)
	b.Exec(t, insert, "second")
	b.receiver.await(3)
	b.awaitConfirmed(t)
	if got := b.receiver.requests(); len(got) != 3 || got[2].id() != "3" {
		t.Fatalf("%d requests, want 3: the new slot sent settled events", len(got))
	}
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`); n != 1 {
		t.Errorf("%d rows are not marked, want the discarded one", n)
	}
	r.stop(t)
	b.dropSlot(t)
	b.Exec(t, `TRUNCATE outbox_events RESTART IDENTITY`)
	b.Exec(t, insert, "third")
	b.Exec(t, insert, "fourth")
	b.start(t)
	b.wantReported(t, "REUSED_ID 1")
	if got := b.receiver.await(4)[3].id(); got != "2" {
		t.Fatalf("sent %s, want 2", got)
	}
	b.mustRun(t, "reported", "--send")
	if got := b.receiver.await(5)[4].id(); got != "1" {
		t.Errorf("sent %s, want the reported row 1", got)
	}
}
