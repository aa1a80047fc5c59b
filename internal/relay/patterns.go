package relay

import (
	"cmp"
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

// maxTableSymptoms keeps a heartbeat small.
const maxTableSymptoms = 100

// patternWatch reports the tables of patterns whose rows can't be sent or recovered. Only symptoms may be called beside
// its job.
type patternWatch struct {
	checker provision.PatternChecker
	since   map[string]time.Time // by outbox: since when the table has failed a check
	found   atomic.Value         // []status.Symptom
}

// check runs again for as long as a table loses events, so that the alert opens in time.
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
		if !p.LosesEvents || len(symptoms) == maxTableSymptoms {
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

// newTableWatch reports the tables that have been outboxes for a while, but that the stream doesn't read, whatever the
// reason. Adding a table can wait for a lock without an error. Only symptoms may be called beside its job.
type newTableWatch struct {
	since map[string]time.Time // by outbox
	found atomic.Value         // []status.Symptom
}

// check runs again until isKnown holds for each table.
func (w *newTableWatch) check(ctx context.Context, slot *provision.Slot, isKnown func(outbox string) bool) error {
	tables, err := slot.Outboxes.Find(ctx, slot.Pool)
	if err != nil {
		return err
	}
	var symptoms []status.Symptom
	since := make(map[string]time.Time)
	for _, t := range tables {
		if !t.IsMember() || isKnown(t.Outbox) {
			continue
		}
		since[t.Outbox] = cmp.Or(w.since[t.Outbox], time.Now())
		if time.Since(since[t.Outbox]) >= tempo.Scale(migrationTime) && len(symptoms) < maxTableSymptoms {
			const reason = "the relay has been trying for over a minute, and its events wait; look for a transaction " +
				"that blocks the relay in pg_stat_activity"
			notice := alert.Notice{Kind: alert.Waiting, Subject: t.Outbox, EventID: t.Outbox, Reason: reason}
			symptoms = append(symptoms, status.Symptom{Notice: notice, Stage: status.Due})
		}
	}
	w.since = since
	w.found.Store(symptoms)
	return job.UnfinishedIf(len(since) > 0, nil)
}

func (w *newTableWatch) symptoms() []status.Symptom {
	all, _ := w.found.Load().([]status.Symptom)
	return all
}
