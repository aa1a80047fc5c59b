package provision

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// whereAmI names the database and the running server. A copy of a server has its system identifier, but not its start.
const whereAmI = `SELECT format('database %I of the server that started at %s UTC', current_database(),
	to_char(pg_postmaster_start_time() AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US'))`

// checkReplication returns an error if no replication connection can be opened, or if it leads to another database than
// the ordinary connections. A slot that is created there would stay behind.
func checkReplication(ctx context.Context, db Database, _ Options) (string, error) {
	const tries = 3
	replicated, failure := locateReplication(ctx, db.Replication())
	for try := 1; try < tries && (postgres.IsInterrupted(failure) || pgconn.Timeout(failure)); try++ {
		_ = backoff.Sleep(ctx, 200*time.Millisecond) // The next try fails if ctx has ended.
		replicated, failure = locateReplication(ctx, db.Replication())
	}
	ordinary, err := postgres.Get[string](ctx, db, "identify the server", whereAmI)
	switch {
	case err != nil:
		return "", err
	case isServerFault(failure): // Without a hint, it doesn't count as a mistake in the set-up.
		return "", fmt.Errorf("replication connection: %w", failure)
	case postgres.IsInterrupted(failure):
		// Ordinary connections work, so this is a mistake in the set-up. Without %w it no longer counts as an interruption.
		return "", errorWithHint(replicationConnectionFix(failure), "replication connection: %v", failure)
	case failure != nil:
		return "", errorWithHint(replicationConnectionFix(failure), "replication connection: %w", failure)
	case ordinary == replicated:
		return "", nil
	}
	return "", errorWithHint("set database.replication_url to the same database and server as database.url",
		"the replication connection leads to %s, and database.url to %s", replicated, ordinary)
}

// isServerFault reports whether the server has refused a login for a reason that passes, such as a full disk or a
// shutdown. Poolers send internal errors for their own refusals, but only Postgres names its source file.
func isServerFault(err error) bool {
	refusal, is := errors.AsType[*pgconn.PgError](err)
	if !is || !errors.As(err, new(*pgconn.ConnectError)) {
		return false
	}
	switch code := refusal.Code; {
	case pgerrcode.IsInternalError(code):
		return refusal.File != ""
	case pgerrcode.IsInsufficientResources(code):
		return code != pgerrcode.TooManyConnections
	default:
		return pgerrcode.IsOperatorIntervention(code) || pgerrcode.IsSystemError(code)
	}
}

func locateReplication(ctx context.Context, config *postgres.Connector) (string, error) {
	conn, err := postgres.Connect(ctx, config)
	if err != nil {
		return "", err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	defer postgres.Watch(ctx, conn)()
	if _, err = pglogrepl.IdentifySystem(ctx, conn); err != nil {
		return "", fmt.Errorf("IDENTIFY_SYSTEM: %w", err)
	}
	results, err := conn.Exec(ctx, whereAmI).ReadAll()
	if err != nil {
		return "", err
	}
	return string(results[0].Rows[0][0]), nil
}

// replicationConnectionFix returns the hint for a replication connection that fails although ordinary ones work.
func replicationConnectionFix(err error) string {
	const iam = "; for an IAM login on RDS or Aurora, set rds.iam_auth_for_replication = 1 in the parameter group"
	if fix := hint.Of(err); fix != "" {
		return fix
	}
	if errors.Is(err, postgres.ErrStandby) {
		return "set database.replication_url to the primary: name all servers and add target_session_attrs=read-write"
	}
	switch postgres.Code(err) {
	case pgerrcode.InvalidPassword:
		return "check user and password in database.replication_url, if it is set" + iam
	case pgerrcode.InvalidAuthorizationSpecification:
		return replicationFix("the_relay's_role") + ", and allow it in pg_hba.conf" + iam
	case pgerrcode.InsufficientPrivilege:
		return replicationFix("the_relay's_role") + ", and allow it in pg_hba.conf"
	case pgerrcode.InvalidCatalogName:
		return "check the database name in database.replication_url"
	case pgerrcode.TooManyConnections:
		return "raise max_wal_senders and restart Postgres"
	}
	return "if database.url goes through a pooler such as PgBouncer or RDS Proxy, set database.replication_url to the " +
		"server itself; the server must support replication commands, which YugabyteDB may not"
}
