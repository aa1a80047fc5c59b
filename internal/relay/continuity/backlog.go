package continuity

import (
	"context"
	"errors"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// IsReconciling reports whether rows that the stream lacks are about to be sent, or are being sent.
func (g *Guard) IsReconciling() bool {
	backlog, status := g.o.Slot.Backlog, g.o.Stream.Status()
	return status.State == replication.Streaming &&
		(g.restarting.Load() || backlog.Rows() > 0 && status.Confirmed < backlog.Until())
}

// DeleteSettledBacklog deletes the backlog once the slot has confirmed past it.
func (g *Guard) DeleteSettledBacklog(ctx context.Context) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.streaming { // Otherwise the position may be from before the backlog.
		g.deleteBacklog(ctx, g.o.Stream.Status().Confirmed)
	}
	return nil
}

func (g *Guard) deleteBacklog(ctx context.Context, confirmed outbox.LSN) {
	backlog := g.o.Slot.Backlog
	rows, until := backlog.Rows(), backlog.Until()
	if rows == 0 || confirmed < until {
		return
	}
	switch err := g.o.Continuity.FinishBacklog(ctx, until); {
	case errors.Is(err, slotstate.ErrNotStreamer): // The next connection reads the backlog again.
	case err != nil:
		g.o.Log.Error().Err(err).Msg("could not delete the settled backlog; retrying")
	default:
		g.o.Log.Info().Int64("rows", rows).Msg("the backlog is settled")
	}
}
