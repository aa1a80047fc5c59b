package delivery

import (
	"fmt"
	"net/http"
	"sync"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestG7HangingReceiverHoldsNoWAL expects the slot to be confirmed past an event whose attempt hangs. The event is
// delivered once, before later ones of its aggregate.
func TestG7HangingReceiverHoldsNoWAL(t *testing.T) {
	t.Parallel()
	b := Setup(t, "retry: { inline: { attempts: 1 }, schedule: [ 100ms ] }\n")
	release := make(chan struct{})
	var refused sync.Once
	b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
		switch r.Body {
		case "1":
			<-release
		case "3":
			refused.Do(func() { w.WriteHeader(http.StatusServiceUnavailable) })
		}
	})
	b.MustRun(t, "init")
	relay := b.Start(t)
	event := func(n int, aggregate string) {
		b.Exec(
			t,
			fmt.Sprintf(
				`INSERT INTO outbox_events (id, aggregate_type, aggregate_id, payload)
					VALUES (gen_random_uuid(), 'a', md5('%s')::uuid, '%d')`,
				aggregate, n,
			),
		)
	}
	event(1, "hangs")
	event(2, "hangs")
	b.Receiver.Await(1)
	b.AwaitConfirmed(t) // while the first attempt is in flight
	event(4, "hangs")
	b.AwaitConfirmed(t)
	event(3, "other") // is parked later than the others, so these were due before its second attempt
	await.For(t, "an event that was parked later", func() bool { return len(b.Receiver.Accepted()) > 0 })
	if n := len(b.Receiver.Requests()); n != 3 {
		t.Errorf("%d requests while the first hangs, want its own and two of another aggregate", n)
	}
	close(release)
	await.For(t, "all rows to be marked", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE processed_at IS NULL`) == 0
	})
	got := ""
	for _, r := range b.Receiver.Accepted() {
		got += r.Body
	}
	if got != "3124" {
		t.Errorf("events arrived as %s, want 3124", got)
	}
	event(5, "hangs") // the lane is free again
	await.For(t, "the next event", func() bool { return len(b.Receiver.Accepted()) == 5 })
	relay.Stop(t)
}
