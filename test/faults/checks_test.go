package faults

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
)

// patience is how soon work must go on after a fault (G14).
const patience = 2 * time.Minute

// await waits until a step of the scenario has its result and the program has recovered from the faults so far. Each
// new fault restarts the clock. A condition that was true once is not checked again.
func (r *run) await(what string, condition func() bool) {
	r.t.Helper()
	r.log.printf("waiting until %s", what)
	began, isMet := time.Now(), false
	isDone := func() bool {
		if r.aborted.Err() != nil {
			r.t.Fatal(context.Cause(r.aborted))
		}
		isMet = isMet || condition()
		return isMet && r.pendingRecovery() == ""
	}
	for !await.Poll(5*time.Second, isDone) {
		if min(time.Since(began), time.Since(r.lastFaultAt())) > patience {
			r.t.Fatalf("work did not go on for %s\nstep: %s (done: %t)\nrecovery: %s",
				patience, what, isMet, cmp.Or(r.pendingRecovery(), "done"))
		}
	}
	r.progress = append(r.progress, time.Now())
}

// longestPause returns the longest time after the first fault in which neither a step ended nor another fault struck.
func (r *run) longestPause() (longest time.Duration) {
	var faults []time.Time
	for _, i := range r.struck() {
		faults = append(faults, *i.struckAt.Load())
	}
	times := slices.SortedFunc(slices.Values(slices.Concat(faults, r.progress)), time.Time.Compare)
	for n := 1; n < len(times); n++ {
		if len(faults) > 0 && !times[n-1].Before(faults[0]) {
			longest = max(longest, times[n].Sub(times[n-1]))
		}
	}
	return longest
}

// pendingRecovery returns what is missing since the last fault, or "". Without this check, the next step could hide
// a part that hangs: a restart, for example, ends any wait.
func (r *run) pendingRecovery() string {
	if !allOver(r.struck()) {
		return "the program has not given up the silent connection"
	}
	last := r.lastFaultAt()
	if r.relay == nil || last.IsZero() || r.isApplicationStopped {
		return ""
	}
	if r.ledger.matching(func(e *event) bool { return e.accepted > 0 && e.writtenAt.After(last) }) == nil {
		return "no event has arrived that was written after the fault"
	}
	return ""
}

// isTrue evaluates a condition in SQL. An error counts as false, because a table may not exist yet.
func (r *run) isTrue(condition string, args ...any) (result bool) {
	if err := r.Conn.QueryRow(r.t.Context(), "SELECT "+condition, args...).Scan(&result); err != nil {
		r.log.printf("%s: %v", condition, err)
	}
	return result
}

func (r *run) awaitSQL(condition string, args ...any) {
	r.t.Helper()
	r.await(condition, func() bool { return r.isTrue(condition, args...) })
}

func ids(events []*event) (all []string) {
	for _, e := range events {
		all = append(all, e.id())
	}
	return all
}

// awaitDelivered waits until the events have arrived and their rows are marked.
func (r *run) awaitDelivered(events ...*event) {
	r.t.Helper()
	r.await(fmt.Sprintf("the events of %s arrive", events[0].aggregate), func() bool {
		return r.ledger.all(events, func(e *event) bool { return e.accepted > 0 })
	})
	r.awaitSQL(`NOT EXISTS (SELECT FROM outbox_events WHERE id = ANY ($1) AND processed_at IS NULL)`, ids(events))
}

// awaitLetters waits until each of the events has a row of dead_letters in a state.
func (r *run) awaitLetters(state string, events ...*event) {
	r.t.Helper()
	r.awaitSQL(`count(DISTINCT outbox_id) = cardinality($1::text[]) FROM cdc_relay.dead_letters
		WHERE outbox_id = ANY ($1) AND state = '`+state+`'`, ids(events))
}

// awaitConfirmed waits until every slot that streams has passed the present end of the WAL.
func (r *run) awaitConfirmed() {
	r.t.Helper()
	end := database.One[string](r.t, r.Database, `SELECT pg_current_wal_flush_lsn()::text`)
	r.awaitSQL(`coalesce(bool_and(confirmed_flush_lsn >= $1::pg_lsn), false) FROM pg_replication_slots
		WHERE database = current_database()
		AND slot_name NOT IN (SELECT held_slot FROM cdc_relay.checkpoints WHERE held_slot IS NOT NULL)`, end)
}

// checkGuarantees checks the end of a run. The ledger has checked each request when it arrived.
func (r *run) checkGuarantees() {
	r.t.Helper()
	r.write("last", 1)
	r.await("no event is missing", func() bool { return r.ledger.matching((*event).isMissing) == nil })
	var delivered []string
	for _, e := range r.ledger.matching(func(e *event) bool { return e.accepted > 0 }) {
		delivered = append(delivered, e.id())
	}
	r.awaitSQL(`NOT EXISTS (SELECT FROM outbox_events WHERE id = ANY ($1) AND processed_at IS NULL)`, delivered)
	r.awaitConfirmed()
	r.awaitSQL(`NOT EXISTS (SELECT FROM cdc_relay.dead_letters WHERE state IN ('SCHEDULED', 'DEAD'))`)
	r.await("the relay is ready", r.relay.isReady)
	// A transaction that the program has abandoned would keep its locks, and hold back vacuum.
	r.awaitSQL(`NOT EXISTS (SELECT FROM pg_stat_activity WHERE datname = current_database() AND xact_start < $1)`,
		r.lastFaultAt())
}
