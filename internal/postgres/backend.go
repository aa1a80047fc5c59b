package postgres

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
)

// backend identifies the server's process of a connection, so that another session is never mistaken for it.
type backend struct {
	pid         string
	seenAt      string // A later process can have the same pid.
	serverStart string // So can one of another server, after a failover.

	// A pooler lends a backend for one transaction. The transaction has its own application_name, which identifies it.
	pooled          bool
	transactionName string
}

// transactionNameKey is the context key of the name of the transaction that a statement begins.
type transactionNameKey struct{}

// ApplicationNameSQL is an expression for the application_name of the connection string. Behind a pooler, the setting
// has a number after it.
const ApplicationNameSQL = `split_part(current_setting('application_name'), ' #', 1)`

func (b *backend) condition() string {
	if b.transactionName != "" {
		return `a.application_name = ` + quoteLiteral(b.transactionName)
	}
	return `a.pid = ` + quoteLiteral(b.pid) + ` AND a.backend_start <= to_timestamp(` + quoteLiteral(b.seenAt) + `)
		AND extract(epoch FROM pg_postmaster_start_time()) = ` + quoteLiteral(b.serverStart)
}

// finding is the result of a look at a backend.
type finding int

const (
	backendWorks   finding = iota // also while it waits for a lock or a standby
	backendLost                   // gone, waiting for its client, or on a server that can't be reached
	backendUnknown                // The server or its pooler has no second connection to give.
)

// lookAtBackend returns whether the backend works. If it doesn't, {end} says whether to end it. A walsender that
// waits for WAL or for a standby doesn't count as working, because it would answer its client meanwhile.
//
// The server applies no idleLimit while it waits for the rest of a statement: for the data of a COPY, or for the
// parameters, which follow the text behind a pooler. So this statement returns the progress of each relay that blocks
// the backend in that state. It ends one that is past the limit, and has sent no data since the look that returned
// {progress}. That relay has frozen, or is gone while a proxy keeps its connection open.
//
// ROLE NONE returns to the login role, because only that may see and end its sessions.
const lookAtBackend = `SET LOCAL ROLE NONE;
	WITH own AS (SELECT pid, (wait_event IN ('ClientRead', 'ClientWrite')
			OR backend_type = 'walsender' AND wait_event_type IN ('Client', 'Activity')) IS NOT TRUE AS works
		FROM pg_stat_activity a WHERE usename = session_user AND {backend}),
	blockers AS (SELECT b.pid, b.query_start, concat_ws(' ', b.pid, b.query_start, c.bytes_processed) AS progress
		FROM own, pg_stat_activity b LEFT JOIN pg_stat_progress_copy c ON c.pid = b.pid
		WHERE b.pid = ANY (pg_blocking_pids(own.pid)) AND b.usename = session_user AND b.state = 'active'
			AND b.wait_event = 'ClientRead' AND (b.application_name ~ ' #[0-9a-f]{8}$'
				OR b.query ~* '^copy \S+\."?(dead_letters|deliveries(_\d)?)\M'))
	SELECT coalesce(bool_or(works), false), count(pg_terminate_backend(pid)) FILTER (WHERE {end} AND NOT works),
		(SELECT string_agg(progress, ',') FROM blockers),
		(SELECT count(pg_terminate_backend(pid)) FROM blockers
			WHERE query_start < now() - interval '{limit} ms' AND progress = ANY (string_to_array({progress}, ',')))
	FROM own`

// lookLimit bounds a look. The second connection can fall silent too.
const lookLimit = 3 * time.Second

// look looks at the socket's backend from a second connection. With end, it ends a backend that is lost. progress
// passes from one look to the next; see lookAtBackend.
func (s *socket) look(ctx context.Context, end bool, progress *string) finding {
	b := s.backend.Load()
	conn, release, err := s.secondConnection(ctx)
	switch {
	case RefusesLogins(err): // The backend ends with its server.
		return backendLost
	case Code(err) != "", errors.Is(err, errNoToken):
		return backendUnknown
	case b.pooled && pgconn.Timeout(err): // A pooler makes the second connection wait while all its backends work.
		return backendUnknown
	case err != nil:
		return backendLost
	}
	defer release()
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	query := Expand("", lookAtBackend, "{backend}", b.condition(), "{end}", strconv.FormatBool(end),
		"{limit}", milliseconds(tempo.Scale(idleLimit)), "{progress}", quoteLiteral(*progress))
	row, err := queryRow(ctx, conn, query)
	if err != nil {
		return backendUnknown
	}
	*progress = row[2]
	if row[0] == "t" {
		return backendWorks
	}
	return backendLost
}

// RefusesLogins reports whether an error says that the server starts or shuts down. PgBouncer passes no code on. It
// names server_login_retry if a login has failed and it has no connection to the server left.
func RefusesLogins(err error) bool {
	return Code(err) == pgerrcode.CannotConnectNow ||
		Code(err) == pgerrcode.ProtocolViolation && strings.Contains(err.Error(), "server_login_retry")
}

// IsFull reports whether an error says that the server or PgBouncer has no connection left.
func IsFull(err error) bool {
	return Code(err) == pgerrcode.TooManyConnections ||
		Code(err) == pgerrcode.ProtocolViolation && strings.Contains(err.Error(), "no more connections allowed")
}

// secondConnection opens a connection. If the server has none left, it borrows one of the socket's pool.
func (s *socket) secondConnection(ctx context.Context) (_ *pgconn.PgConn, release func(), err error) {
	conn, err := s.server.connectOrdinary(ctx, s.url)
	if err == nil {
		return conn, func() { conn.Close(ctx) }, nil
	}
	if Code(err) != pgerrcode.TooManyConnections || s.pool == nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	borrowed, refused := s.pool.pool.Acquire(ctx)
	if refused != nil {
		return nil, nil, err
	}
	return borrowed.Conn().PgConn(), borrowed.Release, nil
}
