package relay

import (
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

func TestEachOutageIsReportedOnce(t *testing.T) {
	t.Parallel()
	minute := func(n int) time.Time { return time.Date(2026, 1, 1, 0, n, 0, 0, time.UTC) }
	for want, failure := range map[string]health.Attempt{
		"cdc-relay: 1 outage(s) at billing: ":           {Ending: health.Unreachable, Error: "no route"},
		"cdc-relay: 1 outage(s) at the relay's proxy: ": {Ending: health.CutOff, Error: "no route", CutOffBy: outbox.Proxy},
	} {
		reported := outages{}
		var down, refusing health.Health
		for now, notices := range []int{0, 0, 1, 0, 0, 0, 0, 1} {
			down.Note(minute(now), failure)
			if now == 4 {
				down.Note(minute(now).Add(time.Second), health.Attempt{Ending: health.Delivered})
			}
			refusing.Note(minute(now), health.Attempt{Ending: health.Failed})
			got := reported.update([]dispatcher.Status{
				{Name: "billing", Health: down}, {Name: "customer", Health: down, Dynamic: true}, {Name: "picky", Health: refusing},
			}, minute(now))
			if len(got) != notices {
				t.Errorf("minute %d: got %v, want %d notices", now, got, notices)
			}
			for _, n := range got {
				text := alert.Group{Count: 1, Last: n}.Summary()
				if !strings.HasPrefix(text, want) || !strings.Contains(text, "no route") {
					t.Errorf("the alert is %q, want %q and the error", text, want)
				}
			}
		}
	}
}
