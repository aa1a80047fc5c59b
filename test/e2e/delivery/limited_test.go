package delivery

import (
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestRateLimitedReceiverGetsEveryEvent limits the receiver to ten requests a second. Its events neither wait for
// the schedule nor become dead letters, and the slot and the other destination don't wait for it.
func TestRateLimitedReceiverGetsEveryEvent(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	neighbour := NewReceiver(t)
	b.Configure(t, fmt.Sprintf(`
destinations:
  - { name: limited, url: %q, secrets: [ %s ], allow_private_networks: true }
  - { name: neighbour, url: %q, secrets: [ %s ], allow_private_networks: true }
retry: { inline: { attempts: 1 }, schedule: [ 1h ] }
`, b.Receiver.URL, Secret, neighbour.URL, Secret))
	var mu sync.Mutex
	var second int64
	var taken int
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) {
		mu.Lock()
		defer mu.Unlock()
		if now := time.Now().Unix(); now != second {
			second, taken = now, 0
		}
		if taken++; taken > 10 {
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusTooManyRequests)
		}
	})
	b.MustRun(t, "init")
	b.Start(t)
	b.Exec(
		t, `INSERT INTO outbox_events (id, payload) SELECT gen_random_uuid(), to_jsonb(n) FROM generate_series(1, 40) n`,
	)
	neighbour.Await(40)
	b.AwaitConfirmed(t)
	await.For(t, "all events to be accepted", func() bool { return Distinct(b.Receiver.Accepted()) == 40 })
	await.For(t, "nothing to be parked or dead", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state <> 'DELIVERED'`) == 0
	})
}
