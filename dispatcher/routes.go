package dispatcher

import (
	"context"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/statistics"
)

// A broker's "no route" or "denied" may concern one message. But a wrong ACL gives every message that same answer, and
// must not make all events dead letters. DeadLetters.IsOutage decides which of the two a refusal is.

// routeTimeout bounds a statement about routes, for which a worker waits.
const routeTimeout = 5 * time.Second

// deliveredTypes has the event types that this process has saved as delivered to one queue. The zero value has none,
// and it is safe for concurrent use.
type deliveredTypes struct {
	mu    sync.Mutex
	saved map[string]bool
}

// add reports whether a type is new.
func (t *deliveredTypes) add(eventType string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.saved[eventType] || len(t.saved) >= statistics.MaxTypes {
		return false
	}
	if t.saved == nil {
		t.saved = make(map[string]bool)
	}
	t.saved[eventType] = true
	return true
}

func (t *deliveredTypes) remove(eventType string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.saved, eventType)
}

// reviewRoute saves that a queue has accepted a type, or turns its refusal of a parked event into an outage.
func (d *destination) reviewRoute(ctx context.Context, delivery *delivery, result *Result) {
	eventType := delivery.event.EventType
	switch {
	case result.Route == RouteFound && d.statistics != nil && d.deliveredTypes.add(eventType):
		ctx, cancel := context.WithTimeout(ctx, routeTimeout)
		defer cancel()
		if err := d.statistics.SaveType(ctx, d.recipient, eventType); err != nil {
			d.deliveredTypes.remove(eventType) // The next event of the type tries again.
		}
	case result.Route == RouteRefused && delivery.kind.HasLetter():
		ctx, cancel := context.WithTimeout(ctx, routeTimeout)
		defer cancel()
		isOutage, err := d.letters.IsOutage(ctx, delivery.letter.ID, d.health().SucceededAt)
		if isOutage || err != nil { // In doubt, the event keeps its attempts.
			result.Attempts[len(result.Attempts)-1].Failure = outbox.Unreachable
		}
	}
}
