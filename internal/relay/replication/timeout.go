package replication

import (
	"context"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
)

// If a leader's host vanishes, its slot stays active until wal_sender_timeout, and no standby can take over. Other
// tools ask for a high value, or for 0, so the stream lowers the value for its own session. tcp_user_timeout is no
// alternative: it also ends a healthy stream whose window is full.

const maxTimeout = 20 * time.Second

// unlessFromURL selects the setting, unless the user has set it for this connection.
const unlessFromURL = ` FROM pg_settings WHERE name = 'wal_sender_timeout' AND source <> 'client'`

// capTimeout lowers the session's wal_sender_timeout to maxTimeout.
//
// If connections keep ending at one position, the cap may be the cause: the server gives no reason for a time-out. The
// session then keeps the server's value, until it has confirmed the WAL that exists now.
func (s *session) capTimeout(ctx context.Context) error {
	if s.timeout > 0 && s.timeout <= maxTimeout {
		return nil
	}
	isStuck := s.stream.stuck.Times > 1
	query := fmt.Sprintf(`SELECT set_config(name, '%d', false)`, maxTimeout.Milliseconds())
	if isStuck {
		query = `SELECT ` + identity.FlushedLSN
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	results, err := s.conn.Exec(ctx, query+unlessFromURL).ReadAll()
	switch {
	case err != nil || len(results[0].Rows) == 0:
	case isStuck:
		s.uncappedUntil, err = outbox.ParseLSN(string(results[0].Rows[0][0]))
	default:
		s.timeout = maxTimeout
	}
	return postgres.Failed("set wal_sender_timeout", err)
}

// needsCap reports whether a session without the cap has passed the cause.
func (s *session) needsCap() bool { return s.uncappedUntil != 0 && s.confirmed > s.uncappedUntil }

// noteSilence makes CheckWalsender look at a walsender that may have timed out.
func (s *session) noteSilence(now time.Time) {
	if now.Sub(s.heard) > 2*s.connection.statusInterval() {
		s.stream.unheard.Store(s.pid)
	}
}

// CheckWalsender ends the connection if its walsender has lost the slot. It sends a query only after a silence.
//
// If the server has timed out during a loss of packets, TCP can take a minute to report that. A standby would have
// taken over by then.
func (s *Stream) CheckWalsender(ctx context.Context) {
	pid := s.unheard.Load()
	if pid == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 4*time.Second)
	defer cancel()
	hasSlot, err := postgres.Get[bool](ctx, s.options.Database, "look up the walsender",
		`SELECT EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = $1)`, pid)
	// After an error, the next call tries again. The end of a connection resets unheard.
	if err == nil && s.unheard.CompareAndSwap(pid, 0) && !hasSlot {
		s.Yield(fmt.Sprintf("walsender %d no longer has the slot", pid))
	}
}
