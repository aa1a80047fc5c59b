package service_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/app/install"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestEventsAreReleasedWhenDestinationStopsBlocking(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, change := range []string{"restart", "reload", "row"} {
		t.Run(change, func(t *testing.T) {
			t.Parallel()
			b := setupBlocking(t, change == "row")
			stop := b.run(t)
			var ids []string
			for range 3 {
				ids = append(ids, database.One[string](t, b.Database, `INSERT INTO outbox_events (id, aggregate_type,
					aggregate_id, event_type, payload) VALUES (gen_random_uuid(), 'a', md5('a')::uuid, 'x', '{}') RETURNING id::text`))
			}
			awaitStates := func(want string) {
				await.For(t, "the events are "+want, func() bool {
					return want == database.One[string](t, b.Database,
						`SELECT coalesce(string_agg(state, ' ' ORDER BY commit_lsn), '') FROM cdc_relay.dead_letters`)
				})
			}
			awaitStates("DEAD SCHEDULED SCHEDULED")
			b.mu.Lock()
			b.status, b.arrived = http.StatusNoContent, nil
			b.mu.Unlock()
			switch change {
			case "restart":
				stop()
				b.cfg = b.load(t, "")
				b.run(t)
			case "reload":
				b.reload(t, "")
			case "row":
				b.Exec(t, `UPDATE cdc_relay.destinations SET settings = settings - 'on_dead'`)
			}
			awaitStates("DEAD DELIVERED DELIVERED")
			b.mu.Lock()
			defer b.mu.Unlock()
			if !slices.Equal(b.arrived, ids[1:]) {
				t.Errorf("received %v, want %v", b.arrived, ids[1:])
			}
		})
	}
}

// setupBlocking installs one destination with on_dead: block, whose receiver rejects every event.
func setupBlocking(t *testing.T, dynamic bool) *fixture {
	t.Helper()
	b := setup(t, "")
	b.status, b.cfg.Destinations[0].OnDead = http.StatusBadRequest, "block"
	b.cfg.Destinations[0].Permanent = []string{"400"}
	if dynamic {
		b.cfg = b.load(t, "destinations: []\ndestinations_table: { enabled: true }\n")
	}
	if _, err := install.Init(t.Context(), b.cfg, "", nil); err != nil {
		t.Fatal(err)
	}
	if dynamic {
		b.Exec(t, `INSERT INTO cdc_relay.destinations (name, url, secrets, settings) VALUES ('hooks', $1, '{whsec_bmV3}',
			'{"allow_private_networks": true, "on_dead": "block", "permanent": ["400"]}')`, b.receiver.URL)
	}
	return b
}
