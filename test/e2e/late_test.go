package e2e

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// lastingAlertsTo returns the config of a target that also gets repeats and ends.
func lastingAlertsTo(r *receiver, lateAfter string) string {
	return fmt.Sprintf(`
installation: prod
alerts: { late_after: %s, urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true, updates: true } ] }
`, lateAfter, r.URL, secret)
}

// changes returns the openings and ends among the alerts, as in "opened outages/main".
func (r *receiver) changes() (all []string) {
	for _, a := range r.requests() {
		if phase := gjson.Get(a.body, "data.phase").Str; phase != "repeated" {
			all = append(all, phase+" "+strings.TrimPrefix(gjson.Get(a.body, "data.key").Str, "cdc-relay/prod/"))
		}
	}
	return all
}

func (r *receiver) awaitChanges(t *testing.T, want ...string) {
	t.Helper()
	await.Poll(2*time.Minute, func() bool { return len(r.changes()) >= len(want) })
	if got := r.changes(); !slices.Equal(got, want) {
		t.Fatalf("the alerts are %q, want %q", got, want)
	}
}

func (r *receiver) awaitRepeat(t *testing.T) {
	t.Helper()
	r.await(len(r.requests()) + 1)
}

func TestG15SlowDestinationIsLate(t *testing.T) {
	t.Parallel()
	for limit, cause := range map[string]string{
		"rate_limit: 0.5": "rate_limit allows 0.5 events/s", "concurrency: 1": "concurrency 1 allows",
	} {
		t.Run(limit, func(t *testing.T) {
			t.Parallel()
			b, alerts, address := setup(t, ""), newReceiver(t), ports.Free(t)
			b.asRole(t, b.destination("main", b.receiver.URL)+"    "+limit+lastingAlertsTo(alerts, "2s")+
				fmt.Sprintf("admin: { listen: %q }\n", address))
			b.receiver.respondAfter(500 * time.Millisecond)
			relay := b.start(t)
			b.commitRange(t, 1, 300, 300)
			alerts.awaitChanges(t, "opened late-destinations/main")
			b.awaitStatus(t, "main is ", " behind", cause)
			b.wantExit(t, "status --check", 0)
			if _, metrics := getBody("http://" + address + "/metrics"); !strings.Contains(metrics, `late_seconds{name="main"`) {
				t.Error("no metric says that the destination is late")
			}
			relay.stop(t)
			b.replaceConfig(t, limit, "")
			b.receiver.respondAfter(0)
			b.start(t)
			alerts.awaitChanges(t, "opened late-destinations/main", "resolved late-destinations/main")
			b.awaitStatus(t, "Everything is all right")
		})
	}
}

// behindSlowLink returns the URL of a database behind a proxy. While slow is set, it passes on 8 kB a second.
func behindSlowLink(t *testing.T, database string, slow *atomic.Bool) string {
	t.Helper()
	u, _ := url.Parse(database)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	forward := func(client net.Conn, address string) {
		defer client.Close()
		server, err := net.Dial("tcp", address)
		if err != nil {
			return
		}
		go func() { _, _ = io.Copy(server, client); server.Close() }()
		for err == nil {
			if _, err = io.CopyN(client, server, 8<<10); slow.Load() {
				<-time.After(time.Second)
			}
		}
	}
	go func(address string) {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go forward(client, address)
		}
	}(u.Host)
	u.Host = listener.Addr().String()
	return u.String()
}

// TestG15UnreadWALIsLate delays the stream by another tool's message, so that no event is in flight.
func TestG15UnreadWALIsLate(t *testing.T) {
	long.Test(t)
	t.Parallel()
	var slow atomic.Bool
	alerts := newReceiver(t)
	b := setup(t, lastingAlertsTo(alerts, "2s"))
	b.environment = []string{"CDC_RELAY_DATABASE_REPLICATION_URL=" + behindSlowLink(t, b.URL, &slow)}
	relay := b.startAndDeliver(t, 1)
	slow.Store(true)
	b.Exec(t, `SELECT pg_logical_emit_message(false, 'other', repeat('x', 2000000))`)
	b.insertNumbers(t, 2, 2)
	key := "late-slots/" + b.Name
	alerts.awaitChanges(t, "opened "+key)
	b.awaitStatus(t, "The relay is ", " behind in slot")

	relay.kill()
	b.Exec(t, `DELETE FROM cdc_relay.instances`)
	b.start(t)
	var behind int64
	await.For(t, "the new process to report a delay", func() bool {
		behind = gjson.Get(b.mustRun(t, "status", "--output=json"), "destinations.0.condition.behind_seconds").Int()
		return behind > 0
	})
	if behind < 7 {
		t.Errorf("after a restart the destination is only %d s behind", behind)
	}
	slow.Store(false)
	alerts.awaitChanges(t, "opened "+key, "resolved "+key)
}

// TestG15IntendedWaitsAreNotLate lets each kind of wait last longer than an alert would need, beside other writes and a
// rolling deploy.
func TestG15IntendedWaitsAreNotLate(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const lateAfter = 5 * time.Second
	b, alerts := setup(t, ""), newReceiver(t)
	config := "destinations:\n"
	for name, more := range map[string]string{
		"main": "rate_limit: 5", "replayed": "rate_limit: 100", "delayed": "timeout: 5s",
		"refusing": "retry: { inline: { attempts: 1 }, schedule: [ 1h ] }",
	} {
		config += fmt.Sprintf("  - { name: %[1]s, url: %[2]s/%[1]s, secrets: [ %[3]s ], allow_private_networks: true, "+
			"match: { event_types: [ %[1]s ] }, %[4]s }\n", name, b.receiver.URL, secret, more)
	}
	b.configure(t, config+tableAndMessages+lastingAlertsTo(alerts, lateAfter.String()))
	b.receiver.respondWith(func(w http.ResponseWriter, r request) {
		if strings.HasSuffix(r.path, "/refusing") {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	b.mustRun(t, "init")
	b.mustRun(t, "destination", "pause", "main")
	old := b.start(t)
	old.awaitLog(t, streamingLine)
	for eventType, n := range map[string]int{"main": 12, "replayed": 60, "refusing": 1} {
		b.Exec(t, `INSERT INTO outbox_events (id, event_type, payload)
			SELECT gen_random_uuid(), $1, '1' FROM generate_series(1, $2::int)`, eventType, n)
	}
	b.Exec(t, `SELECT cdc_relay.emit('delayed', '1', deliver_at => now() + interval '27 seconds'); CREATE TABLE other ()`)
	b.receiver.await(61)
	b.replaceConfig(t, "rate_limit: 100", "rate_limit: 2")
	b.start(t).awaitLog(t, "standing by")
	old.stop(t)
	b.mustRun(t, "replay", "--since=1h", "--destination=replayed", "--detach")
	wantNothingLateUntil := func(requests int) {
		await.Within(t, 2*time.Minute, fmt.Sprint(requests, " requests"), func() bool {
			b.Exec(t, `INSERT INTO other SELECT FROM generate_series(1, 100)`)
			behind := database.One[int](t, b.Database, `SELECT coalesce(max(n::int), 0)
				FROM cdc_relay.instances, jsonb_path_query(live, '$.**.behind_seconds') n`)
			if behind > 2*int(lateAfter.Seconds()) {
				t.Fatalf("something is %d s behind:\n%s", behind, b.mustRun(t, "status"))
			}
			return len(b.receiver.requests()) >= requests
		})
	}
	wantNothingLateUntil(122)
	b.mustRun(t, "destination", "resume", "main")
	wantNothingLateUntil(134)
	alerts.awaitChanges(t)
}

func TestG15TenantsEndpointIsLateWithoutAnAlert(t *testing.T) {
	long.Test(t)
	t.Parallel()
	alerts := newReceiver(t)
	b := setupRows(t, lastingAlertsTo(alerts, "1h"))
	b.Exec(t, b.register("customer")+`;`+b.register("own")+`; UPDATE cdc_relay.destinations
		SET tenant = nullif(name, 'own'), settings = settings || jsonb_build_object('rate_limit', 1,
			'late_after', CASE name WHEN 'own' THEN '2s' ELSE '1s' END)`)
	b.start(t)
	b.Exec(t, `INSERT INTO outbox_events (tenant, payload) SELECT 'customer', '1' FROM generate_series(1, 200)`)
	alerts.awaitChanges(t, "opened late-destinations/own")
	b.awaitStatus(t, "customer is ", "own is ")
}

func TestG15AlertsGoOutWhilePostgresIsDown(t *testing.T) {
	long.Test(t)
	t.Parallel()
	alerts := newReceiver(t)
	b, server := ownServer(t, nil, lastingAlertsTo(alerts, "1m"))
	b.environment = []string{tempo.Variable + "=15"}
	b.startAndDeliver(t, 1)
	if err := server.Halt(t.Context(), "fast"); err != nil {
		t.Fatal(err)
	}
	key := "stalls/" + b.Name
	alerts.awaitChanges(t, "opened "+key)
	alerts.awaitRepeat(t)
	if err := server.StartAgain(t.Context()); err != nil {
		t.Fatal(err)
	}
	await.For(t, "the end of the alert", func() bool { return slices.Contains(alerts.changes(), "resolved "+key) })
}

func TestAlertTargetsAreChecked(t *testing.T) {
	t.Parallel()
	chat, missing := newReceiver(t), newReceiver(t)
	chat.respondWith(func(w http.ResponseWriter, r request) {
		if gjson.Get(r.body, "text").Str == "" {
			w.WriteHeader(http.StatusBadRequest)
		}
	})
	missing.respondWith(func(w http.ResponseWriter, _ request) { w.WriteHeader(http.StatusNotFound) })
	target := func(r *receiver) string {
		return fmt.Sprintf("    - { url: %q, secrets: [ %s ], allow_private_networks: true }\n", r.URL, secret)
	}
	b := setup(t, "alerts:\n  urls:\n"+target(chat))
	b.wantExit(t, "alert test", 0, "accepted")
	b.addConfig(t, target(missing)+"    - "+chat.URL+"\n")
	b.wantExit(t, "alert test", 1, "accepted", "404", "allow_private_networks")
	b.mustRun(t, "init")
	b.wantExit(t, "doctor", 0, "alerts.urls[2]", "allow_private_networks")
	b.start(t)
	b.awaitStatus(t, "Alerts don't reach alerts.urls[2]")
	b.receiver.respondWith(func(w http.ResponseWriter, _ request) { w.WriteHeader(http.StatusGone) })
	b.insertNumbers(t, 1, 1)
	b.awaitStatus(t, "Alerts don't reach alerts.urls[1]")
}

func TestPagesShowHowFarBehind(t *testing.T) {
	long.Test(t)
	t.Parallel()
	admin, partner := ports.Free(t), &inboxTestbed{address: ports.Free(t)}
	u := openPortal(t, func(b *testbed) {
		b.addConfig(t, fmt.Sprintf(`
admin: { listen: %q }
inbox: { listen: %q, partners: [ { name: shop, preset: standard, secrets: [ %s ], late_after: 1m } ] }
`, admin, partner.address, secret))
		b.Exec(t, b.register("crm")+`; UPDATE cdc_relay.destinations
			SET tenant = 'acme', settings = settings || '{"rate_limit": 0.5}'`)
	})
	page := openBrowser(t, "http://"+admin)
	look := func(path, picture string, parts ...string) {
		for _, part := range parts {
			await.For(t, fmt.Sprintf("%s to say %q", path, part), func() bool {
				page.open(path)
				return strings.Contains(page.text(), part)
			})
		}
		page.screenshot(picture)
	}
	look("/", "on-time", "Everything is all right", "From commit to delivery")
	u.env.Exec(t, `INSERT INTO outbox_events (tenant, event_type, payload)
		SELECT 'acme', 'order.paid', '{}' FROM generate_series(1, 300)`)
	partner.deliver(t, "1", `{"type":"x"}`)
	u.env.awaitConfirmed(t)
	u.env.Exec(t, `UPDATE cdc_relay.dead_letters SET committed_at = committed_at - interval '2 hours';
		UPDATE webhook_inbox SET received_at = received_at - interval '1 hour'`)
	look("/", "late", "crm is 2h", "rate_limit allows 0.5 events/s", "The webhooks of shop are 1h")
	look("/destinations", "late-list", "2h")
	look("/destinations/crm", "late-destination", "crm is 2h")
	u.awaitText("2 hours behind", "late-portal")
}
