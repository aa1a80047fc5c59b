package stream

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// One destination has parked an event, and the other doesn't answer. Then the slot is lost, so the backlog has the
// event for the second destination, while the first gets its dead letter. A new slot would not list a marked row.
func TestG1DeadLetterMarksNoRowThatTheBacklogOwes(t *testing.T) {
	t.Parallel()
	b, silent := Setup(t, ""), NewReceiver(t)
	b.Configure(t, fmt.Sprintf(`parking: { enabled: false }
destinations:
  - { name: paused, url: %q, secrets: [ %s ], allow_private_networks: true }
  - { name: silent, url: %q, secrets: [ %[2]s ], allow_private_networks: true }
`, b.Receiver.URL, Secret, silent.URL))
	silent.RespondWith(func(http.ResponseWriter, Request) { <-t.Context().Done() })
	awaitCount := func(rows string, want int) {
		t.Helper()
		await.For(t, fmt.Sprint(want, " of ", rows), func() bool {
			return database.One[int](t, b.Database, `SELECT count(*) FROM `+rows) == want
		})
	}
	b.MustRun(t, "init")
	b.MustRun(t, "destination", "pause", "paused")
	relay := b.Start(t)
	b.InsertNumbers(t, 1, 1)
	awaitCount("cdc_relay.dead_letters", 1)
	relay.Kill()
	b.DropSlot(t)

	relay = b.Start(t)
	relay.AwaitLog(t, "read the whole backlog")
	b.MustRun(t, "destination", "resume", "paused")
	awaitCount("cdc_relay.deliveries", 1)
	if database.One[bool](t, b.Database, `SELECT processed_at IS NOT NULL FROM outbox_events`) {
		t.Fatal("the row is marked, although one destination lacks its event")
	}
	relay.Kill()
	b.DropSlot(t)

	silent.RespondWith(func(http.ResponseWriter, Request) {})
	b.Start(t)
	awaitCount("outbox_events WHERE processed_at IS NOT NULL", 1)
	if first, second := len(b.Receiver.Accepted()), len(silent.Accepted()); first != 1 || second != 1 {
		t.Errorf("the destinations have accepted %d and %d requests, want one each", first, second)
	}
}
