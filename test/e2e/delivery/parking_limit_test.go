package delivery

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestG6ReloadLetsFullParkingContinue(t *testing.T) {
	t.Parallel()
	b, healthy, alerts := Setup(t, ""), NewReceiver(t), NewReceiver(t)
	second := strings.TrimPrefix(strings.TrimSpace(b.Destination("healthy", healthy.URL)), "destinations:")
	b.Configure(t, b.Destination("main", b.Receiver.URL)+second+"\nparking: { max_rows: 20 }\n"+AlertsTo(alerts))
	b.MustRun(t, "init")
	b.MustRun(t, "destination", "pause", "main")
	relay := b.Start(t)
	b.InsertNumbers(t, 1, 20)
	relay.AwaitLog(t, `"reading_stopped":true`)

	b.ReplaceConfig(t, "max_rows: 20", "max_rows: 30, when_full: continue")
	relay.Cmd.Process.Signal(syscall.SIGHUP)
	relay.AwaitLog(t, `"max_rows":30,"reading_stopped":false`)
	b.InsertNumbers(t, 21, 90)
	await.For(t, "an alert beyond the limit", func() bool {
		return slices.ContainsFunc(alerts.Requests(), func(r Request) bool { return strings.Contains(r.Body, "300 %") })
	})
	b.InsertNumbers(t, 91, 100)
	healthy.Await(100)
	b.MustRun(t, "destination", "resume", "main")
	b.Receiver.Await(100)
	WantNumbers(t, b.Receiver.Requests(), 1, 100)
}

// TestG6FailingEndpointsTogetherStopNobody fills parking with the events of three tenants, each below max_parked.
func TestG6FailingEndpointsTogetherStopNobody(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, c := range map[string]struct{ old, new, disabled string }{
		"the longest failing is disabled": {"max_parked: 80", "max_parked: 90", "second"},
		"no max_parked":                   {"max_parked: 80", "max_parked: 0", ""},
		"no disable_after":                {"enabled: true", "enabled: true, disable_after: 0s", ""},
		"no recovery":                     {"tenant: tenant", `tenant: tenant, created_at: ""`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := SetupRows(t, fmt.Sprintf(`parking: { max_rows: 100 }
retry: { inline: { attempts: 1 } }
portal: { listen: %q, secret: %q, max_parked: 80 }
`, ports.Free(t), Secret))
			b.ReplaceConfig(t, c.old, c.new)
			b.Receiver.RespondWith(func(w http.ResponseWriter, r Request) {
				if !strings.HasSuffix(r.Path, "/healthy") {
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			})
			b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
				SELECT name, name, $1 || '/' || name, ARRAY[$2], '{"allow_private_networks": true}'
				FROM unnest('{first,second,third,healthy}'::text[]) name`, b.Receiver.URL, Secret)
			commit := func(tenant string, events int) {
				b.Exec(t, `INSERT INTO outbox_events (id, tenant, aggregate_id, payload)
					SELECT gen_random_uuid(), $1, md5($1)::uuid, '{}' FROM generate_series(1, $2::int)`, tenant, events)
			}
			relay := b.Start(t)
			commit("second", 30)
			await.For(t, "the first failure", func() bool {
				return database.One[bool](t, b.Database, `SELECT EXISTS (SELECT FROM cdc_relay.destination_failures)`)
			})
			commit("first", 40)
			commit("third", 40)
			if c.disabled == "" {
				relay.AwaitLog(t, `"reading_stopped":true`)
			} else {
				await.For(t, "dead letters", func() bool {
					return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD'`) == 30
				})
				commit("healthy", 5)
				await.For(t, "the healthy endpoint's events", func() bool { return Distinct(b.Receiver.Accepted()) == 5 })
				if strings.Contains(relay.Log.String(), `"reading_stopped":true`) {
					t.Error("the relay has stopped reading")
				}
			}
			disabled := database.One[string](t, b.Database,
				`SELECT coalesce(string_agg(name, ' '), '') FROM cdc_relay.destinations WHERE state = 'DISABLED'`)
			if disabled != c.disabled {
				t.Errorf("the relay has disabled %q, want %q", disabled, c.disabled)
			}
		})
	}
}
