package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestG8DeadLettersRaiseOneAlert expects one signed alert at each URL for many dead letters.
func TestG8DeadLettersRaiseOneAlert(t *testing.T) {
	t.Parallel()
	b := setup(t, "")
	alerts := newReceiver(t)
	b.configure(t, b.destination("main", b.receiver.URL)+fmt.Sprintf(`
alerts:
  urls:
    - { url: %q, secrets: [ %s ], allow_private_networks: true }
    - { url: %q, type: slack, secrets: [ %s ], allow_private_networks: true }
`, alerts.URL, secret, alerts.URL, secret)+quickRetries)
	b.receiver.respondWith(func(w http.ResponseWriter, _ request) { w.WriteHeader(http.StatusGone) })
	b.run(t, "init")
	relay := b.start(t)
	b.Exec(
		t,
		`INSERT INTO outbox_events (id, event_type, payload) SELECT gen_random_uuid(), 'e', '{}' FROM generate_series(1, 50)`,
	)
	got := alerts.await(2)
	b.awaitConfirmed(t)
	relay.stop(t) // no alert follows
	if n := len(alerts.requests()); n != 2 {
		t.Errorf("%d alerts within a minute, want one at each URL", n)
	}
	forms := map[string]bool{}
	for _, r := range got {
		var body map[string]any
		if err := json.Unmarshal([]byte(r.body), &body); err != nil {
			t.Fatal(err)
		}
		_, slack := body["text"]
		forms[fmt.Sprint(slack)] = true
		if !strings.Contains(r.body, "main") {
			t.Errorf("the alert doesn't name the destination: %s", r.body)
		}
	}
	if len(forms) != 2 {
		t.Errorf("alert formats: %v", forms)
	}
	if bad := alerts.badSignatures(); len(bad) > 0 {
		t.Errorf("signatures that don't verify: %v", bad)
	}
}
