package brokers

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// window remembers deduplication ids for a while. A repeated id does not extend that time.
type window struct {
	length time.Duration
	ids    map[string]time.Time
}

// has reports whether an id was seen within the window. If not, it remembers the id.
func (w *window) has(id string) bool {
	if came, known := w.ids[id]; known && time.Since(came) < w.length {
		return true
	}
	if w.ids == nil {
		w.ids = make(map[string]time.Time)
	}
	w.ids[id] = time.Now()
	return false
}

// replays identifies two replays of the same events.
var replays = []string{"3f0c8a52-6f7d-4c39-9b0e-52a0b1f0a001", "3f0c8a52-6f7d-4c39-9b0e-52a0b1f0a002"}

// replayable returns an ordinary event, and one whose id is as long as the services take.
func replayable() []*outbox.Event {
	longest := Event(2, 0, `{"n": 0}`)
	longest.ID = strings.Repeat("x", 128)
	return []*outbox.Event{Event(1, 0, `{"n": 0}`), longest}
}

// replay sends events that the queue already has: twice unchanged, and once for each replay.
func replay(ctx context.Context, t *testing.T, s sender.Sender) {
	t.Helper()
	for _, e := range replayable() {
		for _, id := range append([]string{"", ""}, replays...) {
			result, err := s.Send(ctx, sender.Round{Event: e, First: 1, Attempts: 3, ReplayID: id})
			if err != nil || !result.Verdict.Delivered {
				t.Errorf("replay %q of %s: %+v, %v", id, e.ID, result, err)
			}
		}
	}
}

// replayed checks that each replay arrived, with the event's id, and that a queue that drops duplicates has the event
// itself once.
func replayed(t *testing.T, b Broker, messages []Message) {
	t.Helper()
	for _, e := range replayable() {
		copies := make(map[string]int)
		for _, m := range messages {
			if m.Header["webhook-id"] == e.ID {
				copies[m.Header["cdc-relay-replay"]]++
			}
		}
		for _, id := range replays {
			if copies[id] == 0 {
				t.Errorf("replay %s of %s counts as delivered and did not arrive", id, e.ID)
			}
		}
		if deduplicates(b) && copies[""] != 1 {
			t.Errorf("%d messages of %s beside its replays, want 1", copies[""], e.ID)
		}
	}
}

// deduplicates reports whether a queue drops a repeated id.
func deduplicates(b Broker) bool {
	queue, ok := b.(interface{ Deduplicates() bool })
	return ok && queue.Deduplicates()
}
