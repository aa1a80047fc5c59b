package relay

import (
	"fmt"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/replay/saved"
)

// alertDeadLetters reports the dead letters among recorded outcomes.
func (r *Relay) alertDeadLetters(batch []outbox.Outcome) {
	for _, o := range batch {
		if o.Result == outbox.Dead && !o.Erased && !r.isCustomer(o.DestinationID) {
			r.p.Alerts.Notify(alert.Notice{
				Kind: alert.DeadLetters, Subject: o.Destination, EventID: o.Event.ID, EventType: o.Event.EventType,
				Status: o.Status, Reason: r.explainDeadLetter(o),
			})
		}
	}
}

func (r *Relay) isCustomer(id string) bool { return r.dynamic != nil && r.dynamic.IsCustomer(id) }

// explainDeadLetter returns the reason of a dead letter with the health of its destination, for an alert.
func (r *Relay) explainDeadLetter(o outbox.Outcome) string {
	if len(o.Attempts) == 0 {
		return o.Reason
	}
	h := r.dispatcher.Health(o.Recipient())
	return o.Reason + "; " + status.Health{
		LastError: o.Attempts[len(o.Attempts)-1].Cause(), FailingSince: h.FailingSince(),
		LastSuccess: h.SucceededAt,
	}.Summary()
}

// alertReleased reports a checkpoint whose held WAL was released.
func (r *Relay) alertReleased(c saved.Checkpoint, reason string) {
	r.p.Alerts.Notify(alert.Notice{
		Kind: alert.Released, Subject: r.o.Slot.Name(), EventID: "checkpoint " + c.Name, Reason: reason,
	})
}

// symptoms returns the lasting conditions that the parts of the relay know of.
func (r *Relay) symptoms() []status.Symptom {
	all := slices.Concat(r.stalls.Symptoms(), r.overdueSymptoms())
	if !r.IsStreaming() { // The leader has the others, some of which a standby counts too.
		return all
	}
	all = slices.Concat(all, r.parkingLimit.symptoms(r.o.Slot.Name()), r.continuity.Symptoms(), r.patterns.symptoms(),
		r.newTables.symptoms())
	if r.dynamic != nil {
		all = append(all, r.dynamic.Symptoms()...)
	}
	if unknown := r.dispatcher.AwaitedVersion(); unknown != nil {
		reason := fmt.Sprintf("events wait, because the config lacks the payload version %.63q", unknown.Name)
		all = append(all, status.Symptom{
			Kind: alert.UnknownVersion, Subject: r.o.Slot.Name(), Reason: reason, Stage: status.Due,
		})
	}
	for _, u := range r.retrier.Refused() {
		all = append(all, status.Symptom{
			Kind: alert.Unmarked, Subject: u.Table, EventID: u.LastID, Reason: u.Reason,
			Stage: status.Due, Count: u.Rows, Causes: []string{u.LastID},
		})
	}
	return all
}
