package delivery

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestTransactionThatParksMoreThanMaxRowsDrains restarts the relay in the middle of such a transaction. Its parked
// events can't be claimed before its end is confirmed, so they must not stop the reading.
func TestTransactionThatParksMoreThanMaxRowsDrains(t *testing.T) {
	t.Parallel()
	const events = 300
	b, other := Setup(t, ""), NewReceiver(t)
	stopped := make(chan struct{})
	other.RespondWith(func(_ http.ResponseWriter, r Request) {
		if r.Body == "100" {
			<-stopped
		}
	})
	b.Configure(t, b.Destination("main", b.Receiver.URL)+
		strings.TrimPrefix(b.Destination("other", other.URL), "\ndestinations:\n")+
		"parking: { max_rows: 50 }\nwindow: { events: 10 }\n")
	b.MustRun(t, "init")
	b.MustRun(t, "destination", "pause", "main")
	relay := b.Start(t)
	relay.AwaitLog(t, `"paused":true`)
	b.InsertNumbers(t, 1, events)
	other.Await(100)
	relay.Kill()
	close(stopped)
	if n := b.Parked(t); n < 50 || n >= events {
		t.Fatalf("%d events are parked, want a part of the transaction that exceeds max_rows", n)
	}

	b.MustRun(t, "destination", "resume", "main")
	b.Start(t)
	WantNumbers(t, b.Receiver.Await(events), 1, events)
	await.For(t, "the other destination to have all", func() bool { return Distinct(other.Accepted()) == events })
}

// TestTenantCannotFillParking commits more than parking.max_rows events of one tenant at once. The relay disables the
// endpoint, and never stops reading for the other tenant.
func TestTenantCannotFillParking(t *testing.T) {
	t.Parallel()
	for name, pause := range map[string]bool{"slow": false, "paused by the customer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := SetupRows(t, fmt.Sprintf(`parking: { max_rows: 200 }
window: { events: 100 }
portal: { listen: %q, secret: %q, max_parked: 20 }
`, ports.Free(t), Secret))
			release := make(chan struct{})
			t.Cleanup(func() { close(release) })
			b.Receiver.RespondWith(func(_ http.ResponseWriter, r Request) {
				if strings.HasSuffix(r.Path, "/acme") {
					<-release
				}
			})
			b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
				SELECT name, name, $1 || '/' || name, ARRAY[$2], '{"allow_private_networks": true, "timeout": "5m"}'
				FROM unnest('{acme,bolt}'::text[]) name`, b.Receiver.URL, Secret)
			if pause {
				b.Exec(t, `INSERT INTO cdc_relay.paused_destinations (name, destination_id, reason)
					SELECT name, id, 'paused in the portal' FROM cdc_relay.destinations WHERE name = 'acme'`)
			}
			commit := func(tenant string, events int) {
				b.Exec(t, `INSERT INTO outbox_events (id, tenant, aggregate_id, payload)
					SELECT gen_random_uuid(), $1, md5($1)::uuid, '{}' FROM generate_series(1, $2::int)`, tenant, events)
			}
			relay := b.Start(t)
			commit("acme", 500)
			await.For(t, "the endpoint to be disabled", func() bool {
				commit("bolt", 1) // so that an event precedes the change in the stream
				return database.One[bool](t, b.Database,
					`SELECT state = 'DISABLED' FROM cdc_relay.destinations WHERE name = 'acme'`)
			})
			await.For(t, "its events to become dead letters", func() bool { return b.Parked(t) == 0 })
			want := database.One[int](t, b.Database, `SELECT count(*) FROM outbox_events WHERE tenant = 'bolt'`)
			await.For(t, "the other tenant's events", func() bool { return Distinct(b.Receiver.Accepted()) == want })
			if strings.Contains(relay.Log.String(), `"reading_stopped":true`) {
				t.Error("the relay has stopped reading")
			}
		})
	}
}
