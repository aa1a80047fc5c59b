package relay

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// stall is a part of the work that makes no progress although there is something to do.
type stall struct {
	part   string
	since  time.Time
	reason string

	certain bool // It is reported without waiting for reportAfter.
}

// reportAfter is how long a stall lasts before the relay reports it.
const reportAfter = 30 * time.Second

// stalls tracks when each stall began. It is safe for concurrent use.
type stalls struct {
	mu    sync.Mutex
	found []stall // Causes come before their effects.
	// invisible explains a transaction that has been invisible for too long. It is reported before all others: if a
	// standby is away, the relay's own commits hang too.
	invisible string
}

// setInvisible sets the explanation, "" for none, and reports whether it has changed.
func (s *stalls) setInvisible(reason string) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	changed, s.invisible = s.invisible != reason, reason
	return changed
}

// update replaces the stalls with the current ones. An ongoing stall keeps its start time.
func (s *stalls) update(current []stall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, p := range current {
		for _, known := range s.found {
			if known.part == p.part && known.since.Before(p.since) {
				current[i].since = known.since
			}
		}
	}
	s.found = current
}

// seconds returns how long each part has been stalled; 0 if it makes progress.
func (s *stalls) seconds() map[string]float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := map[string]float64{"settling": 0, "reading": 0, "confirming": 0}
	for _, p := range s.found {
		all[p.part] = max(0, time.Since(p.since).Seconds())
	}
	return all
}

// reason explains the first stall that has lasted too long; "" if there is none.
func (s *stalls) reason() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.invisible != "" {
		return s.invisible
	}
	for _, p := range s.found {
		if p.certain || time.Since(p.since) > tempo.Scale(reportAfter) {
			return fmt.Sprintf("%s has been stalled since %s: %s", p.part, p.since.UTC().Format(time.RFC3339), p.reason)
		}
	}
	return ""
}

// newStallDetector returns a job that alerts when the relay stalls, and logs when it recovers.
func (r *Relay) newStallDetector() func(context.Context) error {
	stalled := false
	walsender := &walsenderWatch{unconfirmed: r.unconfirmed}
	return func(ctx context.Context) error {
		walsender.inspect = func(flushed outbox.LSN) (provision.Walsender, error) {
			ctx, cancel := context.WithTimeout(ctx, firstCheck)
			defer cancel()
			return provision.InspectWalsender(ctx, r.pool, r.o.Slot.Name(), flushed)
		}
		status := r.stream.Status()
		invisible := r.reportInvisible(ctx, status.Invisible)
		r.stalls.update(r.findStalls(status, walsender, time.Now()))
		reason := r.stalls.reason()
		switch {
		case stalled && reason == "":
			r.log.Info().Str("slot", r.o.Slot.Name()).Msg("the relay is no longer stalled")
		case !stalled && reason != "":
			r.log.Error().Str("slot", r.o.Slot.Name()).Str("reason", reason).Msg("the relay is stalled; see /readyz")
			if !invisible && status.Stuck.Times == 0 { // The others have an alert that names the transaction.
				r.alertSlot(alert.NotReady, "", reason)
			}
		}
		stalled = reason != ""
		return nil
	}
}

// findStalls returns the current stalls, causes first.
func (r *Relay) findStalls(status replication.Status, walsender *walsenderWatch, now time.Time) (found []stall) {
	add := func(part string, since time.Time, reason string) {
		found = append(found, stall{part: part, since: since, reason: reason})
	}
	if s := r.settler.Stalled(); !s.Since.IsZero() {
		add("settling", s.Since, hint.Text(s.Reason))
	}
	switch blocked, isBlocked := walsender.check(status, now); {
	case status.Stuck.Times > 0:
		add("reading", now, stuckReason(status.Stuck))
	case isInvisibleTooLong(status.Invisible):
		add("reading", status.Invisible.Since, "a committed transaction is not visible")
	case isBlocked:
		found = append(found, blocked)
	case status.State == replication.Streaming && status.Held:
		add("reading", now, "parked events have reached parking.max_rows")
	case !status.Failure.Since.IsZero() && status.State != replication.Standby:
		add("reading", status.Failure.Since, status.Failure.Reason)
	}
	if patience := r.dispatcher.MaxRoundTime(); status.InFlight > 0 && now.Sub(status.Settled) > patience {
		add("confirming", status.Settled.Add(patience), fmt.Sprintf("%d events are in flight, and none was settled since %s",
			status.InFlight, status.Settled.UTC().Format(time.RFC3339)))
	}
	return found
}

func stuckReason(s replication.Stuck) string {
	return fmt.Sprintf("the connection has ended %d times within transaction %s: %s", s.Times, s.LSN, s.Reason)
}

// invisibleAfter is how long a committed transaction may be invisible before the relay reports it. It is short because
// the application's commits hang too.
const invisibleAfter = 5 * time.Second

func isInvisibleTooLong(t replication.Invisible) bool {
	return !t.Since.IsZero() && time.Since(t.Since) > invisibleAfter
}

// reportInvisible reports a transaction that the stream has waited for too long, in the readiness and by an alert.
func (r *Relay) reportInvisible(ctx context.Context, t replication.Invisible) (reported bool) {
	if !isInvisibleTooLong(t) {
		r.stalls.setInvisible("")
		return false
	}
	if reason := r.explainInvisible(ctx, t); r.stalls.setInvisible(reason) {
		r.Stuck(replication.Stuck{LSN: t.LSN, Reason: reason})
	}
	return true
}

// standbysQuery uses only columns that a role without pg_read_all_stats may read. It leaves out the relay itself.
const standbysQuery = `SELECT current_setting('synchronous_standby_names'),
	ARRAY(SELECT DISTINCT application_name FROM pg_stat_replication
		WHERE application_name <> current_setting('application_name') ORDER BY 1)`

// explainInvisible says which transaction the stream waits for, and which standbys that one waits for.
func (r *Relay) explainInvisible(ctx context.Context, t replication.Invisible) string {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	transaction := fmt.Sprintf("transaction %d (commit %s)", t.XID, t.LSN)
	var required string
	var connected []string
	err := r.o.Watching.QueryRow(ctx, standbysQuery).Scan(&required, &connected)
	switch {
	case t.Failure != "":
		return fmt.Sprintf("can't check whether %s is visible: %s", transaction, t.Failure)
	case err != nil || required == "":
		return transaction + " is committed, but not yet known to be visible to other sessions"
	}
	return fmt.Sprintf("%s waits for a synchronous standby: synchronous_standby_names is '%s'; connected standbys: %s",
		transaction, required, cmp.Or(strings.Join(connected, ", "), "none"))
}
