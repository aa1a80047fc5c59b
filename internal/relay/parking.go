package relay

import (
	"context"
	"fmt"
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
	alert   func(reason string)
	log     zerolog.Logger

	parked   atomic.Int64 // as last counted
	quarters atomic.Int64 // of the limit that were last alerted
}

func (p *parkingLimit) apply(ctx context.Context) error {
	parked, err := p.letters.Count(ctx)
	if err != nil {
		return err
	}
	p.parked.Store(int64(parked))
	p.warn(parked)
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

// warn alerts at each further quarter of the limit. At a steady rate, the first alert leaves three times as long to act
// as the outage has lasted.
func (p *parkingLimit) warn(parked int) {
	switch quarters := int64(min(4*parked/p.limit, 4)); {
	case quarters > p.quarters.Load():
		p.quarters.Store(quarters)
		p.alert(fmt.Sprintf("%d events are parked, %d %% of parking.max_rows; at 100 %% no destination gets new events",
			parked, 100*parked/p.limit))
	case 8*parked < p.limit:
		p.quarters.Store(0)
	}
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
