package replication

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// backlogPhase is how much of the backlog a Stream has emitted. It outlives connections, as the tracker does.
type backlogPhase int

const (
	backlogUnread backlogPhase = iota
	// The tracker has the backlog's transaction. A later connection has to end it, even if no row is left by then.
	backlogBegun
	backlogEmitted
)

const (
	backlogBatch = 1000 // rows of the backlog that are read at once
	backlogBytes = 8 << 20
)

// sendBacklog emits the backlog as one transaction, and keeps the connection alive.
func (s *session) sendBacklog(ctx context.Context) error {
	stream, backlog := s.stream, s.stream.options.Backlog
	for stream.backlog != backlogEmitted && ctx.Err() == nil {
		var events []*outbox.Event
		err := s.keepAlive(ctx, func(ctx context.Context) (err error) {
			events, err = backlog.Next(ctx, backlogBatch, backlogBytes)
			return err
		})
		if err != nil {
			return err
		}
		if len(events) == 0 && stream.backlog == backlogUnread {
			stream.backlog = backlogEmitted
			return nil
		}
		if !stream.tracker.Open() {
			if err := stream.tracker.Begin(backlog.Position(), stream.options.Now()); err != nil {
				return protocolError(err)
			}
			stream.backlog = backlogBegun
			s.log.Info().Msg("sending the backlog of unsettled rows")
		}
		if len(events) == 0 {
			stream.backlog = backlogEmitted
			s.log.Info().Msg("read the whole backlog; streaming continues")
			return stream.tracker.Commit(backlog.Position())
		}
		for _, event := range events {
			for s.pending = event; s.pending != nil && ctx.Err() == nil; {
				if err := s.step(ctx); err != nil {
					return err
				}
			}
		}
	}
	return nil
}
