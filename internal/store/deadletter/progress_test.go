package deadletter

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
)

func TestG8RepairOutlastsABriefOutage(t *testing.T) {
	t.Parallel()
	began := time.Now()
	at := func(seconds time.Duration) time.Time { return began.Add(tempo.Scale(seconds * time.Second)) }
	for name, c := range map[string]struct {
		downSince, lastFailure time.Duration // seconds after the repair began
		want                   Waits
	}{
		"the circuit has just opened":       {1, 8, Waits{}},
		"its first probe has failed":        {1, 13, Waits{Circuit: 5}},
		"an old outage is not tested yet":   {-600, -1, Waits{}},
		"an old outage has failed its test": {-600, 1, Waits{Circuit: 5}},
	} {
		g := letterGroup{
			Letters: 5, FirstReason: storedCode(outbox.ParkedCircuitOpen),
			Health: health.Health{UnansweredSince: at(c.downSince), CircuitOpenAt: at(c.lastFailure)},
		}
		if got := g.waits(began, at(c.lastFailure+2)); got != c.want {
			t.Errorf("%s: the letters wait for %+v, want %+v", name, got, c.want)
		}
	}
}
