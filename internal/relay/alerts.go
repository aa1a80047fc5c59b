package relay

import (
	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// alertDeadLetters reports the dead letters among recorded outcomes.
func (r *Relay) alertDeadLetters(batch []outbox.Outcome) {
	for _, o := range batch {
		if o.Result == outbox.Dead && !o.Erased {
			r.p.Alerts.Notify(alert.Notice{
				Subject: o.Destination, EventID: o.Event.ID, EventType: o.Event.EventType, Status: o.Status,
				Reason: r.explainDeadLetter(o),
			})
		}
	}
}

// explainDeadLetter returns the reason of a dead letter with the health of its destination, for an alert.
func (r *Relay) explainDeadLetter(o outbox.Outcome) string {
	if len(o.Attempts) == 0 {
		return o.Reason
	}
	h := r.dispatcher.Health(o.Recipient())
	return o.Reason + "; " + status.Health{
		LastError: dispatcher.Cause(o.Attempts[len(o.Attempts)-1]), FailingSince: h.FailingSince(),
		LastSuccess: h.SucceededAt,
	}.Summary()
}

// alertUnmarked reports an outbox row that can't be marked as processed.
func (r *Relay) alertUnmarked(table, id, reason string) {
	r.p.Alerts.Notify(alert.Notice{Kind: alert.Unmarked, Subject: table, EventID: id, Reason: reason})
}

// alertReleased reports a checkpoint whose held WAL was released.
func (r *Relay) alertReleased(c saved.Checkpoint, reason string) {
	r.p.Alerts.Notify(alert.Notice{
		Kind: alert.Released, Subject: r.o.Slot.Name(), EventID: "checkpoint " + c.Name, Reason: reason,
	})
}

// alertParking leaves the alert to the leader, because a standby process counts the same events.
func (r *Relay) alertParking(reason string) {
	if r.IsStreaming() {
		r.p.Alerts.Notify(alert.Notice{Kind: alert.Parking, Subject: r.o.Slot.Name(), Reason: reason})
	}
}
