package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestAdminPageManagesDestination adds, tests and lists a dynamic destination on the admin page in a real browser,
// and sends it the events that it never got.
func TestAdminPageManagesDestination(t *testing.T) {
	long.Test(t)
	t.Parallel()
	b := setupRows(t, "")
	address := ports.Free(t)
	b.addConfig(t, fmt.Sprintf("admin: { listen: %q }\n", address))
	b.Exec(t, `ALTER TABLE cdc_relay.destinations ALTER settings SET DEFAULT '{"allow_private_networks": true}'`)
	b.start(t)
	b.insert(t, "order.paid", `{"total": 1}`)
	b.awaitConfirmed(t)
	await.For(t, "the page", func() bool { code, _ := getBody("http://" + address + "/readyz"); return code == 200 })
	page := openBrowser(t, "http://"+address)
	page.open("/destinations")
	page.awaitText("Add a destination")
	page.fill("input[name=name]", "acme")
	page.fill("input[name=url]", b.receiver.URL)
	page.press("Add")
	page.awaitText("shown this once: whsec_", "acme is healthy")
	page.screenshot("destination")
	page.open("/destinations/acme")
	if strings.Contains(page.text(), "whsec_") {
		t.Error("the secret is shown twice")
	}
	b.Exec(
		t, `UPDATE cdc_relay.destinations SET settings = '{"allow_private_networks": true}', secrets = $1`, []string{secret},
	)
	page.press("Send a test event")
	page.awaitText("delivered", "Request", "Webhook-Signature")
	page.screenshot("test-event")
	page.open("/destinations")
	page.awaitText("acme", "healthy")
	page.screenshot("destinations")
	page.open("/destinations/acme")
	page.openDialog("recover")
	page.fill("#recover input[name=since]", "2020-01-01T00:00:00")
	page.press("Preview the recovery")
	page.awaitText("for the first time to acme", "order.paid")
	page.press("Recover 1")
	page.awaitText("The replay is queued")
	await.For(t, "missed events", func() bool {
		return database.One[int](t, b.Database, `SELECT count(*) FROM cdc_relay.deliveries WHERE destination = 'acme'`) == 1
	})
}
