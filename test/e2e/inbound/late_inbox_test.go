package inbound

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/test/await"
	. "github.com/cdc-relay/cdc-relay/test/e2e"
)

// inboxWithAlerts starts an inbox whose handler is the testbed's receiver. An outage is alerted after 4 s.
func inboxWithAlerts(t *testing.T, lateAfter string) (b *InboxTestbed, alerts *Receiver, process *Relay) {
	t.Helper()
	b, alerts = InboxSetup(t, "", ""), NewReceiver(t)
	b.ConfigureInbox(t, fmt.Sprintf("  processing: { workers: 1, handler: { url: %q, secrets: [ %s ] } }",
		b.Receiver.URL, Secret), LastingAlertsTo(alerts, lateAfter))
	b.Environment = []string{tempo.Variable + "=30"}
	return b, alerts, b.StartInbox(t)
}

func TestG15SlowHandlerIsLate(t *testing.T) {
	t.Parallel()
	b, alerts, _ := inboxWithAlerts(t, "1s")
	b.Receiver.RespondAfter(time.Second)
	for n := range 60 {
		b.Deliver(t, fmt.Sprint(n), `{"type":"x"}`)
	}
	alerts.AwaitChanges(t, "opened late-partners/shop")
	b.Testbed.AwaitStatus(t, "The webhooks of shop are ", "arrive faster")
	b.Receiver.RespondAfter(0)
	alerts.AwaitChanges(t, "opened late-partners/shop", "resolved late-partners/shop")
}

func TestG15HandlerThatIsDownIsAlerted(t *testing.T) {
	t.Parallel()
	b, alerts, process := inboxWithAlerts(t, "1m")
	b.Receiver.RespondWith(func(w http.ResponseWriter, _ Request) { w.WriteHeader(http.StatusBadGateway) })
	b.Deliver(t, "1", `{"type":"x"}`)
	alerts.AwaitChanges(t, "opened handler-outages/shop")
	process.Stop(t)
	b.StartInbox(t)
	alerts.AwaitRepeat(t)
	b.Receiver.RespondAfter(0)
	alerts.AwaitChanges(t, "opened handler-outages/shop", "resolved handler-outages/shop")
}

func TestG15PartnerWithANewSecretIsAlerted(t *testing.T) {
	t.Parallel()
	b, alerts, process := inboxWithAlerts(t, "1m")
	b.Deliver(t, "1", `{"type":"x"}`)
	b.AwaitStatus(t, "1", "PROCESSED", "APPLIED")
	for range 5 {
		unsigned := b.Signed(t, "stranger", `{}`)
		unsigned.Header.Del("webhook-signature")
		Post(unsigned)
	}
	for n := range 3 {
		mismatched := b.Signed(t, "other", `{}`)
		mismatched.Header.Set("webhook-id", fmt.Sprint("missed-", n))
		Post(mismatched)
	}
	process.AwaitLog(t, "missed-2")
	const opened = "opened verification-failures/shop"
	alerts.AwaitChanges(t, opened)
	b.Testbed.AwaitStatus(t, "The last 3 webhooks for shop have all failed verification")
	process.Stop(t)
	b.StartInbox(t)
	alerts.AwaitRepeat(t)
	alerts.AwaitRepeat(t)
	alerts.AwaitChanges(t, opened)
	b.Deliver(t, "2", `{"type":"x"}`)
	await.For(t, "the end", func() bool {
		return slices.Contains(alerts.Changes(), "resolved verification-failures/shop")
	})
}
