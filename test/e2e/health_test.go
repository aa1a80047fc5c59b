package e2e

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

func alertsTo(r *receiver) string {
	return fmt.Sprintf("alerts: { urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true } ] }\n", r.URL, secret)
}

// A single event doesn't open the circuit.
func TestStatusDoctorAndAlertAgreeOnADestinationThatHangs(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b, alerts := setup(t, ""), newReceiver(t)
	b.configure(t, b.destination("main", b.receiver.URL)+"    timeout: 1s\n"+alertsTo(alerts)+
		"retry: { inline: { attempts: 1 }, schedule: [ 14s, 15s, 1s, 1s ] }\n")
	repaired := make(chan struct{})
	b.receiver.respondWith(func(http.ResponseWriter, request) {
		select {
		case <-repaired:
		case <-t.Context().Done():
		}
	})
	b.mustRun(t, "init")
	b.start(t)
	b.insertNumbers(t, 1, 1)
	if alert := alerts.await(1)[0].body; !strings.Contains(alert, `"outages":1`) {
		t.Fatalf("the first alert is %s, want one about the outage", alert)
	}
	await.For(t, "status to say so", func() bool { return strings.Contains(b.mustRun(t, "status"), "main has been down") })
	if code, stdout, _ := b.run(t, "doctor"); code == 0 || !strings.Contains(stdout, "it is down") {
		t.Errorf("doctor exits with %d:\n%s", code, stdout)
	}
	await.For(t, "more attempts than the schedule has", func() bool {
		return database.One[int](t, b.Database, `SELECT attempt_count FROM cdc_relay.dead_letters`) > 5
	})
	close(repaired)
	await.For(t, "the event to be delivered", func() bool {
		return database.One[bool](t, b.Database, `SELECT state = 'DELIVERED' FROM cdc_relay.dead_letters`)
	})
}

// addCustomers gives each tenant an endpoint with its name.
func (b *testbed) addCustomers(t *testing.T, url string, tenants ...string) {
	t.Helper()
	b.Exec(t, `INSERT INTO cdc_relay.destinations (name, tenant, url, secrets, settings)
		SELECT name, name, $1 || '/' || name, ARRAY[$2], '{"allow_private_networks": true}'
		FROM unnest($3::text[]) name`, url, secret, tenants)
}

func (b *testbed) commitFor(t *testing.T, tenant string, events int) {
	t.Helper()
	b.Exec(t, `INSERT INTO outbox_events (id, tenant, aggregate_id, payload)
		SELECT gen_random_uuid(), $1, gen_random_uuid(), '{}' FROM generate_series(1, $2::int)`, tenant, events)
}

// blamed counts the endpoints that are disabled or count as failing, and the dead letters.
func (b *testbed) blamed(t *testing.T) int {
	t.Helper()
	return database.One[int](t, b.Database, `SELECT (SELECT count(*) FROM cdc_relay.destination_failures)
		+ (SELECT count(*) FROM cdc_relay.destinations WHERE state <> 'ACTIVE')
		+ (SELECT count(*) FROM cdc_relay.dead_letters WHERE state = 'DEAD')`)
}

func TestOutageOfTheProxyBlamesNoCustomer(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b, alerts, proxy := setupRows(t, ""), newReceiver(t), ports.Free(t)
	b.configure(t, alertsTo(alerts)+fmt.Sprintf(`
outbox: { columns: { tenant: tenant } }
destinations_table: { enabled: true, disable_after: 1s, retry: { schedule: [ 100ms ] } }
retry: { inline: { attempts: 1 } }
portal: { listen: %q, secret: %q, max_parked: 5 }
`, ports.Free(t), secret))
	b.environment = []string{"HTTP_PROXY=http://" + proxy, "NO_PROXY=", "no_proxy="}
	b.addCustomers(t, "http://customer.example", "acme", "bolt")
	relay := b.start(t)
	b.commitFor(t, "acme", 30)
	b.commitFor(t, "bolt", 1)
	if alert := alerts.await(1)[0].body; !strings.Contains(alert, "proxy") || !strings.Contains(alert, `"outages":1`) {
		t.Fatalf("the first alert is %s, want one outage of the proxy", alert)
	}
	const want = "The relay can't reach its proxy, so 2 destinations get no events"
	if status := b.mustRun(t, "status"); !strings.HasPrefix(status, want) {
		t.Errorf("status says\n%s\nwant %q", status, want)
	}

	listener, err := net.Listen("tcp", proxy)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: b.receiver}
	defer server.Close()
	go server.Serve(listener)
	b.receiver.await(31)
	await.For(t, "status to say that all is right", func() bool {
		return strings.HasPrefix(b.mustRun(t, "status"), "Everything is all right")
	})
	if n := b.blamed(t); n > 0 || strings.Contains(relay.log.String(), "keeps failing") {
		t.Errorf("%d endpoints and events are blamed, or a customer was warned", n)
	}
}

func TestSlowEndpointThatSucceedsIsNotDisabled(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setupRows(t, fmt.Sprintf("portal: { listen: %q, secret: %q, max_parked: 20 }\n", ports.Free(t), secret))
	b.receiver.respondWith(func(_ http.ResponseWriter, r request) {
		if strings.HasSuffix(r.path, "/acme") {
			<-time.After(2500 * time.Millisecond)
		}
	})
	b.addCustomers(t, b.receiver.URL, "acme", "bolt")
	b.start(t)
	const events = 100
	b.commitFor(t, "acme", events)
	b.commitFor(t, "bolt", 1)
	await.For(t, "more than max_parked to be parked", func() bool { return b.parked(t) > 20 })
	await.For(t, "all events to be settled", func() bool { return b.parked(t) == 0 })
	if n, arrived := b.blamed(t), distinct(b.receiver.accepted()); n > 0 || arrived != events+1 {
		t.Errorf("%d events have arrived, and %d endpoints and events are blamed", arrived, n)
	}
}
