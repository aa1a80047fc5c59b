package pages

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
)

const threeVersions = `
event_types:
  - { name: order.paid, example: { order: 12345678901234567890, price: { amount: 12.50, currency: EUR } } }
  - { name: order.scored, internal: true }
current_payload_version: "2027-01"
payload_versions:
  - name: "2026-06"
  - name: "2027-01"
    changes:
      - event_types: [ "order.*" ]
        description: total is an object with amount and currency.
        down: .total = .total.amount
      - { event_types: [ order.scored ], description: A hush change., down: . }
  - name: hush
    changes: [ { event_types: [ order.paid ], description: A hush plan., down: "{order, total: .price}" } ]
`

func TestG9CustomerEntersOAuthAndStillEditsItsEndpoint(t *testing.T) {
	t.Parallel()
	u, tokens := browser.OpenPortal(t), NewReceiver(t)
	tokens.RespondWith(func(w http.ResponseWriter, r Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Header.Get("Authorization") != "Basic c2hvcDpodXNo" { // shop:hush
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, `{"access_token": "granted", "token_type": "Bearer"}`)
	})
	u.Tap("Add endpoint")
	u.Await("the choice of OAuth", `document.querySelector('[name=oauth]').click() ?? true`)
	u.Enter("url", u.Env.Receiver.URL, "token_url", tokens.URL, "client_id", "shop", "client_secret", "wrong")
	u.AwaitText("Client secret", "oauth")
	u.Tap("Add")
	u.ReadSecret()
	u.Tap("Send test event")
	u.AwaitText("Send a test event", "oauth-test")
	u.Tap("Send")
	u.AwaitText("We got no OAuth token: the token server refused the request", "oauth-refused")
	u.Tap("Done", "Edit")
	u.Enter("client_secret", "hush")
	u.Tap("Save")
	u.AwaitText("Saved.", "oauth-saved")
	u.Commit("acme")
	if got := u.Received(1).Header.Get("Authorization"); got != "Bearer granted" {
		t.Errorf("the request has the authorization %q", got)
	}
}

func TestG9CustomerReadsTestsAndSwitchesItsVersion(t *testing.T) {
	t.Parallel()
	u := browser.OpenPortal(t, func(b *Testbed) {
		b.ReplaceConfig(t, "name: Shopline", "name: Shopline\n  filters: true\n  source_addresses: [ 203.0.113.7 ]")
		b.ReplaceConfig(t, "tenant: tenant", "tenant: tenant, headers: headers")
		b.Exec(t, `ALTER TABLE outbox_events ADD headers jsonb`)
		b.AddConfig(t, threeVersions)
	})
	wantRequest := func(n int, version, part string) {
		t.Helper()
		got := u.Received(n)
		if got.Header.Get("Cdc-Relay-Payload-Version") != version || !strings.Contains(got.Body, part) {
			t.Errorf("request %d has %v and %s, want %s in version %s", n, got.Header, got.Body, part, version)
		}
	}
	commit := func() {
		u.Env.Exec(t, `INSERT INTO outbox_events (tenant, event_type, payload, headers)
			VALUES ('acme', 'order.paid', '{"total": {"amount": 99.90}}', '{"payload-version": "2027-01"}')`)
	}
	u.AwaitText("203.0.113.7", "origin")
	u.Tap("Add endpoint", "Add condition")
	u.Enter("url", u.Env.Receiver.URL, "field", "total", "operator", "greater", "values", "10")
	u.Tap("Add")
	u.ReadSecret()
	u.Tap("All versions", "Switch back to 2026-06", "Switch", "See what’s new in 2027-01")
	u.AwaitText("total is an object with amount and currency.", "versions")
	text := u.InFrame(`document.body.innerText`)
	if strings.Contains(text, "hush") || strings.Contains(text, "scored") || !strings.Contains(text, "12.50") {
		t.Errorf("the page shows %s", text)
	}
	commit()
	wantRequest(1, "2026-06", `"total":99.90`)

	u.Tap("Send test event")
	u.AwaitText("Send a test event in version 2027-01", "version-choice")
	u.Tap("Send")
	wantRequest(2, "2027-01", `"currency": "EUR"`)
	u.AwaitText("HTTP 200", "version-test")
	u.Tap("Done", "Switch to 2027-01")
	u.AwaitText("Check your filter", "version-switch")
	u.Enter("field", "total.amount")
	u.Tap("Switch")
	u.AwaitText("total.amount is greater than 10", "version-switched")
	commit()
	wantRequest(3, "2027-01", `{"amount": 99.90}`)
}
