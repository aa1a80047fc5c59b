package postgres

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"syscall"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5/pgconn"
)

// Results of OutageCause.
const (
	// CauseDown covers each phase of a restart: the server ends its sessions, refuses connections, and starts up.
	CauseDown = "closed or refused"
	// CauseNoAnswer is any time-out.
	CauseNoAnswer    = "no answer"
	causeUnknownHost = "unknown host"
	causeWrongRole   = "not the primary"
)

// OutageCause returns how the connection to Postgres has failed, or "" if an error reports anything else. Two errors
// with the same cause differ only in who has noticed it.
//
// Unlike IsUnavailable, it accepts errors from any source: a refused connection to a receiver has no such cause. Nor
// has a refusal by a server that works, for example of a password or because it has too many clients.
func OutageCause(err error) string {
	switch e := err.(type) {
	case nil:
		return ""
	case *pgconn.ConnectError:
		return connectCause(e)
	case *pgconn.PgError:
		return refusalCause(e)
	case brokenError:
		return CauseDown
	case silentError, waitError:
		return CauseNoAnswer
	case interface{ Unwrap() []error }:
		return commonCause(err, e.Unwrap())
	}
	if cause := OutageCause(errors.Unwrap(err)); cause != "" {
		return cause
	}
	switch {
	case err == pgconn.ErrConnClosed:
		return CauseDown
	case err == ErrSilent, pgconn.Timeout(err) && !pgconn.Timeout(errors.Unwrap(err)):
		return CauseNoAnswer
	}
	return ""
}

// commonCause returns the cause of an error with several parts. The parts of errors.Join, one on each line, are
// separate failures, so all must have a cause. In any other error, one part explains the other.
func commonCause(err error, parts []error) (cause string) {
	isJoin := strings.HasPrefix(err.Error(), parts[0].Error()+"\n")
	for _, part := range parts {
		own := OutageCause(part)
		if own == "" && isJoin {
			return ""
		}
		if own != "" && (cause == "" || cause == CauseDown) {
			cause = own
		}
	}
	return cause
}

func connectCause(err *pgconn.ConnectError) string {
	if refusal, is := errors.AsType[*pgconn.PgError](err); is {
		return refusalCause(refusal)
	}
	switch {
	case errors.As(err, new(*net.DNSError)):
		return causeUnknownHost
	case errors.Is(err, pgconn.ErrReadOnlyConnection), errors.Is(err, pgconn.ErrStandbyConnection):
		return causeWrongRole
	case errors.Is(err, context.Canceled):
		return ""
	case pgconn.Timeout(err), errors.Is(err, context.DeadlineExceeded), errors.Is(err, syscall.ETIMEDOUT),
		errors.Is(err, syscall.EHOSTUNREACH), errors.Is(err, syscall.ENETUNREACH):
		return CauseNoAnswer
	case errors.As(err, new(brokenError)), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, pgconn.ErrConnClosed),
		errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET), lacksSocketFile(err):
		return CauseDown
	}
	return ""
}

// lacksSocketFile reports whether the Unix socket of a server is gone, as it is after a stop.
func lacksSocketFile(err error) bool {
	dial, is := errors.AsType[*net.OpError](err)
	return is && errors.Is(dial, syscall.ENOENT)
}

func refusalCause(refusal *pgconn.PgError) string {
	switch code := refusal.Code; {
	case code == pgerrcode.AdminShutdown, code == pgerrcode.CrashShutdown, code == pgerrcode.CannotConnectNow:
		return CauseDown
	case !pgerrcode.IsConnectionException(code) || refusal.Severity != "FATAL":
		return "" // A function may fail to reach another server, for example through dblink.
	case strings.Contains(refusal.Message, "server conn crashed"):
		return CauseDown
	}
	return refusal.Message // PgBouncer has one code for all its errors.
}

// waitError is a deadline that has passed while a statement waited for a connection.
type waitError struct{ error }

func (e waitError) Unwrap() error { return e.error }

// MarkWait takes the result of a wait for a connection to Postgres, and lets OutageCause recognize a passed deadline.
func MarkWait(err error) error {
	if err == context.DeadlineExceeded {
		return waitError{err}
	}
	return err
}

// brokenError is an error of a socket to Postgres. Without it, the end of that connection would look like the end of
// any other.
type brokenError struct{ err error }

func (e brokenError) Error() string { return e.err.Error() }
func (e brokenError) Unwrap() error { return e.err }

// markBroken wraps the errors by which the other side ends a connection. Time-outs must stay a net.Error for TLS.
func markBroken(err error) error {
	switch {
	case err == io.EOF:
		return brokenError{io.ErrUnexpectedEOF} // pgconn would replace io.EOF with this error.
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return brokenError{err}
	}
	return err
}
