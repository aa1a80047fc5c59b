package stream

import (
	"net/http"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestG1G2G4NothingLostInventedOrReordered delivers 10,000 committed events: each arrives once, in order and
// signed, and no rolled back one does.
func TestG1G2G4NothingLostInventedOrReordered(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	if code, _, stderr := b.Run(t, "init"); code != 0 {
		t.Fatalf("init: %s", stderr)
	}
	relay := b.Start(t)
	committed := Write(t, b, 10_000, 1000)
	b.Receiver.Await(len(committed))
	b.AwaitConfirmed(t)
	relay.Stop(t)

	if duplicates := VerifyHistory(t, committed, b.Receiver.Requests()); duplicates > 0 {
		t.Errorf("%d events arrived twice", duplicates)
	}
	if bad := b.Receiver.BadSignatures(); len(bad) > 0 {
		t.Errorf("%d signatures don't verify, the first: %s", len(bad), bad[0])
	}
	left := database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`)
	if left > 0 {
		t.Errorf("%d rows have no processed_at", left)
	}
	logged := database.One[int](t, b.Database, `SELECT count(DISTINCT outbox_id) FROM cdc_relay.deliveries`)
	if logged != len(committed) {
		t.Errorf("the delivery log has %d events, want %d", logged, len(committed))
	}
}

// TestG3SettleBeforeConfirm delays one event's receiver. The slot's confirmed position must stay before that
// event's commit until its delivery is in the delivery log.
func TestG3SettleBeforeConfirm(t *testing.T) {
	t.Parallel()
	b := Setup(t, "parking: { enabled: false }\n") // else the relay parks an event whose attempt takes long
	release := make(chan struct{})
	b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		if r.Header.Get("Cdc-Relay-Event-Type") == "slow" {
			<-release
		}
	})
	b.MustRun(t, "init")
	b.FrequentUpdates(t)
	b.Start(t)
	insert := func(kind string) {
		b.Exec(t, `INSERT INTO outbox_events (id, event_type, payload) VALUES (gen_random_uuid(), $1, '{}')`, kind)
	}
	insert("slow")
	after := database.One[string](t, b.Database, `SELECT pg_current_wal_flush_lsn()::text`)
	for range 20 {
		insert("fast")
	}
	b.Receiver.Await(21)
	await.For(t, "the fast events to be settled", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.deliveries`) == 20
	})
	b.AwaitUpdate(t, 500*time.Millisecond)
	if database.One[bool](t, b.Database, `SELECT confirmed_flush_lsn >= $2::pg_lsn FROM pg_replication_slots
		WHERE slot_name = $1`, b.Name, after) {
		t.Error("the confirmed position passed an event that is not settled")
	}
	close(release)
	b.AwaitConfirmed(t)
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.deliveries`); n != 21 {
		t.Errorf("confirmed with %d of 21 events settled", n)
	}
}
