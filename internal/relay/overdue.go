package relay

import (
	"context"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// overdueJobs returns the periodic jobs that have failed or hung for too long.
func (r *Relay) overdueJobs() (all []status.OverdueJob) {
	for _, j := range r.scheduler.Status(time.Now()) {
		if j.IsOverdue {
			all = append(all, status.OverdueJob{Name: j.Name, Since: j.DueSince, Reason: j.Reason})
		}
	}
	return all
}

// unguardedReason says why missed events would go unnoticed; "" if the jobs that look for them work.
func (r *Relay) unguardedReason() string {
	for _, j := range r.scheduler.Status(time.Now()) {
		if j.IsOverdue && j.Guards {
			return explainOverdue(j)
		}
	}
	return ""
}

func explainOverdue(j job.Status) string {
	since := j.DueSince.UTC().Format(time.RFC3339)
	return fmt.Sprintf("the job %q has been overdue since %s: %s", j.Name, since, j.Reason)
}

// newOverdueAlerter returns a job that alerts once when another job becomes overdue.
func (r *Relay) newOverdueAlerter() func(context.Context) error {
	reported := make(map[string]bool)
	return func(context.Context) error {
		for _, j := range r.scheduler.Status(time.Now()) {
			if j.IsOverdue && !reported[j.Name] {
				r.p.Log.Error().Str("job", j.Name).Str("reason", j.Reason).Msg("a periodic job is overdue")
				r.p.Alerts.Notify(alert.Notice{Kind: alert.Overdue, Subject: r.o.Slot.Name(), Reason: explainOverdue(j)})
			}
			reported[j.Name] = j.IsOverdue
		}
		return nil
	}
}
