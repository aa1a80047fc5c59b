package service

import (
	"context"
	"sync"
	"time"

	"github.com/jackc/pgerrcode"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
)

// removeObsolete drops the slots and publications of earlier layouts, and reports whether to try again.
func (f *fleet) removeObsolete(ctx context.Context, shards int) (again bool) {
	err := wiring.Reshard(f.s.cfg, f.s.pool, func(provision.Step) {}).RemoveObsolete(ctx, shards)
	switch {
	case err == nil || ctx.Err() != nil:
		return false
	case postgres.Code(err) == pgerrcode.InsufficientPrivilege:
		f.s.log.Warn().Err(err).Msg("could not drop all slots and publications of old shards; drop them as their owner")
		return false
	case postgres.Code(err) == pgerrcode.ObjectInUse: // The last stream may still be ending.
		f.s.log.Info().Msg("waiting to drop the slot of an old shard, which is still in use")
	default:
		f.s.log.Warn().Err(err).Msg("could not drop all slots and publications of old shards; retrying")
	}
	return true
}

// keepRemovingObsolete retries the removal in the background. A slot that nobody reads keeps WAL without limit.
func (f *fleet) keepRemovingObsolete(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var attempts sync.WaitGroup
	attempts.Go(func() {
		for failures, again := 0, f.hasObsolete; again; failures++ {
			wait := tempo.Scale(backoff.Wait(time.Second, time.Minute, failures))
			again = backoff.Sleep(ctx, wait) == nil && f.removeObsolete(ctx, f.shards)
		}
	})
	return func() {
		cancel()
		attempts.Wait()
	}
}
