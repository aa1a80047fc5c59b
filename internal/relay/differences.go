package relay

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

// correctDestinations makes the dynamic destinations follow their table if it was written without its triggers, and
// reports each correction.
func (r *Relay) correctDestinations(ctx context.Context) error {
	if r.dynamic == nil {
		return nil
	}
	corrected, err := r.o.Destinations.Correct(ctx, func(tx pgx.Tx) error {
		return provision.CheckSecurity(ctx, tx, r.o.Slot.Provision)
	})
	for _, d := range corrected {
		outcome, effect := "removed", "it gets no more events, and its parked events become dead letters"
		if d.HasRow {
			outcome, effect = "restored", "its row applies now; cdc-relay recover sends the events that it has missed"
		}
		reason := "destination " + d.Name + " differed from the table destinations, as after a partial restore: " + effect
		r.p.Log.Error().Str("destination", d.Name).Msg(reason)
		r.p.Alerts.Notify(alert.Notice{Kind: alert.Forgotten, Subject: r.o.Slot.Name(), Reason: reason})
		if err == nil {
			entry := operator.Intent{Actor: "relay", Action: "destination.correct", Subject: d.Name}
			err = r.p.Operator.Audit(ctx, entry, func() (string, error) { return outcome, nil })
		}
	}
	return err
}
