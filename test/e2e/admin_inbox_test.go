package e2e

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestG8AdminInbox finds, reads, replays and discards quarantined inbound events on the admin page.
func TestG8AdminInbox(t *testing.T) {
	long.Test(t)
	t.Parallel()
	inbox, service := ports.Free(t), newReceiver(t)
	refuse := newToggle(1)
	service.respondWith(func(w http.ResponseWriter, _ request) {
		if refuse.load() > 0 {
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(w, "no such order <b>yet</b>")
		}
	})
	a := setupAdmin(t, fmt.Sprintf(`
inbox:
  listen: %q
  partners: [ { name: shop, preset: standard, secrets: [ %s ], entity_key: [ "json:order" ] } ]
  processing: { handler: { url: %q, secrets: [ %s ] }, schedule: [ 10ms ] }
`, inbox, secret, service.URL, secret))
	inbound := &inboxTestbed{testbed: a.testbed, address: inbox}
	inbound.deliver(t, "evt-1", `{"type": "order.paid", "order": "A-1", "card": {"number": "4111"}}`)
	inbound.deliver(t, "evt-2", `{"type": "order.shipped", "order": "<script>document.title='harmed'</script>"}`)
	inbound.awaitStatus(t, "evt-1", "QUARANTINED", "")
	inbound.awaitStatus(t, "evt-2", "QUARANTINED", "")

	variant := inbound.signed(t, "evt-1", `{"order": "A-1", "note": "sent again", "card": {"number": "4222"}}`)
	variant.URL.RawQuery = "shop=17"
	post(variant)

	b := openBrowser(t, a.url)
	b.open("/inbox")
	b.screenshot("sign-in")
	b.signIn("grace", operatorToken)
	b.open("/inbox")
	b.awaitText("order.paid", "order.shipped", "quarantined", "shop")
	b.screenshot("inbox")
	b.follow("evt-1")
	b.awaitText("A-1", "500", "‹redacted›", "Variants", "sent again", "did not run")
	b.screenshot("inbound")
	refuse.store(0)
	inbound.deliver(t, "evt-3", `{"type": "order.canceled", "order": "A-1"}`)
	inbound.awaitStatus(t, "evt-3", "PROCESSED", "APPLIED")
	b.press("Retry")
	b.awaitText("1 overtaken")
	b.screenshot("overtaken")
	b.follow("Leave them out")
	b.awaitText("1 left out", "No matching event")
	b.follow("Include them")
	b.press("Retry")
	b.awaitText("1")
	inbound.awaitStatus(t, "evt-1", "PROCESSED", "APPLIED")
	b.open("/inbox")
	b.follow("evt-2")
	b.awaitText("<script>document.title='harmed'</script>")
	b.press("Discard")
	b.screenshot("confirm")
	b.fill("input[name=reason]", "a test of theirs")
	b.press("Discard")
	inbound.awaitStatus(t, "evt-2", "PROCESSED", "DISCARDED")
	b.open("/audit")
	b.awaitText("grace", "inbox.replay", "inbox.discard")
	if title := b.evaluate("document.title"); title == "harmed" {
		t.Error("a payload's script ran")
	}
}
