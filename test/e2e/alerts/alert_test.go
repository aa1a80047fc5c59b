package alerts

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// TestG8DeadLettersRaiseOneAlert expects one signed alert at each URL for many dead letters.
func TestG8DeadLettersRaiseOneAlert(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	alerts := NewReceiver(t)
	b.Configure(t, b.Destination("main", b.Receiver.URL)+fmt.Sprintf(`
alerts:
  urls:
    - { url: %q, secrets: [ %s ], allow_private_networks: true }
    - { url: %q, type: slack, secrets: [ %s ], allow_private_networks: true }
`, alerts.URL, Secret, alerts.URL, Secret)+QuickRetries)
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusGone) })
	b.MustRun(t, "init")
	relay := b.Start(t)
	b.Exec(
		t,
		`INSERT INTO outbox_events (id, event_type, payload) SELECT gen_random_uuid(), 'e', '{}' FROM generate_series(1, 50)`,
	)
	got := alerts.Await(2)
	b.AwaitConfirmed(t)
	relay.Stop(t) // no alert follows
	if n := len(alerts.Requests()); n != 2 {
		t.Errorf("%d alerts within a minute, want one at each URL", n)
	}
	forms := map[string]bool{}
	for _, r := range got {
		var body map[string]any
		if err := json.Unmarshal([]byte(r.Body), &body); err != nil {
			t.Fatal(err)
		}
		_, isGeneric := body["data"]
		forms[fmt.Sprint(isGeneric)] = true
		if !strings.Contains(r.Body, "main") {
			t.Errorf("the alert doesn't name the destination: %s", r.Body)
		}
	}
	if len(forms) != 2 {
		t.Errorf("alert formats: %v", forms)
	}
	if bad := alerts.BadSignatures(); len(bad) > 0 {
		t.Errorf("signatures that don't verify: %v", bad)
	}
}

func TestParkedEventsOfARemovedDestinationRaiseAnAlert(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	alerts := NewReceiver(t)
	b.Configure(t, b.Destination("main", b.Receiver.URL)+fmt.Sprintf(`
destinations_table: { enabled: true }
alerts: { urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true } ] }
`, alerts.URL, Secret))
	b.MustRun(t, "init")
	b.Exec(t, `INSERT INTO cdc_relay.dead_letters (outbox_id, destination, destination_id, state, reason, commit_lsn,
			tx_index, committed_at, payload, payload_kind, event_type, next_attempt_at)
		SELECT gen_random_uuid(), 'acme', 'removed', 'SCHEDULED', '503', '0/1', n, now(), '{}', 'json', 'order.paid',
			now() + interval '1 hour' FROM generate_series(1, 3) n`)
	b.Start(t)
	body := alerts.Await(1)[0].Body
	for _, want := range []string{`"destination":"acme"`, `"dead_letters":3`, "was removed"} {
		if !strings.Contains(body, want) {
			t.Errorf("the alert lacks %s: %s", want, body)
		}
	}
}

func TestDeadLettersOfANewOutboxRaiseAnAlert(t *testing.T) {
	t.Parallel()
	b := Setup(t, "")
	alerts := NewReceiver(t)
	b.Configure(t, b.Destination("main", b.Receiver.URL)+fmt.Sprintf(`    match: { expression: 'payload.n > 1' }
outboxes: [ { name: first, table: public.first }, { name: tenants, table: "public.tenant_*" } ]
alerts: { urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true } ] }
`, alerts.URL, Secret))
	b.MustRun(t, "init")
	b.Exec(t, `CREATE TABLE tenant_1 (LIKE first INCLUDING ALL);
		INSERT INTO tenant_1 (id, aggregate_type, aggregate_id, event_type, payload)
		VALUES (gen_random_uuid(), 'order', gen_random_uuid(), 'order.paid', '{"n": "text"}')`)
	b.Start(t)
	if body := alerts.Await(1)[0].Body; !strings.Contains(body, `"dead_letters":1`) {
		t.Errorf("the alert is not about one dead letter: %s", body)
	}
}
