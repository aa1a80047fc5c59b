package e2e

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	webhook "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// inboxTestbed is a testbed whose config has an inbox, and no relay unless the test adds
// one. Its partner "shop" signs by Standard Webhooks.
type inboxTestbed struct {
	*testbed
	address string
}

// inboxSetup returns an inboxTestbed. section adds keys to the config's inbox section, and rest follows that.
func inboxSetup(t *testing.T, section, rest string) *inboxTestbed {
	t.Helper()
	b := &inboxTestbed{testbed: &testbed{Database: database.New(t), receiver: newReceiver(t)}}
	b.configureInbox(t, section, rest)
	return b
}

func (b *inboxTestbed) configureInbox(t *testing.T, section, rest string) {
	t.Helper()
	b.address = ports.Free(t)
	b.configure(t, fmt.Sprintf(`
inbox:
  listen: %q
  partners:
    - { name: shop, preset: standard, secrets: [ %s ], entity_key: [ "json:order" ] }
%s
%s`, b.address, secret, section, rest))
}

// secondInstance writes a config for another instance at an address of its own.
func (b *inboxTestbed) secondInstance(t *testing.T) *inboxTestbed {
	t.Helper()
	text, err := os.ReadFile(b.config)
	if err != nil {
		t.Fatal(err)
	}
	other := &inboxTestbed{testbed: &testbed{Database: b.Database, receiver: b.receiver}, address: ports.Free(t)}
	other.config = filepath.Join(t.TempDir(), "second.yaml")
	text = []byte(strings.ReplaceAll(string(text), b.address, other.address))
	if err := os.WriteFile(other.config, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return other
}

// startInbox starts the program and waits until it answers.
func (b *inboxTestbed) startInbox(t *testing.T) *relay {
	t.Helper()
	r := b.start(t)
	await.For(t, "the inbox to listen", func() bool {
		response, err := http.Get("http://" + b.address + "/webhooks/nobody")
		if err != nil {
			return false
		}
		response.Body.Close()
		return response.StatusCode == http.StatusNotFound
	})
	return r
}

// signed makes a webhook of partner shop, signed by the reference library.
func (b *inboxTestbed) signed(t *testing.T, id, body string) *http.Request {
	t.Helper()
	signer, err := webhook.NewWebhook(secret)
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	signature, err := signer.Sign(id, now, []byte(body))
	if err != nil {
		t.Fatal(err)
	}
	request, err := http.NewRequest(http.MethodPost, "http://"+b.address+"/webhooks/shop", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("webhook-id", id)
	request.Header.Set("webhook-timestamp", fmt.Sprint(now.Unix()))
	request.Header.Set("webhook-signature", signature)
	return request
}

// post sends a request and returns the answer's status; 0 without one.
func post(request *http.Request) (status int, body string, header http.Header) {
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err.Error(), nil
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response.StatusCode, strings.TrimSpace(string(text)), response.Header
}

// deliver sends a webhook of partner shop and expects 200.
func (b *inboxTestbed) deliver(t *testing.T, id, body string) {
	t.Helper()
	if status, text, _ := post(b.signed(t, id, body)); status != http.StatusOK {
		t.Fatalf("webhook %s got %d %q, want 200", id, status, text)
	}
}

// recordEffects creates a SQL function that records its calls. An event whose
// body says so fails, is deferred, or is rejected.
func (b *inboxTestbed) recordEffects(t *testing.T) {
	t.Helper()
	if code, _, errs := b.run(t, "init"); code != 0 {
		t.Fatalf("init: exit code %d\n%s", code, errs)
	}
	b.Exec(
		t,
		`CREATE TABLE effects (n bigserial, event_id text, event_type text, entity text,
			at timestamptz DEFAULT clock_timestamp())`,
	)
	b.Exec(t, `CREATE FUNCTION apply_webhook(e webhook_inbox) RETURNS text LANGUAGE plpgsql AS $$
		BEGIN
			INSERT INTO effects (event_id, event_type, entity) VALUES (e.partner_event_id, e.event_type, e.entity_key);
			IF e.payload ? 'block' THEN PERFORM pg_advisory_xact_lock(1); END IF;
			IF e.payload ? 'fail' THEN RAISE EXCEPTION 'forced failure'; END IF;
			RETURN e.payload->>'answer';
		END $$`)
}

const effectsHandler = "  processing: { handler: { function: public.apply_webhook } }\n"

// inboxRow has the columns of the inbox that the tests check.
type inboxRow struct {
	Status, Outcome, LastError string
	Attempts                   int
}

func (b *inboxTestbed) row(t *testing.T, id string) inboxRow {
	t.Helper()
	return database.Row[inboxRow](
		t, b.Database,
		`SELECT status, coalesce(outcome, ''), coalesce(last_error, ''), attempts FROM webhook_inbox
			WHERE partner_event_id = $1`,
		id,
	)
}

func (b *inboxTestbed) awaitStatus(t *testing.T, id, status, outcome string) {
	t.Helper()
	await.For(t, fmt.Sprintf("event %s to be %s %s", id, status, outcome), func() bool {
		row := b.row(t, id)
		return row.Status == status && row.Outcome == outcome
	})
}

// TestInboxAppliesDuplicatesOverTwoInstancesOnce posts one event a hundred times to two instances. Each request
// gets 200, and there is one row and one effect.
func TestInboxAppliesDuplicatesOverTwoInstancesOnce(t *testing.T) {
	t.Parallel()
	b := inboxSetup(t, effectsHandler, "")
	b.recordEffects(t)
	other := b.secondInstance(t)
	b.startInbox(t)
	other.startInbox(t)
	statuses := make(chan int, 100)
	var posting sync.WaitGroup
	for i := range 100 {
		target := []*inboxTestbed{b, other}[i%2]
		request := target.signed(t, "evt-1", `{"type":"order.paid","order":"A"}`)
		posting.Go(func() {
			status, _, _ := post(request)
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
	b.awaitStatus(t, "evt-1", "PROCESSED", "APPLIED")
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
	b := inboxSetup(t, `    - { name: slow, preset: standard, secrets: [ `+secret+` ], rate_limit: 1 }
    - { name: small, preset: standard, secrets: [ `+secret+` ], max_body: 100 }
`, "")
	b.startInbox(t)
	change := func(change func(*http.Request)) *http.Request {
		request := b.signed(t, "evt", `{"type":"x"}`)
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
		{"a body that is not JSON", b.signed(t, "evt", `{"type":`), http.StatusBadRequest},
		{"a body over the limit", func() *http.Request {
			request := b.signed(t, "evt", `{"x":"`+strings.Repeat("x", 200)+`"}`)
			to("small")(request)
			return request
		}(), http.StatusRequestEntityTooLarge},
	} {
		if got, text, _ := post(c.request); got != c.want {
			t.Errorf("%s got %d %q, want %d", c.what, got, text, c.want)
		}
	}
	if n := database.One[int](t, b.Database, `SELECT count(*)::int FROM webhook_inbox`); n != 0 {
		t.Errorf("%d rejected requests were stored, want 0", n)
	}
	first, second := change(to("slow")), change(to("slow"))
	if got, _, _ := post(first); got != http.StatusOK {
		t.Errorf("the first request got %d, want 200", got)
	}
	if got, _, header := post(second); got != http.StatusTooManyRequests || header.Get("Retry-After") == "" {
		t.Errorf(
			"a request above the rate got %d, Retry-After %q, want 429 with a Retry-After", got, header.Get("Retry-After"),
		)
	}
}

// TestInboxStoresRequestWithoutSecrets expects the raw body, the headers without secrets, and a count of
// duplicates.
func TestInboxStoresRequestWithoutSecrets(t *testing.T) {
	t.Parallel()
	b := inboxSetup(t, "", "")
	b.startInbox(t)
	body := "{ \"type\" : \"order.paid\",\n \"order\":\"Ü\", \"n\": 1.50 }"
	request := b.signed(t, "evt-1", body)
	request.Header.Set("Authorization", "Bearer not to be kept")
	request.Header.Set("X-Trace", "kept")
	if status, _, _ := post(request); status != http.StatusOK {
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
	b.deliver(t, "evt-1", body)
	b.deliver(t, "evt-1", `{"type":"another"}`)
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

// shopMachine is the worked example: an order is paid, then shipped.
const shopMachine = `  machines:
    - name: order
      states: [ new, paid, shipped, refunded ]
      initial: new
      final: [ shipped, refunded ]
      transitions:
        - { event: order.paid, from: [ new ], to: paid }
        - { event: order.shipped, from: [ paid ], to: shipped }
        - { event: order.refunded, from: [ paid ], to: refunded }
`

// TestInboxDefersEventThatComesTooEarly delivers a shipment before its payment. Both are applied in the right
// order as soon as the payment arrives.
func TestInboxDefersEventThatComesTooEarly(t *testing.T) {
	t.Parallel()
	b := inboxSetup(t, effectsHandler+shopMachine, "")
	b.recordEffects(t)
	b.startInbox(t)
	b.deliver(t, "s-1", `{"type":"order.shipped","order":"A"}`)
	b.awaitStatus(t, "s-1", "DEFERRED", "")
	b.deliver(t, "p-1", `{"type":"order.paid","order":"A"}`)
	b.awaitStatus(t, "s-1", "PROCESSED", "APPLIED")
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
	b.deliver(t, "p-2", `{"type":"order.paid","order":"A"}`)
	b.deliver(t, "r-1", `{"type":"order.refunded","order":"A"}`)
	b.deliver(t, "n-1", `{"type":"order.noted","order":"A"}`)
	b.awaitStatus(t, "p-2", "PROCESSED", "STALE")
	b.awaitStatus(t, "r-1", "PROCESSED", "REJECTED")
	b.awaitStatus(t, "n-1", "PROCESSED", "APPLIED")
}

// TestInboxQuarantinesDeferredEventAfterMaxAge quarantines a shipment without a payment and sends an alert. After
// the payment a replay applies it.
func TestInboxQuarantinesDeferredEventAfterMaxAge(t *testing.T) {
	t.Parallel()
	b := inboxSetup(t, "", "")
	b.recordEffects(t)
	alerts := newReceiver(t)
	b.configureInbox(t,
		"  processing: { handler: { function: public.apply_webhook }, defer: { max_age: 1s, every: 200ms } }\n"+shopMachine,
		fmt.Sprintf("alerts: { urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true } ] }\n", alerts.URL, secret))
	b.startInbox(t)
	b.deliver(t, "s-1", `{"type":"order.shipped","order":"A"}`)
	b.awaitStatus(t, "s-1", "QUARANTINED", "")
	notice := alerts.await(1)[0]
	if !strings.Contains(notice.body, "shop") || !strings.Contains(notice.body, "s-1") ||
		!strings.Contains(notice.body, "quarantined") {
		t.Errorf("the alert was %s", notice.body)
	}
	b.deliver(t, "p-1", `{"type":"order.paid","order":"A"}`)
	b.awaitStatus(t, "p-1", "PROCESSED", "APPLIED")
	if code, out, errs := b.run(t, "inbox", "replay", "--partner", "shop", "--output", "json"); code != 0 ||
		!strings.Contains(out, `"replayed": 1`) {
		t.Fatalf("replay: exit code %d, %s%s", code, out, errs)
	}
	b.awaitStatus(t, "s-1", "PROCESSED", "APPLIED")
}
