package provision

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// Walsender says whether the server can send new commits from a slot.
type Walsender struct {
	Flushed outbox.LSN // the server's position at the time of the query
	Blocked error      // the cause and its hint, if it can't
}

// walsenderQuery uses only what a role without pg_read_all_stats may read. Columns of version 17 are read as JSON.
// From that version on, a failover slot gets only WAL that each slot in synchronized_standby_slots has confirmed.
// https://www.postgresql.org/docs/current/runtime-config-replication.html#GUC-SYNCHRONIZED-STANDBY-SLOTS
const walsenderQuery = `SELECT pg_current_wal_flush_lsn()::text,
	ARRAY(SELECT name || ', which ' || state
		FROM regexp_split_to_table(lower(current_setting('synchronized_standby_slots', true)), '[\s,"]+') name
		LEFT JOIN pg_replication_slots s ON s.slot_name = name,
		LATERAL (SELECT CASE WHEN s.slot_name IS NULL THEN 'does not exist'
			WHEN s.slot_type <> 'physical' THEN 'is not a physical slot'
			WHEN to_jsonb(s)->>'invalidation_reason' IS NOT NULL THEN 'is invalidated'
			WHEN NOT s.active THEN 'has no connected standby'
			WHEN s.restart_lsn < $2::text::pg_lsn THEN 'has a standby that is behind' END AS state) c
		WHERE name <> '' AND state IS NOT NULL AND to_jsonb(own)->>'failover' = 'true'),
	ARRAY(SELECT DISTINCT pid::text FROM unnest(pg_blocking_pids(own.active_pid)) pid)
	FROM (SELECT) one LEFT JOIN pg_replication_slots own ON own.slot_name = $1`

// InspectWalsender finds out whether new commits can reach the stream of a slot. A connected standby counts as a cause
// only if it has not confirmed flushed, which comes from an earlier call or is 0.
func InspectWalsender(ctx context.Context, q catalog.Querier, slot string, flushed outbox.LSN) (w Walsender, _ error) {
	var position string
	var standbys, blockers []string
	err := q.QueryRow(ctx, walsenderQuery, slot, flushed.String()).Scan(&position, &standbys, &blockers)
	if err == nil {
		w.Flushed, err = outbox.ParseLSN(position)
	}
	switch {
	case err != nil:
		return w, fmt.Errorf("look up what the walsender of slot %s waits for: %w", slot, err)
	case len(standbys) > 0:
		w.Blocked = errorWithHint("start or repair that standby, or remove its slot from synchronized_standby_slots and "+
			"reload the server; a promoted standby inherits this setting from its primary",
			"synchronized_standby_slots makes slot %s wait for %s", slot, strings.Join(standbys, "; and for "))
	case len(blockers) > 0:
		w.Blocked = errorWithHint("end the transaction of that process",
			"the walsender of slot %s waits for a lock of process %s",
			slot, strings.Join(blockers, ", "))
	}
	return w, nil
}

// checkStreamNotBlocked returns an error if new commits can't reach the stream of the slot.
func checkStreamNotBlocked(ctx context.Context, db Database, o Options) (string, error) {
	for _, slot := range o.SlotNames() {
		if w, err := InspectWalsender(ctx, db, slot, 0); err != nil || w.Blocked != nil {
			return "", cmp.Or(err, w.Blocked)
		}
	}
	return "not blocked", nil
}
