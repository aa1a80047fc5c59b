package faults

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// explainFailure names the faults of a failed run, and how to repeat them.
func (r *run) explainFailure(s scenario) {
	if !r.t.Failed() {
		return
	}
	// A named test may have a scenario of its own.
	isSelectable := slices.ContainsFunc(scenarios, func(other scenario) bool { return other.name == s.name })
	var text strings.Builder
	var all []string
	for _, i := range r.struck() {
		all = append(all, i.kind.name+":"+i.statement.id())
		fmt.Fprintln(&text, i)
		if isSelectable {
			fmt.Fprintf(&text, "    alone: %s=%s/%s\n", selectionVariable, s.name, all[len(all)-1])
		}
	}
	if isSelectable && len(all) > 1 {
		fmt.Fprintf(&text, "together: %s=%s/%s\n", selectionVariable, s.name, strings.Join(all, ","))
	}
	r.logTables()
	path, err := r.log.save()
	if err != nil {
		path = err.Error()
	}
	r.t.Logf("the run had %d faults; its log: %s\n%s", len(all), path, &text)
}

// logTables logs what may explain why work has not gone on.
func (r *run) logTables() {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // A table may be locked.
	defer cancel()
	for _, rows := range []string{
		`SELECT pid, state, wait_event, xact_start, pg_blocking_pids(pid), left(query, 100) FROM pg_stat_activity
			WHERE datname = current_database()`,
		`SELECT slot_name, active_pid, confirmed_flush_lsn, pg_current_wal_lsn() FROM pg_replication_slots`,
		`SELECT id, event_type FROM outbox_events WHERE processed_at IS NULL LIMIT 10`,
		`SELECT outbox_id, state, reason, next_attempt_at FROM cdc_relay.dead_letters LIMIT 10`,
	} {
		var text string
		err := r.Conn.QueryRow(ctx, `SELECT coalesce(json_agg(r)::text, 'no rows') FROM (`+rows+`) r`).Scan(&text)
		if err != nil {
			text = err.Error()
		}
		r.log.printf("%s:\n%s", rows, text)
	}
}
