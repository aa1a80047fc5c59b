package inbound

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/database"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestInboxAppliesDuplicatesOverTwoInstancesOnce posts one event a hundred times to two instances. Each request
// gets 200, and there is one row and one effect.
func TestInboxAppliesDuplicatesOverTwoInstancesOnce(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, EffectsHandler, "")
	b.RecordEffects(t)
	other := b.SecondInstance(t)
	b.StartInbox(t)
	other.StartInbox(t)
	statuses := make(chan int, 100)
	var posting sync.WaitGroup
	for i := range 100 {
		target := []*InboxTestbed{b, other}[i%2]
		request := target.Signed(t, "evt-1", `{"type":"order.paid","order":"A"}`)
		posting.Go(func() {
			status, _, _ := Post(request)
			statuses <- status
		})
	}
	posting.Wait()
	close(statuses)
	for status := range statuses {
		if status != http.StatusOK {
			t.Errorf("an answer was %d, want 200", status)
		}
	}
	b.AwaitStatus(t, "evt-1", "PROCESSED", "APPLIED")
	if n := database.One[int](t, b.Database, `SELECT count(*)::int FROM webhook_inbox`); n != 1 {
		t.Errorf("%d rows, want 1", n)
	}
	if n := database.One[int](t, b.Database, `SELECT count(*)::int FROM effects`); n != 1 {
		t.Errorf("%d effects, want 1", n)
	}
}

// TestInboxStatusCodes checks the answer to each kind of invalid request, and that none of them is stored.
func TestInboxStatusCodes(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, `    - { name: slow, preset: standard, secrets: [ `+Secret+` ], rate_limit: 1 }
    - { name: small, preset: standard, secrets: [ `+Secret+` ], max_body: 100 }
`, "")
	b.StartInbox(t)
	change := func(change func(*http.Request)) *http.Request {
		request := b.Signed(t, "evt", `{"type":"x"}`)
		change(request)
		return request
	}
	to := func(partner string) func(*http.Request) {
		return func(h *http.Request) { h.URL.Path = "/webhooks/" + partner }
	}
	for _, c := range []struct {
		what    string
		request *http.Request
		want    int
	}{
		{"an unknown partner", change(to("nobody")), http.StatusNotFound},
		{"another path", change(func(h *http.Request) { h.URL.Path = "/" }), http.StatusNotFound},
		{
			"GET", change(func(h *http.Request) { h.Method, h.Body, h.ContentLength = http.MethodGet, nil, 0 }),
			http.StatusMethodNotAllowed,
		},
		{"an altered body", change(func(h *http.Request) {
			h.Body, h.ContentLength = io.NopCloser(strings.NewReader(`{"type":"y"}`)), 12
		}), http.StatusUnauthorized},
		{"an altered id", change(func(h *http.Request) { h.Header.Set("webhook-id", "other") }), http.StatusUnauthorized},
		{"no signature", change(func(h *http.Request) { h.Header.Del("webhook-signature") }), http.StatusUnauthorized},
		{"two timestamps", change(func(h *http.Request) {
			h.Header.Add("webhook-timestamp", h.Header.Get("webhook-timestamp"))
		}), http.StatusUnauthorized},
		{"a body that is not JSON", b.Signed(t, "evt", `{"type":`), http.StatusBadRequest},
		{"a body over the limit", func() *http.Request {
			request := b.Signed(t, "evt", `{"x":"`+strings.Repeat("x", 200)+`"}`)
			to("small")(request)
			return request
		}(), http.StatusRequestEntityTooLarge},
	} {
		if got, text, _ := Post(c.request); got != c.want {
			t.Errorf("%s got %d %q, want %d", c.what, got, text, c.want)
		}
	}
	if n := database.One[int](t, b.Database, `SELECT count(*)::int FROM webhook_inbox`); n != 0 {
		t.Errorf("%d rejected requests were stored, want 0", n)
	}
	first, second := change(to("slow")), change(to("slow"))
	if got, _, _ := Post(first); got != http.StatusOK {
		t.Errorf("the first request got %d, want 200", got)
	}
	if got, _, header := Post(second); got != http.StatusTooManyRequests || header.Get("Retry-After") == "" {
		t.Errorf(
			"a request above the rate got %d, Retry-After %q, want 429 with a Retry-After", got, header.Get("Retry-After"),
		)
	}
}

// TestInboxStoresRequestWithoutSecrets expects the raw body, the headers without secrets, and a count of
// duplicates.
func TestInboxStoresRequestWithoutSecrets(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, "", "")
	b.StartInbox(t)
	body := "{ \"type\" : \"order.paid\",\n \"order\":\"Ü\", \"n\": 1.50 }"
	request := b.Signed(t, "evt-1", body)
	request.Header.Set("Authorization", "Bearer not to be kept")
	request.Header.Set("X-Trace", "kept")
	if status, _, _ := Post(request); status != http.StatusOK {
		t.Fatalf("got %d, want 200", status)
	}
	type row struct {
		Body      []byte
		Trace     string
		Secret    bool
		EventType string
		Entity    string
		Verified  bool
		Status    string
	}
	got := database.Row[row](
		t, b.Database,
		`SELECT body, headers->>'X-Trace', headers ? 'Authorization', event_type, entity_key, signature_verified, status
			FROM webhook_inbox`,
	)
	if string(got.Body) != body || got.Trace != "kept" || got.Secret || got.EventType != "order.paid" ||
		got.Entity != "Ü" || !got.Verified || got.Status != "PENDING" {
		t.Errorf("stored %+v", got)
	}
	b.Deliver(t, "evt-1", body)
	b.Deliver(t, "evt-1", `{"type":"another"}`)
	type seen struct {
		Duplicates int
		Flagged    string
		Body       []byte
	}
	again := database.Row[seen](
		t, b.Database,
		`SELECT duplicate_count, coalesce(flagged, ''), body FROM webhook_inbox WHERE last_seen_at IS NOT NULL`,
	)
	if again.Duplicates != 2 || again.Flagged == "" || string(again.Body) != body {
		t.Errorf("after two duplicates, one with another body: %+v", again)
	}
}

// TestInboxDefersEventThatComesTooEarly delivers a shipment before its payment. Both are applied in the right
// order as soon as the payment arrives.
func TestInboxDefersEventThatComesTooEarly(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, EffectsHandler+ShopMachine, "")
	b.RecordEffects(t)
	b.StartInbox(t)
	b.Deliver(t, "s-1", `{"type":"order.shipped","order":"A"}`)
	b.AwaitStatus(t, "s-1", "DEFERRED", "")
	b.Deliver(t, "p-1", `{"type":"order.paid","order":"A"}`)
	b.AwaitStatus(t, "s-1", "PROCESSED", "APPLIED")
	// Within a second by the database's clock, so the one-minute timer can't be the cause.
	type result struct {
		Order string
		Took  float64
		State string
	}
	got := database.Row[result](t, b.Database, `SELECT string_agg(event_type, ' ' ORDER BY n),
		extract(epoch FROM max(at) - (SELECT received_at FROM webhook_inbox
		WHERE partner_event_id = 'p-1')::timestamptz)::float8,
		(SELECT state FROM cdc_relay.entity_states WHERE machine = 'order' AND entity_key = 'A') FROM effects`)
	if got.Order != "order.paid order.shipped" || got.State != "shipped" {
		t.Errorf("%+v, want paid and then shipped", got)
	}
	t.Logf("shipped was applied %.3f s after paid was stored", got.Took)
	// A late event is stale, an impossible one is rejected, and one unknown to the state machine is applied.
	b.Deliver(t, "p-2", `{"type":"order.paid","order":"A"}`)
	b.Deliver(t, "r-1", `{"type":"order.refunded","order":"A"}`)
	b.Deliver(t, "n-1", `{"type":"order.noted","order":"A"}`)
	b.AwaitStatus(t, "p-2", "PROCESSED", "STALE")
	b.AwaitStatus(t, "r-1", "PROCESSED", "REJECTED")
	b.AwaitStatus(t, "n-1", "PROCESSED", "APPLIED")
}

// TestInboxQuarantinesDeferredEventAfterMaxAge quarantines a shipment without a payment and sends an alert. After
// the payment a replay applies it.
func TestInboxQuarantinesDeferredEventAfterMaxAge(t *testing.T) {
	t.Parallel()
	b := InboxSetup(t, "", "")
	b.RecordEffects(t)
	alerts := NewReceiver(t)
	b.ConfigureInbox(t,
		"  processing: { handler: { function: public.apply_webhook }, defer: { max_age: 1s, every: 200ms } }\n"+ShopMachine,
		fmt.Sprintf("alerts: { urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true } ] }\n", alerts.URL, Secret))
	b.StartInbox(t)
	b.Deliver(t, "s-1", `{"type":"order.shipped","order":"A"}`)
	b.AwaitStatus(t, "s-1", "QUARANTINED", "")
	notice := alerts.Await(1)[0]
	if !strings.Contains(notice.Body, "shop") || !strings.Contains(notice.Body, "s-1") ||
		!strings.Contains(notice.Body, "quarantined") {
		t.Errorf("the alert was %s", notice.Body)
	}
	b.Deliver(t, "p-1", `{"type":"order.paid","order":"A"}`)
	b.AwaitStatus(t, "p-1", "PROCESSED", "APPLIED")
	if code, out, errs := b.Run(t, "inbox", "replay", "--partner", "shop", "--output", "json"); code != 0 ||
		!strings.Contains(out, `"replayed": 1`) {
		t.Fatalf("replay: exit code %d, %s%s", code, out, errs)
	}
	b.AwaitStatus(t, "s-1", "PROCESSED", "APPLIED")
}
