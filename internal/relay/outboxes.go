package relay

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// addOutboxes publishes and registers the tables that have become an outbox. A table that fails is alerted once, and
// retried every minute. The caller holds the lock of continuity.
func (r *Relay) addOutboxes(ctx context.Context) {
	ctx = postgres.WithLimit(ctx, statementTimeout)
	outboxes, err := r.o.Slot.NewOutboxes(ctx)
	if err != nil && ctx.Err() == nil {
		r.log.Warn().Err(err).Msg("could not look for new outboxes")
	}
	if err == nil { // A table that was dropped needs no retry.
		maps.DeleteFunc(r.retryOutbox, func(outbox string, _ time.Time) bool { return !slices.Contains(outboxes, outbox) })
	}
	for _, outbox := range outboxes {
		if time.Now().Before(r.retryOutbox[outbox]) {
			continue
		}
		err := r.o.Slot.AddOutbox(ctx, outbox, LogStep(r.log))
		if err == nil || ctx.Err() != nil || errors.Is(err, sharding.ErrChanged) { // The relay of the new shards adds it.
			delete(r.retryOutbox, outbox)
			continue
		}
		err = provision.Explain(err, r.o.Slot.Provision)
		if r.retryOutbox[outbox].IsZero() {
			r.o.Alerts.Notify(alert.Notice{Kind: alert.Waiting, Subject: outbox, EventID: outbox, Reason: hint.Text(err)})
		}
		r.retryOutbox[outbox] = time.Now().Add(tempo.Scale(time.Minute))
		r.log.Error().Err(err).Str("try", hint.Of(err)).Str("outbox", outbox).
			Msg("could not add a new outbox; its existing rows are not sent yet")
	}
}
