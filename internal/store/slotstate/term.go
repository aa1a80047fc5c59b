package slotstate

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Term is the time in which one relay leads a slot. Only the leader sends the slot's events, claims its letters and
// records outcomes. The term has a random token, and holds while the column streamer begins with that token.
//
//	Waiting ──► Leading ──► Ended
//
//	Waiting to Leading   Begin: the relay's connection has got the slot; takeover.go says when it may try.
//	                     BeginIfVacant: no process can stream, and the last leader has no heartbeat.
//	Leading to Ended     A confirmation finds another token in the column, or finds the database restored.
//
// A term outlives connections, restarts of the server, and the slot itself. It never returns from Ended: the process
// drops the relay with all that it has in memory, and builds another with a new Term. A leader that stops stays
// Leading, and keeps the slot until its requests are recorded.
//
// A Term is safe for concurrent use.
type Term struct {
	db     postgres.Executor
	sql    postgres.Expander
	slot   string
	ended  chan struct{}
	asking chan struct{} // full while Await asks the server

	process   string
	random    string // not a UUID: the trigger require_conversions refuses those
	walsender atomic.Uint32

	mu          sync.Mutex
	state       TermState
	confirmedAt time.Time // when the last confirming statement began
	seen        progress  // the highest that a confirmation has read
}

// TermState is the state of a Term.
type TermState int

// The states of a Term.
const (
	Waiting TermState = iota // The relay is a standby, and sends nothing.
	Leading
	Ended
)

// ErrTermEnded means that the relay is no longer the leader.
var ErrTermEnded = errors.New("another process leads the slot, or the database was restored")

// NewTerm returns a Term that is Waiting. process is the id under which the process saves its heartbeats.
func NewTerm(db postgres.Executor, schema, slot, process string) *Term {
	return &Term{
		db: db, sql: postgres.NewExpander(schema), slot: slot, process: process, random: rand.Text(),
		ended: make(chan struct{}), asking: make(chan struct{}, 1),
	}
}

// SetWalsender sets the server process of the relay's latest replication connection.
func (t *Term) SetWalsender(pid uint32) { t.walsender.Store(pid) }

// Token returns the beginning of the column streamer, which is "process:random/connection server-start".
func (t *Term) Token() string { return t.process + ":" + t.random + "/" }

// State returns the state as of the last statement.
func (t *Term) State() TermState {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state
}

// IsLeading reports whether the state is Leading.
func (t *Term) IsLeading() bool { return t.State() == Leading }

// Done returns a channel that is closed when the state is Ended.
func (t *Term) Done() <-chan struct{} { return t.ended }

// move makes a transition, unless the term has left the state from.
func (t *Term) move(from, to TermState) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.state != from {
		return
	}
	t.state = to
	if to == Ended {
		close(t.ended)
	}
}

// beginTerm keeps the server's start time, which belongs to the last stream. FOR UPDATE waits for the transactions that
// hold the previous term; an update alone would not.
const beginTerm = `UPDATE {schema}.slot_state SET streamer = @term::text || coalesce(substring(streamer FROM ' .*'), '')
	WHERE slot_name = (SELECT slot_name FROM {schema}.slot_state s WHERE slot_name = @slot AND {condition} FOR UPDATE)`

// hasNoRival is the condition that no other relay has slot s, or has reserved it. The relay may have been suspended
// since it connected, and must not end the term of the process that has taken over. The slot may be free, because a
// walsender that fails releases it before the relay has read the error.
const hasNoRival = `NOT ` + isReserved + ` AND NOT EXISTS (SELECT FROM pg_replication_slots r
	WHERE r.slot_name = s.slot_name AND r.active_pid <> @walsender)`

// Begin is called by each connection that has got the slot. The first begins the term. Later ones confirm it, because
// another process may have led in between.
func (t *Term) Begin(ctx context.Context) error {
	if t.State() == Waiting {
		if err := t.beginIf(ctx, hasNoRival, pgx.NamedArgs{"walsender": t.walsender.Load()}); err != nil {
			return err
		}
	}
	return t.Confirm(ctx)
}

// isVacant is the condition under which slot s has no leader. After a restart of the server, the leader gets time for
// its first heartbeat. While a slot is created, an update of its row would make the creation fail.
const isVacant = `NOT s.making
	AND NOT EXISTS (SELECT FROM pg_replication_slots r WHERE r.slot_name = s.slot_name AND r.active)
	AND pg_postmaster_start_time() < now() - make_interval(secs => @uptime)
	AND NOT EXISTS (SELECT FROM {schema}.instances i WHERE starts_with(s.streamer, i.id || ':') AND i.id::text <> @process
		AND i.seen_at > now() - make_interval(secs => @timeout))`

// BeginIfVacant begins the term of a relay that can't stream, if no other process streams, and the last leader has
// saved no heartbeat for timeout.
func (t *Term) BeginIfVacant(ctx context.Context, timeout time.Duration) error {
	return t.beginIf(ctx, isVacant, pgx.NamedArgs{
		"process": t.process, "timeout": timeout.Seconds(), "uptime": tempo.Scale(timeout).Seconds(),
	})
}

func (t *Term) beginIf(ctx context.Context, condition string, args pgx.NamedArgs) error {
	args["term"], args["slot"] = t.Token(), t.slot
	tag, err := t.db.Exec(ctx, t.sql(beginTerm, "{condition}", condition), args)
	if err != nil {
		return fmt.Errorf("begin to lead slot %q: %w", t.slot, err)
	}
	if tag.RowsAffected() > 0 {
		t.move(Waiting, Leading)
	}
	return nil
}

// CurrentTermsSQL is an expression for the array of the tokens of all terms that hold.
const CurrentTermsSQL = `ARRAY(SELECT ` + tokenSQL + ` FROM {schema}.slot_state s WHERE s.streamer LIKE '%/%')`

// tokenSQL is an expression for the token in row s.
const tokenSQL = `substring(s.streamer FROM '^.*/')`
