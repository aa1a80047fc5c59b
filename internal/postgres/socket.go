package postgres

import (
	"context"
	"crypto/tls"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
)

// socket is a connection below TLS that knows when a byte has last moved.
type socket struct {
	net.Conn
	server *Server
	url    string // leads a second connection to the same backend
	pool   *Pool  // nil outside a pool
	opened time.Time

	session session // set only in a pool

	backend atomic.Pointer[backend] // nil until the session is set up
	calls   atomic.Int32            // of Read and Write, that have not returned
	movedAt atomic.Int64            // when a call last began or returned, in nanoseconds since opened
	sent    atomic.Int64            // bytes of the current statement
	starved atomic.Int64            // nanoseconds of the reads that have timed out since heardAt
	heardAt atomic.Int64            // when a byte last arrived, in nanoseconds since opened
	givenUp atomic.Bool
}

// watchSockets makes a config dial sockets.
func (s *Server) watchSockets(config *pgconn.Config, url string) {
	dial := config.DialFunc
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &socket{Conn: conn, server: s, url: url, opened: time.Now()}, nil
	}
}

// socketOf returns nil for a connection that another package has opened.
func socketOf(conn *pgconn.PgConn) *socket {
	below := conn.Conn()
	if encrypted, ok := below.(*tls.Conn); ok {
		below = encrypted.NetConn()
	}
	s, _ := below.(*socket)
	return s
}

// NetConn returns the connection of the operating system.
func (s *socket) NetConn() net.Conn { return s.Conn }

func (s *socket) Read(p []byte) (int, error) {
	began := s.note(+1)
	n, err := s.Conn.Read(p)
	ended := s.note(-1)
	if n > 0 {
		s.heardAt.Store(ended)
		s.starved.Store(0)
	} else {
		s.starved.Add(ended - began)
	}
	return n, s.explain(err)
}

// Write writes in parts, so that the progress of a large message shows.
func (s *socket) Write(p []byte) (written int, err error) {
	const part = 64 << 10
	for written < len(p) && err == nil {
		var n int
		s.note(+1)
		n, err = s.Conn.Write(p[written:min(len(p), written+part)])
		s.note(-1)
		written += n
	}
	s.sent.Add(int64(written))
	return written, s.explain(err)
}

// note counts a call that begins or returns, and returns the new movedAt.
func (s *socket) note(calls int32) int64 {
	now := int64(time.Since(s.opened))
	s.movedAt.Store(now)
	s.calls.Add(calls)
	return now
}

func (s *socket) explain(err error) error {
	if err != nil && s.givenUp.Load() {
		return silentError{}
	}
	return markBroken(err)
}

// silentError is ErrSilent as a net.Error. pgconn replaces some errors with "conn closed", but never a time-out.
type silentError struct{}

func (silentError) Error() string   { return ErrSilent.Error() }
func (silentError) Unwrap() error   { return ErrSilent }
func (silentError) Timeout() bool   { return true }
func (silentError) Temporary() bool { return false }

// The kernel accepts megabytes at once, and a slow network then needs time for them while nothing shows.
const (
	maxBuffered = 4 << 20
	slowestRate = 128 << 10 // bytes a second
)

// silence returns since when a connection has been silent, and whether an answer is overdue.
type silence func() (since time.Time, isOverdue bool)

// statementSilence is the silence of a statement, in which no byte moves in either direction.
func (s *socket) statementSilence() (since time.Time, _ bool) {
	waits := s.calls.Load() > 0
	since = s.opened.Add(time.Duration(s.movedAt.Load()))
	sending := time.Duration(min(s.sent.Load(), maxBuffered)) * time.Second / slowestRate
	return since, waits && time.Since(since) >= tempo.Scale(patience)+sending
}

// streamSilence is the silence of a replication stream. Its client keeps writing, reads with short deadlines, and may
// stop reading for long. So only the time in reads that got nothing counts.
func (s *socket) streamSilence() (since time.Time, _ bool) {
	waits := s.calls.Load() > 0
	return s.opened.Add(time.Duration(s.heardAt.Load())), waits && time.Duration(s.starved.Load()) >= streamPatience
}

// giveUp closes the connection, so that its calls fail with ErrSilent.
func (s *socket) giveUp() {
	s.givenUp.Store(true)
	if s.pool != nil {
		s.pool.pool.Reset() // The other connections have probably fallen silent too.
	}
	s.Conn.Close()
}
