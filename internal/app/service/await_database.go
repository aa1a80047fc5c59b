package service

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/app/wiring"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// databasePatience is how long a process waits for its database at the start. Containers start in any order, and so
// does a proxy beside them. On Cloud Run, a container can get its network more than a minute after its start.
const databasePatience = 2 * time.Minute

// lacksNetwork is the only reason for which a job waits. If the server refuses it, the next run tries again.
func lacksNetwork(err error) bool {
	return pgconn.Timeout(err) || errors.Is(err, context.DeadlineExceeded) ||
		errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH)
}

// awaitDatabase opens the first pool of a process. It retries after the errors of waitsAfter, and the readiness says
// why. A mistake, such as a wrong password, ends the start at once.
func (p *process) awaitDatabase(ctx context.Context, o postgres.PoolOptions) (*postgres.Pool, error) {
	defer p.unfinishedStart.Store(&starting)
	deadline := time.Now().Add(tempo.Scale(databasePatience))
	var waits streak.Streak
	for failures := 0; ; failures++ {
		pool, err := wiring.OpenPool(ctx, p.cfg, o)
		if !p.waitsAfter(err) || ctx.Err() != nil || time.Now().After(deadline) {
			p.outage.End()
			return pool, err
		}
		p.outage.Begin()
		waits.Failed(p.log.Warn(), "connect to Postgres").Err(err).Msg("waiting for the database")
		waiting := starting
		waiting.Reason += ": waiting for the database: " + hint.Text(err)
		p.unfinishedStart.Store(&waiting)
		if err := backoff.Sleep(ctx, tempo.Scale(backoff.Wait(250*time.Millisecond, 3*time.Second, failures))); err != nil {
			return nil, err
		}
	}
}
