package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// resetSession is DISCARD ALL for the inside of a transaction. It keeps the prepared statements, which pgx relies on.
// Deferred triggers run first, so that they still see the settings of the code that has caused them.
const resetSession = `SET CONSTRAINTS ALL IMMEDIATE; CLOSE ALL; DISCARD TEMP; DISCARD SEQUENCES; UNLISTEN *;
	SELECT pg_catalog.pg_advisory_unlock_all(); RESET SESSION AUTHORIZATION; RESET ROLE; RESET ALL; `

// SaveSession returns the statements that undo what a user's function may do to the session of a transaction.
//
// The connection of another package can have settings that Postgres doesn't list, and that a reset would lose. The
// statements then restore only the role and search_path.
func SaveSession(ctx context.Context, tx pgx.Tx) (restore string, err error) {
	s := socketOf(tx.Conn().PgConn())
	if s == nil || s.pool == nil {
		return Get[string](ctx, tx, "read the session's settings", `SELECT format('SET CONSTRAINTS ALL IMMEDIATE;
			SELECT pg_catalog.set_config(''role'', %L, false), pg_catalog.set_config(''search_path'', %L, false)',
			current_setting('role'), current_setting('search_path'))`)
	}
	if s.session.pooled {
		return resetSession + s.session.local(s.backend.Load().transactionName), nil
	}
	return resetSession + s.session.statements("SET "), nil
}
