package relay

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/operator/status"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
)

// migrationTime is how long a table may fail a check without an alert. A new tenant's table may get its columns and
// privileges one after the other.
const migrationTime = time.Minute

// patternWatch reports the tables of patterns whose rows can't be sent or recovered. Only symptoms may be called beside
// its job.
type patternWatch struct {
	checker provision.PatternChecker
	since   map[string]time.Time // by outbox: since when the table has failed a check
	found   atomic.Value         // []status.Symptom
}

// check runs again for as long as a table loses events: the relay doesn't follow the columns of a table that it has
// left out.
func (w *patternWatch) check(ctx context.Context, slot *provision.Slot, log zerolog.Logger) error {
	problems, err := w.checker.Check(ctx, slot.Pool, slot.Provision)
	if err != nil {
		return err
	}
	var symptoms []status.Symptom
	since := make(map[string]time.Time)
	for _, p := range problems {
		began, isKnown := w.since[p.Outbox]
		if !isKnown {
			began = time.Now()
			log.Warn().Str("outbox", p.Outbox).Str("try", hint.Of(p.Err)).Msg(hint.Text(p.Err))
		}
		since[p.Outbox] = began
		const limit = 100 // A heartbeat has to stay small.
		if !p.LosesEvents || len(symptoms) == limit {
			continue
		}
		notice := alert.Notice{Kind: alert.Waiting, Subject: p.Outbox, EventID: p.Outbox, Reason: hint.Text(p.Err)}
		symptom := status.Symptom{Notice: notice, Stage: status.Present}
		if time.Since(began) >= tempo.Scale(migrationTime) {
			symptom.Stage = status.Due
		}
		symptoms = append(symptoms, symptom)
	}
	w.since = since
	w.found.Store(symptoms)
	return job.UnfinishedIf(len(symptoms) > 0, nil)
}

func (w *patternWatch) symptoms() []status.Symptom {
	all, _ := w.found.Load().([]status.Symptom)
	return all
}
