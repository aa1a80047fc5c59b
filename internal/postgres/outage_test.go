package postgres

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/test/ports"
)

func TestOutageCauseKnowsOnlyConnectionsToPostgres(t *testing.T) {
	t.Parallel()
	_, refused := pgconn.Connect(t.Context(), "postgres://relay@"+ports.Free(t)+"/app")
	_, noSocket := pgconn.Connect(t.Context(), "user=relay host="+t.TempDir())
	fatal := func(code, message string) error {
		return &pgconn.PgError{Severity: "FATAL", Code: code, Message: message}
	}
	shutdown, denied := fatal(pgerrcode.AdminShutdown, ""), &pgconn.PgError{Code: pgerrcode.InsufficientPrivilege}
	for name, c := range map[string]struct {
		err  error
		want string
	}{
		"refused":                {Failed("read", refused), CauseDown},
		"no socket file":         {noSocket, CauseDown},
		"shutdown":               {Failed("read", shutdown), CauseDown},
		"closed socket":          {Failed("read", markBroken(io.EOF)), CauseDown},
		"closed earlier":         {fmt.Errorf("%w: %w", errors.New("no transaction"), pgconn.ErrConnClosed), CauseDown},
		"two lost statements":    {errors.Join(refused, shutdown), CauseDown},
		"silence":                {silentError{}, CauseNoAnswer},
		"wait for a connection":  {MarkWait(context.DeadlineExceeded), CauseNoAnswer},
		"pooler":                 {fatal(pgerrcode.ProtocolViolation, "query_wait_timeout"), "query_wait_timeout"},
		"loss and another error": {Failed("save", errors.Join(shutdown, denied)), ""},
		"missing privilege":      {denied, ""},
		"wrong password":         {fatal(pgerrcode.InvalidPassword, ""), ""},
		"too many clients":       {fatal(pgerrcode.TooManyConnections, ""), ""},
		"foreign server":         {&pgconn.PgError{Severity: "ERROR", Code: pgerrcode.ConnectionFailure}, ""},
		"receiver refuses":       {&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}, ""},
		"body ends early":        {Failed("read the body", io.ErrUnexpectedEOF), ""},
		"handler times out":      {context.DeadlineExceeded, ""},
	} {
		if got := OutageCause(c.err); got != c.want {
			t.Errorf("%s: the cause is %q, want %q", name, got, c.want)
		}
	}
}
