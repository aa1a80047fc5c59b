package postgres

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
)

// ErrLocked means that another session has a lock.
var ErrLocked = errors.New("another process has the lock")

// WhileLocked waits for an advisory lock, and holds it while work runs. That occupies one connection of the pool.
//
// The lock lasts only while this process is heard: the server ends its session after idleLimit without a statement. If
// the session ends, so does the context of work.
//
// https://www.postgresql.org/docs/current/explicit-locking.html#ADVISORY-LOCKS
func (p *Pool) WhileLocked(ctx context.Context, key int64, work func(context.Context) error) error {
	return p.whileLocked(ctx, `pg_advisory_{xact}lock($1) IS NOT NULL`, key, work)
}

// IfUnlocked is WhileLocked, except that it returns ErrLocked instead of waiting.
func (p *Pool) IfUnlocked(ctx context.Context, key int64, work func(context.Context) error) error {
	return p.whileLocked(ctx, `pg_try_advisory_{xact}lock($1)`, key, work)
}

// whileLocked takes the lock for the session or, behind a pooler, for a transaction that stays open. Direct connections
// don't hold a transaction open, because monitoring often ends sessions that are idle in one for long.
func (p *Pool) whileLocked(ctx context.Context, lock string, key int64, work func(context.Context) error) error {
	if p.Pooled() {
		tx, err := p.Begin(ctx)
		if err != nil {
			return Failed("take a lock", err)
		}
		defer tx.Rollback(context.WithoutCancel(ctx)) // If that fails, the connection is lost, and the lock with it.
		return hold(ctx, tx.Conn(), Expand("", `SELECT `+lock, "{xact}", "xact_"), key, work)
	}
	conn, err := p.pool.Acquire(ctx)
	if err != nil {
		return Failed("take a lock", err)
	}
	defer conn.Release()
	defer func() {
		ctx := context.WithoutCancel(ctx)
		if _, err := conn.Exec(ctx, `SELECT pg_advisory_unlock_all(); SET idle_session_timeout = 0`); err != nil {
			conn.Conn().Close(ctx) // Closing releases the lock, too.
		}
	}()
	limit := ` FROM set_config('idle_session_timeout', ` + quoteLiteral(milliseconds(idleLimit)) + `, false)`
	return hold(ctx, conn.Conn(), Expand("", `SELECT `+lock+limit, "{xact}", ""), key, work)
}

func hold(ctx context.Context, conn *pgx.Conn, lock string, key int64, work func(context.Context) error) error {
	held, err := Get[bool](ctx, conn, "take a lock", lock, key)
	if err != nil {
		return err
	}
	if !held {
		return ErrLocked
	}
	working, stop := context.WithCancel(ctx)
	var lost error
	var renewing sync.WaitGroup
	renewing.Go(func() {
		defer stop()
		for lost == nil && backoff.Sleep(working, idleLimit/6) == nil {
			_, lost = conn.Exec(ctx, `-- keep the lock`)
		}
	})
	err = work(working)
	stop()
	renewing.Wait()
	if lost != nil && errors.Is(err, context.Canceled) && ctx.Err() == nil {
		return fmt.Errorf("keep a lock: %w", lost)
	}
	return err
}
