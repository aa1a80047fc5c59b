package pages

import (
	"fmt"
	"net/http"
	"testing"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
	"github.com/cdc-relay/cdc-relay/test/long"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// TestG8AdminInbox finds, reads, replays and discards quarantined inbound events on the admin page.
func TestG8AdminInbox(t *testing.T) {
	long.Test(t)
	t.Parallel()
	inbox, service := ports.Free(t), NewReceiver(t)
	refuse := NewToggle(1)
	service.RespondWith(func(w http.ResponseWriter, _ Request) {
		if refuse.Load() > 0 {
			w.WriteHeader(http.StatusInternalServerError)
			fmt.Fprint(w, "no such order <b>yet</b>")
		}
	})
	a := SetupAdmin(t, fmt.Sprintf(`
inbox:
  listen: %q
  partners: [ { name: shop, preset: standard, secrets: [ %s ], entity_key: [ "json:order" ] } ]
  processing: { handler: { url: %q, secrets: [ %s ] }, schedule: [ 10ms ] }
`, inbox, Secret, service.URL, Secret))
	inbound := &InboxTestbed{Testbed: a.Testbed, Address: inbox}
	inbound.Deliver(t, "evt-1", `{"type": "order.paid", "order": "A-1", "card": {"number": "4111"}}`)
	inbound.Deliver(t, "evt-2", `{"type": "order.shipped", "order": "<script>document.title='harmed'</script>"}`)
	inbound.AwaitStatus(t, "evt-1", "QUARANTINED", "")
	inbound.AwaitStatus(t, "evt-2", "QUARANTINED", "")

	variant := inbound.Signed(t, "evt-1", `{"order": "A-1", "note": "sent again", "card": {"number": "4222"}}`)
	variant.URL.RawQuery = "shop=17"
	Post(variant)

	b := browser.OpenBrowser(t, a.Site)
	b.Open("/inbox")
	b.Screenshot("sign-in")
	b.SignIn("grace", OperatorToken)
	b.Open("/inbox")
	b.AwaitText("order.paid", "order.shipped", "quarantined", "shop")
	b.Screenshot("inbox")
	b.Follow("evt-1")
	b.AwaitText("A-1", "500", "‹redacted›", "Variants", "sent again", "did not run")
	b.Screenshot("inbound")
	refuse.Store(0)
	inbound.Deliver(t, "evt-3", `{"type": "order.canceled", "order": "A-1"}`)
	inbound.AwaitStatus(t, "evt-3", "PROCESSED", "APPLIED")
	b.Press("Retry")
	b.AwaitText("1 left out", "No matching event")
	b.Screenshot("overtaken")
	b.Follow("Include them")
	b.AwaitText("1 overtaken", "Leave them out")
	b.Press("Retry")
	b.AwaitText("1")
	inbound.AwaitStatus(t, "evt-1", "PROCESSED", "APPLIED")
	b.Open("/inbox")
	b.Follow("evt-2")
	b.AwaitText("<script>document.title='harmed'</script>")
	b.Press("Discard")
	b.Screenshot("confirm")
	b.Fill("input[name=reason]", "a test of theirs")
	b.Press("Discard")
	inbound.AwaitStatus(t, "evt-2", "PROCESSED", "DISCARDED")
	b.Open("/audit")
	b.AwaitText("grace", "inbox retry", "inbox discard")
	if title := b.Evaluate("document.title"); title == "harmed" {
		t.Error("a payload's script ran")
	}
}
