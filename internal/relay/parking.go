package relay

import (
	"context"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/relay/dynamic"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// parkingLimit stops reading while too many events are parked, so that a long outage can't fill the database.
type parkingLimit struct {
	limit   int
	letters *deadletter.Store
	stream  *replication.Stream
	dynamic *dynamic.Destinations // nil without dynamic destinations
	log     zerolog.Logger

	parked atomic.Int64 // as last counted
}

func (p *parkingLimit) apply(ctx context.Context) error {
	parked, err := p.letters.Count(ctx)
	if err != nil {
		return err
	}
	p.parked.Store(int64(parked))
	full := parked >= p.limit
	if full {
		full, err = p.isFull(ctx)
		if err != nil {
			return err
		}
	}
	if full != p.stream.Status().Held {
		event, message := p.log.Info(), "parked events are below parking.max_rows; reading resumes"
		if full {
			event, message = p.log.Error(), "parked events have reached parking.max_rows; reading stops"
		}
		event.Int("parked", parked).Int("max_rows", p.limit).Bool("reading_stopped", full).Msg(message)
	}
	p.stream.Hold(full)
	return job.UnfinishedIf(parked >= p.limit, nil)
}

// isFull reports whether reading must stop. It first applies portal.max_parked, so that one tenant
// doesn't stop the others.
func (p *parkingLimit) isFull(ctx context.Context) (bool, error) {
	if p.dynamic != nil {
		if err := p.dynamic.DisableOverflowing(ctx, true); err != nil && ctx.Err() == nil {
			p.log.Warn().Err(err).Msg("could not apply portal.max_parked")
		}
	}
	parked, err := p.letters.CountReleasable(ctx)
	return parked >= p.limit, err
}
