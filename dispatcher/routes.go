package dispatcher

import (
	"context"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// A broker's "no route" or "denied" may concern one message. But a wrong ACL gives every message that same answer, and
// must not make all events dead letters. DeadLetters.IsOutage decides which of the two a refusal is.

// routeTimeout bounds a statement about routes, for which a worker waits.
const routeTimeout = 5 * time.Second

// reviewRoute saves that a queue has accepted a type, or turns its refusal of a parked event into an outage.
func (d *destination) reviewRoute(ctx context.Context, delivery *delivery, result *sender.Result) {
	eventType, saved := delivery.event.EventType, d.options.Statistics
	switch {
	case result.Route == sender.RouteFound && saved != nil && saved.LacksType(d.recipient, eventType):
		ctx, cancel := context.WithTimeout(ctx, routeTimeout)
		defer cancel()
		_ = saved.SaveType(ctx, d.recipient, eventType) // After an error, the next event of the type tries again.
	case result.Route == sender.RouteRefused && delivery.kind.HasLetter():
		ctx, cancel := context.WithTimeout(ctx, routeTimeout)
		defer cancel()
		isOutage, err := d.options.DeadLetters.IsOutage(ctx, delivery.letter.ID, d.health().SucceededAt)
		if isOutage || err != nil { // In doubt, the event keeps its attempts.
			result.Attempts[len(result.Attempts)-1].Failure = outbox.Unreachable
		}
	}
}
