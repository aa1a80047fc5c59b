package relay

import (
	"context"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// outageAfter is longer than most receivers need to restart.
const outageAfter = 2 * time.Minute

// newOutageAlerter returns a job that alerts when a static destination is down. Behind an open circuit, events are
// parked without attempts, so the first dead letter would come much later. Dynamic destinations warn their owners.
func (r *Relay) newOutageAlerter() func(context.Context) error {
	reported := outages{}
	return func(context.Context) error {
		for _, notice := range reported.update(r.dispatcher.Status(), r.now()) {
			r.o.Alerts.Notify(notice)
		}
		return nil
	}
}

// outages has, for each destination, the beginning of the last outage that was reported.
type outages map[string]time.Time

// update returns one notice for each new outage.
func (o outages) update(destinations []dispatcher.Status, now time.Time) (notices []alert.Notice) {
	for _, d := range destinations {
		isDown := d.Circuit == "open" && !d.FailingSince.IsZero() && now.Sub(d.FailingSince) >= tempo.Scale(outageAfter)
		if isDown && !d.Dynamic && !o[d.Name].Equal(d.FailingSince) {
			o[d.Name] = d.FailingSince
			notices = append(notices, alert.Notice{Kind: alert.Down, Subject: d.Name, Reason: liveDestination(d).Summary()})
		}
	}
	return notices
}
