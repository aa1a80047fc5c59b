package postgres

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
)

// A NAT gateway or a load balancer can drop a connection and still acknowledge its packets. The client then waits for
// an answer, the backend waits for the client, and the backend's locks stay. A slow statement looks the same to the
// client, so no time limit can tell the two apart. One rule replaces such limits:
//
//	If no byte has moved for 5 s while a statement waits, a second connection looks at the backend.
//	A backend that works may take as long as it needs.
//	If the backend is gone or waits for the client, and is so again 2 s later, the connection is dead.
//
// The second look ends the backend, which releases its locks, and the statement fails with ErrSilent. If the client
// itself is gone, the server ends the session: see idleLimit.

const (
	patience     = 5 * time.Second
	confirmAfter = 2 * time.Second  // The first look may have come while the answer was on its way.
	maxPause     = 20 * time.Second // between two looks at a backend that works
	// streamPatience replaces patience for a stream, whose client asks for an answer at least every 8 s.
	streamPatience = 10 * time.Second
	// blindLimit applies while the server answers, but refuses the second connection.
	blindLimit = time.Minute
)

// ErrSilent means that a connection was given up because nothing arrived, although the server had nothing left to do.
var ErrSilent = errors.New("the connection to the database has fallen silent")

type delayKey struct{}

// WithDelay announces that the statements under ctx take a time on purpose. No second connection looks at them before.
func WithDelay(ctx context.Context, delay time.Duration) context.Context {
	return context.WithValue(ctx, delayKey{}, delay)
}

// Watch applies the rule for silent connections until done is called. A Pool watches its statements by itself, so only
// calls of a PgConn's methods need Watch. It does nothing for a connection that another package has opened.
func Watch(ctx context.Context, conn *pgconn.PgConn) (done func()) {
	s := socketOf(conn)
	if s == nil {
		return func() {}
	}
	s.sent.Store(0)
	delay, _ := ctx.Value(delayKey{}).(time.Duration)
	watching, cancel := context.WithCancel(context.Background())
	timer := time.AfterFunc(delay+tempo.Scale(patience), func() { s.supervise(watching, s.statementSilence) })
	return func() {
		timer.Stop()
		cancel()
	}
}

// WatchStream is Watch for a connection of Connect that streams. A walsender can be silent for minutes while it decodes
// a large transaction of any table, and another connection would only begin that work again.
func WatchStream(conn *pgconn.PgConn) (done func()) {
	s := socketOf(conn)
	watching, cancel := context.WithCancel(context.Background())
	go s.supervise(watching, s.streamSilence)
	return cancel
}

// supervise returns when ctx ends, or when it has given up the connection.
func (s *socket) supervise(ctx context.Context, silent silence) {
	var suspected time.Time // the beginning of the silence in which a look has found a dead connection
	var blindSince time.Time
	var progress string
	for pause := time.Duration(0); backoff.Sleep(ctx, pause) == nil && ctx.Err() == nil; {
		pause = tempo.Scale(confirmAfter)
		since, isOverdue := silent()
		if !isOverdue {
			blindSince = time.Time{}
			continue
		}
		isSecondLook := since.Equal(suspected)
		found := s.look(ctx, isSecondLook, &progress)
		if found != backendUnknown || blindSince.IsZero() {
			blindSince = time.Now()
		}
		switch {
		case found == backendWorks:
			suspected, pause = time.Time{}, min(max(time.Since(since)/4, tempo.Scale(patience)), maxPause)
		case found == backendLost && !isSecondLook:
			suspected = since
		case found == backendLost, time.Since(blindSince) > blindLimit:
			if latest, _ := silent(); ctx.Err() == nil && latest.Equal(since) { // An answer may have come during the look.
				s.giveUp()
				return
			}
		}
	}
}

// tracer watches the statements of a pool. It implements the tracers of pgx for queries and COPY.
type tracer struct{}

type doneKey struct{}

func (tracer) start(ctx context.Context, conn *pgx.Conn) context.Context {
	if name, begins := ctx.Value(transactionNameKey{}).(string); begins {
		socketOf(conn.PgConn()).backend.Store(&backend{transactionName: name, pooled: true})
	}
	return context.WithValue(ctx, doneKey{}, Watch(ctx, conn.PgConn()))
}

func (tracer) end(ctx context.Context) {
	if done, ok := ctx.Value(doneKey{}).(func()); ok {
		done()
	}
}

func (t tracer) TraceQueryStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	return t.start(ctx, conn)
}

func (t tracer) TraceCopyFromStart(ctx context.Context, conn *pgx.Conn, _ pgx.TraceCopyFromStartData) context.Context {
	return t.start(ctx, conn)
}

func (t tracer) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryEndData) { t.end(ctx) }

func (t tracer) TraceCopyFromEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceCopyFromEndData) {
	t.end(ctx)
}
