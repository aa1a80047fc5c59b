package slotstate

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// A takeover repeats the requests that the leader has not recorded. So a process leaves a free slot to a leader that is
// probably about to connect again:
//
//	the leader has reserved the slot        until the reservation ends
//	the leader has left                     not at all
//	this process has lost the database      for outageGrace after it is back, because the leader may have lost it too
//	this process has seen the stream end    for streamGrace, in case only that connection has broken
//
// The leader's heartbeat is no guide: it is fresh after kill -9, and old after an outage.

const (
	reservation = 5 * time.Second
	outageGrace = 8 * time.Second
	streamGrace = time.Second
)

// Intent is what the last leader has saved about its next connection.
type Intent struct {
	IsReserved bool
	HasLeft    bool // Its stream has ended in an orderly way, or the slot has never had a leader.
}

// AllowsTakeover reports whether a process may try to get the slot. freeFor is the time since the process has seen the
// slot become free.
func (i Intent) AllowsTakeover(followsOutage bool, freeFor time.Duration) bool {
	return !i.IsReserved && (i.HasLeft || !followsOutage && freeFor >= streamGrace)
}

// isReserved is the condition that the leader of slot s connects again on purpose.
const isReserved = `coalesce(s.reserved_until > now(), false)`

// LeadersIntent reads the Intent of the slot's last leader.
func (t *Term) LeadersIntent(ctx context.Context) (i Intent, _ error) {
	err := t.db.QueryRow(ctx, t.sql(`SELECT `+isReserved+`, s.streamer IS NULL OR s.stopped
		FROM (SELECT) one LEFT JOIN {schema}.slot_state s ON s.slot_name = $1`), t.slot).Scan(&i.IsReserved, &i.HasLeft)
	return i, postgres.Failed(fmt.Sprintf("look up the leader of slot %q", t.slot), err)
}

// IsStreamed reports whether a slot is active, or is between two connections of a leader that reconnects on purpose. It
// returns false after an error.
func IsStreamed(ctx context.Context, db postgres.Querier, schema, slot string) bool {
	isStreamed, _ := postgres.Get[bool](ctx, db, "look up slot "+slot, postgres.Expand(schema,
		`SELECT r.active OR `+isReserved+` FROM pg_replication_slots r
		LEFT JOIN {schema}.slot_state s ON s.slot_name = r.slot_name WHERE r.slot_name = $1`), slot)
	return isStreamed
}

// Reserve keeps other terms from beginning until the leader's next connection, but at most for a few seconds.
func (t *Term) Reserve(ctx context.Context) error {
	return postgres.Exec(ctx, t.db, fmt.Sprintf("reserve slot %q", t.slot), t.sql(`UPDATE {schema}.slot_state
		SET reserved_until = clock_timestamp() + make_interval(secs => @seconds)
		WHERE slot_name = @slot AND starts_with(streamer, @term) AND NOT making`),
		pgx.NamedArgs{"slot": t.slot, "term": t.Token(), "seconds": reservation.Seconds()})
}

// Outage is the last time in which a process could not use the database. The zero value has none, and it is safe for
// concurrent use.
type Outage struct {
	mu      sync.Mutex
	lasts   bool
	endedAt time.Time
}

// Begin notes that the database has not answered.
func (o *Outage) Begin() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lasts = true
}

// End notes that the database has answered.
func (o *Outage) End() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.lasts {
		o.lasts, o.endedAt = false, time.Now()
	}
}

// IsRecent reports whether other processes may still be on their way back from the same outage.
func (o *Outage) IsRecent() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.lasts || time.Since(o.endedAt) < outageGrace
}
