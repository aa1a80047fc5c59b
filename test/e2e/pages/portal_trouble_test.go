package pages

import (
	"net/http"
	"testing"

	. "github.com/cdc-relay/cdc-relay/test/e2e"
	"github.com/cdc-relay/cdc-relay/test/e2e/browser"
)

func TestCustomerSeesWhatTheFailingServerAnswered(t *testing.T) {
	t.Parallel()
	u := browser.OpenPortal(t, func(b *Testbed) {
		b.ReplaceConfig(t, "[ 100ms ]", "[ 10ms, 10ms, 1h ]")
		b.AddCustomer(t, "acme", "orders")
	})
	u.Env.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) {
		http.Error(w, "column total does not exist", http.StatusInternalServerError)
	})
	u.Commit("acme")
	u.Env.AwaitTrue(t, `SELECT count(*) = 1 FROM cdc_relay.dead_letters WHERE attempt_count = 3`)
	u.Tap("/orders")
	u.AwaitText("column total does not exist", "answered")
	u.Await("neither a guess nor a false figure", `!/server’s log|\b0 seconds|Healthy/.test(document.body.innerText)`)

	u.Tap("Failed")
	u.AwaitText("has no failed events", "none-failed")
	u.Tap("Show 1 waiting event", "order.paid")
	u.AwaitText("2 earlier attempts with the same result", "folded")
	u.Await("one response", `document.querySelectorAll('.attempt pre').length === 1`)

	u.Tap("‹", "Pause")
	u.AwaitText("This endpoint is paused", "paused-failing")
	u.Tap("order.paid")
	u.AwaitText("Resume the endpoint", "paused-delivery")
}
