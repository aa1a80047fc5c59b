package postgres

import (
	"cmp"
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
)

// connectSession opens a connection that keeps its session, as LISTEN needs. The error is ErrPooled if it would not.
func (c *Connector) connectSession(ctx context.Context, adapt func(*pgconn.Config)) (*pgconn.PgConn, error) {
	return c.server.connect(ctx, c.url(), func(ctx context.Context, conn *pgconn.PgConn, s session) error {
		if s.pooled {
			if err := c.checkOwnSession(ctx, conn, s.pid); err != nil {
				return err
			}
		}
		return execute(ctx, conn, s.statements("SET "))
	}, adapt)
}

// checkOwnSession distinguishes a proxy from a pooler; both report their own ids. Behind a proxy, conn keeps the
// session with the given id, and a second connection gets another session, which ends with it.
func (c *Connector) checkOwnSession(ctx context.Context, conn *pgconn.PgConn, pid string) error {
	var second session
	other, err := c.server.connect(ctx, c.url(), func(_ context.Context, _ *pgconn.PgConn, s session) error {
		second = s
		return nil
	}, func(*pgconn.Config) {})
	if err != nil {
		return err
	}
	if err := other.Close(ctx); err != nil || second.pid == pid {
		return cmp.Or(err, ErrPooled)
	}
	const tries, pause = 20, 100 * time.Millisecond
	for range tries {
		row, err := queryRow(ctx, conn,
			`SELECT pg_backend_pid(), EXISTS (SELECT FROM pg_stat_activity WHERE pid = `+quoteLiteral(second.pid)+`)`)
		if err != nil || row[0] != pid {
			return cmp.Or(err, ErrPooled)
		}
		if row[1] == "f" {
			return nil
		}
		_ = backoff.Sleep(ctx, pause) // The next query fails if ctx has ended.
	}
	return ErrPooled
}
