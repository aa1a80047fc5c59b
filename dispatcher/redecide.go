package dispatcher

import (
	"strings"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// awaitsDecision reports whether a user has retried a letter for which the match expression had failed. It is not known
// yet whether the destination wants the event.
func (d *delivery) awaitsDecision() bool {
	return d.kind.HasLetter() && d.replayID != "" && strings.HasPrefix(d.defect, outbox.UndecidedPrefix)
}

// decideAgain applies the destination's current expression to such a letter. An event that matches is parked again
// without its defect, and is due at once.
func (d *destination) decideAgain(delivery *delivery) step {
	matcher, matches := d.current.Load().matcher, true
	var err error
	if matcher.NeedsExpression(delivery.event) {
		matches, _, err = matcher.Evaluate(match.NewPayload(delivery.event))
	}
	switch {
	case err != nil:
		return d.conclude(delivery, delivery.dead(err.Error()))
	case !matches:
		excluded := delivery.outcome()
		excluded.Result, excluded.Reason = outbox.Unmatched, outbox.UndecidedPrefix+"it excludes the event"
		return d.conclude(delivery, excluded)
	}
	matched := delivery.outcome()
	matched.Result, matched.Parking.Turn = outbox.Scheduled, delivery.turn()
	matched.Parking.Reason, matched.Parking.NextAttempt = outbox.ParkedForRetry, d.now()
	return d.conclude(delivery, matched)
}
