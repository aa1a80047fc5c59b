package inbox

import (
	"encoding/json"
	"testing"
	"time"
)

func TestBacklogLeavesOutIntendedWaits(t *testing.T) {
	t.Parallel()
	at := func(minute int) time.Time { return time.Date(2026, 1, 1, 0, minute, 0, 0, time.UTC) }
	// The event arrives at minute 1, has one outcome every ten minutes, and is due at next.
	event := func(next int, outcomes ...string) pendingEvent {
		var history []Attempt
		for i, what := range outcomes {
			history = append(history, Attempt{What: what, At: at(10 * (i + 1)).Format(time.RFC3339Nano)})
		}
		e := pendingEvent{Entity: "a", ReceivedAt: at(1)}
		e.History, _ = json.Marshal(history)
		if next != 0 {
			e.NextAttempt = new(at(next))
		}
		return e
	}
	for name, c := range map[string]struct {
		sample []pendingEvent
		want   Backlog
	}{
		"new":                  {[]pendingEvent{event(0)}, Backlog{Since: at(1)}},
		"its own retry":        {[]pendingEvent{event(70, failed)}, Backlog{}},
		"its retry is due":     {[]pendingEvent{event(55, failed)}, Backlog{Since: at(55)}},
		"behind a retry":       {[]pendingEvent{event(70, failed), event(0)}, Backlog{Since: at(1), Blocked: true}},
		"throttled":            {[]pendingEvent{event(70, throttled)}, Backlog{Since: at(1), Throttled: true}},
		"an outage":            {[]pendingEvent{event(70, unreachable)}, Backlog{Since: at(1), DownSince: at(10)}},
		"an outage at a retry": {[]pendingEvent{event(70, failed, unreachable)}, Backlog{Since: at(20), DownSince: at(20)}},
		"an operator's retry":  {[]pendingEvent{event(0, failed, "QUARANTINED", "RETRIED")}, Backlog{Since: at(30)}},
	} {
		if got, _ := summarizeBacklog(c.sample, at(60)); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
