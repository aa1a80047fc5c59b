package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// One destination has parked an event, and the other doesn't answer. Then the slot is lost, so the backlog has the
// event for the second destination, while the first gets its dead letter. A new slot would not list a marked row.
func TestG1DeadLetterMarksNoRowThatTheBacklogOwes(t *testing.T) {
	t.Parallel()
	b, silent := setup(t, ""), newReceiver(t)
	b.configure(t, fmt.Sprintf(`parking: { enabled: false }
destinations:
  - { name: paused, url: %q, secrets: [ %s ], allow_private_networks: true }
  - { name: silent, url: %q, secrets: [ %[2]s ], allow_private_networks: true }
`, b.receiver.URL, secret, silent.URL))
	silent.respondWith(func(http.ResponseWriter, request) { <-t.Context().Done() })
	awaitCount := func(rows string, want int) {
		t.Helper()
		await.For(t, fmt.Sprint(want, " of ", rows), func() bool {
			return database.One[int](t, b.Database, `SELECT count(*) FROM `+rows) == want
		})
	}
	b.mustRun(t, "init")
	b.mustRun(t, "destination", "pause", "paused")
	relay := b.start(t)
	b.insertNumbers(t, 1, 1)
	awaitCount("cdc_relay.dead_letters", 1)
	relay.kill()
	b.dropSlot(t)

	relay = b.start(t)
	relay.awaitLog(t, "read the whole backlog")
	b.mustRun(t, "destination", "resume", "paused")
	awaitCount("cdc_relay.deliveries", 1)
	if database.One[bool](t, b.Database, `SELECT processed_at IS NOT NULL FROM outbox_events`) {
		t.Fatal("the row is marked, although one destination lacks its event")
	}
	relay.kill()
	b.dropSlot(t)

	silent.respondWith(func(http.ResponseWriter, request) {})
	b.start(t)
	awaitCount("outbox_events WHERE processed_at IS NOT NULL", 1)
	if first, second := len(b.receiver.accepted()), len(silent.accepted()); first != 1 || second != 1 {
		t.Errorf("the destinations have accepted %d and %d requests, want one each", first, second)
	}
}
