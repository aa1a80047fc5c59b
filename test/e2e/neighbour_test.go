package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// TestG6HangingReceiverDelaysNoOther lets one destination hang while another gets many times the window's events.
// The waiting events hold no WAL.
func TestG6HangingReceiverDelaysNoOther(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	hanging := newReceiver(t)
	release := make(chan struct{})
	hanging.respondWith(func(http.ResponseWriter, request) { <-release })
	t.Cleanup(func() { close(release) })
	b.configure(t, fmt.Sprintf(`
destinations:
  - { name: good, url: %q, secrets: [ %s ], allow_private_networks: true }
  - { name: hanging, url: %q, secrets: [ %s ], allow_private_networks: true, timeout: 5s, concurrency: 8 }
window: { events: 400 }
circuit_breaker: { failure_share: 0 }
`, b.receiver.URL, secret, hanging.URL, secret))
	b.mustRun(t, "init")
	b.start(t)
	began := time.Now()
	committed := write(t, b, 4000, 200)
	b.receiver.await(len(committed))
	t.Logf("the good destination had all %d events after %s", len(committed), time.Since(began).Round(10*time.Millisecond))
	verifyHistory(t, committed, b.receiver.requests())
	b.awaitConfirmed(t)
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters
		WHERE destination = 'hanging' AND state = 'SCHEDULED'`); n < len(committed)*9/10 {
		t.Errorf("%d events are parked for the hanging destination", n)
	}
}

// TestParkingMaxRowsPausesReading parks as many events as parking.max_rows allows. The relay reads no more until
// the destination is resumed.
func TestParkingMaxRowsPausesReading(t *testing.T) {
	t.Parallel()
	alerts := newReceiver(t)
	b := setup(t, "parking: { max_rows: 50 }\n"+alertsTo(alerts))
	b.mustRun(t, "init")
	b.mustRun(t, "destination", "pause", "main")
	b.frequentUpdates(t)
	relay := b.start(t)
	await.For(t, "the pause to be noticed", func() bool { return strings.Contains(relay.log.String(), `"paused":true`) })
	b.insertNumbers(t, 1, 15)
	if alert := alerts.await(1)[0].body; !strings.Contains(alert, "of parking.max_rows") {
		t.Errorf("the first alert is %s, want one at a quarter of the limit", alert)
	}
	b.insertNumbers(t, 16, 60)
	await.For(t, "the reading to stop", func() bool {
		return strings.Contains(relay.log.String(), `"reading_stopped":true`)
	})
	b.insertNumbers(t, 61, 100)
	b.awaitUpdate(t, 500*time.Millisecond)
	if n := database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.dead_letters`); n != 60 {
		t.Errorf("%d events are parked, want the first 60 only", n)
	}
	b.mustRun(t, "destination", "resume", "main")
	b.receiver.await(100)
	wantNumbers(t, b.receiver.requests(), 1, 100)
}

// TestProxyFromTheEnvironment sends deliveries through the proxy of HTTP_PROXY, although the proxy has a private
// address.
func TestProxyFromTheEnvironment(t *testing.T) {
	b := setup(t, "")
	target, err := url.Parse(b.receiver.URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Host = target.Host
		r.Out.Header.Set("X-Went-Through", r.In.URL.Host)
	}})
	t.Cleanup(proxy.Close)
	t.Setenv("HTTP_PROXY", proxy.URL)
	b.configure(
		t, strings.Replace(b.destination("main", "http://receiver.example/hooks"), "allow_private_networks: true", "", 1),
	)
	b.mustRun(t, "init")
	b.start(t)
	b.insertNumbers(t, 1, 1)
	if got := b.receiver.await(1)[0].header.Get("X-Went-Through"); got != "receiver.example" {
		t.Errorf("the request came through %q", got)
	}
}
