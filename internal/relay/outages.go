package relay

import (
	"context"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// outageAfter is longer than most receivers need to restart.
const outageAfter = 2 * time.Minute

// newOutageAlerter returns a job that alerts when a static destination is down, or the relay's own proxy or resolver.
// An outage uses up no attempts, so the first dead letter would come a day later. The outage of a dynamic destination
// is reported to its customer instead.
func (r *Relay) newOutageAlerter() func(context.Context) error {
	reported := outages{}
	return func(context.Context) error {
		for _, notice := range reported.update(r.dispatcher.Status(), r.o.Now()) {
			r.p.Alerts.Notify(notice)
		}
		return nil
	}
}

// outages has, for each subject of an alert, the last failure of the outage that was reported.
type outages map[string]time.Time

// update returns one notice for each new outage.
func (o outages) update(destinations []dispatcher.Status, now time.Time) (notices []alert.Notice) {
	for _, d := range destinations {
		h, subject := d.Health, d.Name
		if h.IsCutOff() {
			subject = "the relay's " + string(h.CutOffBy)
		} else if d.Dynamic || !h.IsDown() {
			continue
		}
		isNew := h.DownSince().After(o[subject])
		if isNew && now.Sub(h.DownSince()) < tempo.Scale(outageAfter) {
			continue
		}
		if isNew {
			notices = append(notices, alert.Notice{Kind: alert.Down, Subject: subject, Reason: liveDestination(d).Summary()})
		}
		o[subject] = slices.MaxFunc([]time.Time{o[subject], h.DownSince(), h.FailedAt}, time.Time.Compare)
	}
	return notices
}
