package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/test/await"
)

func AlertsTo(r *Receiver) string {
	return fmt.Sprintf("alerts: { urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true } ] }\n", r.URL, Secret)
}

// LastingAlertsTo returns the config of a target that also gets repeats and ends.
func LastingAlertsTo(r *Receiver, lateAfter string) string {
	return fmt.Sprintf(`
installation: prod
alerts: { late_after: %s, urls: [ { url: %q, secrets: [ %s ], allow_private_networks: true, updates: true } ] }
`, lateAfter, r.URL, Secret)
}

// AlertChanges returns the openings and ends among the alerts, as in "opened outages/main".
func AlertChanges(r *Receiver) (all []string) {
	for _, a := range r.Requests() {
		if phase := gjson.Get(a.Body, "data.phase").Str; phase != "repeated" {
			all = append(all, phase+" "+strings.TrimPrefix(gjson.Get(a.Body, "data.key").Str, "cdc-relay/prod/"))
		}
	}
	return all
}

func AwaitAlertChanges(t *testing.T, r *Receiver, want ...string) {
	t.Helper()
	await.Poll(2*time.Minute, func() bool { return len(AlertChanges(r)) >= len(want) })
	if got := AlertChanges(r); !slices.Equal(got, want) {
		t.Fatalf("the alerts are %q, want %q", got, want)
	}
}

func AwaitAlertRepeat(t *testing.T, r *Receiver) {
	t.Helper()
	r.Await(len(r.Requests()) + 1)
}
