package continuity

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// NewTableInterval is how often a relay with named outboxes looks for tables that have become one.
const NewTableInterval = 2 * time.Second

// addOutboxes publishes and registers the tables that have become an outbox. A table that fails is alerted once, and
// retried every minute. The caller holds mu.
func (g *Guard) addOutboxes(ctx context.Context) {
	outboxes, err := g.o.Slot.NewOutboxes(ctx)
	if err != nil && ctx.Err() == nil {
		g.o.Log.Warn().Err(err).Msg("could not look for new outboxes")
	}
	if err == nil { // A table that was dropped needs no retry.
		maps.DeleteFunc(g.retryOutbox, func(outbox string, _ time.Time) bool { return !slices.Contains(outboxes, outbox) })
	}
	for _, outbox := range outboxes {
		if time.Now().Before(g.retryOutbox[outbox]) {
			continue
		}
		err := g.o.Slot.AddOutbox(ctx, outbox, LogStep(g.o.Log))
		if err == nil || ctx.Err() != nil || errors.Is(err, sharding.ErrChanged) { // The relay of the new shards adds it.
			delete(g.retryOutbox, outbox)
			continue
		}
		err = provision.Explain(err, g.o.Slot.Provision)
		if g.retryOutbox[outbox].IsZero() {
			g.o.Alerts.Notify(alert.Notice{Kind: alert.Waiting, Subject: outbox, EventID: outbox, Reason: hint.Text(err)})
		}
		g.retryOutbox[outbox] = time.Now().Add(tempo.Scale(time.Minute))
		g.o.Log.Error().Err(err).Str("try", hint.Of(err)).Str("outbox", outbox).
			Msg("could not add a new outbox; its existing rows are not sent yet")
	}
}
