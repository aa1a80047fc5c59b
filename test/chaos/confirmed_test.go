package chaos

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
)

// selectConfirmed returns the position that all slots have confirmed, and no row while one is missing or has a backlog.
const selectConfirmed = `SELECT min(s.confirmed_flush_lsn)::text FROM cdc_relay.slot_state st
	LEFT JOIN pg_replication_slots s USING (slot_name)
	HAVING count(*) >= coalesce((SELECT number FROM cdc_relay.shards), 1)
	AND bool_and(s.slot_name IS NOT NULL AND st.finished_at IS NOT NULL
	AND s.confirmed_flush_lsn > st.until_lsn)`

// selectRecorded returns the events $1 whose positions $2 are confirmed at $3, and whether each has a record. None is
// older than $4.
//
// To find one id in the delivery log, Postgres reads thousands of rows. So the log is read last, and once for all.
const selectRecorded = `SELECT u.id, CASE WHEN u.id LIKE '%-%' THEN
		EXISTS (SELECT FROM outbox_events o WHERE o.id = u.id::uuid AND o.processed_at IS NOT NULL OFFSET 0) ELSE false END
		OR EXISTS (SELECT FROM cdc_relay.dead_letters d WHERE d.outbox_id = u.id AND d.destination = 'main' OFFSET 0)
		OR EXISTS (SELECT FROM cdc_relay.backlog b WHERE b.outbox_id = u.id OFFSET 0)
		OR EXISTS (SELECT FROM cdc_relay.slot_state WHERE finished_at IS NULL)
		OR u.id = ANY (ARRAY(SELECT unnest($1::text[])
			INTERSECT SELECT outbox_id FROM cdc_relay.deliveries WHERE destination = 'main' AND delivered_at >= $4))
	FROM unnest($1::text[], $2::text[]) AS u (id, lsn) WHERE u.lsn::pg_lsn <= $3::text::pg_lsn`

// watchConfirmed keeps checking that the slot has not confirmed past an unsettled event. It returns the violations
// when ctx ends.
func (h *history) watchConfirmed(ctx context.Context, url string, r *arrivals) (violations []string) {
	s := &session{url: url}
	repeat(ctx, 100*time.Millisecond, func() {
		violations = append(violations, h.checkConfirmed(context.WithoutCancel(ctx), s, r)...)
	})
	return violations
}

// checkConfirmed reads the confirmed position and then the rows: every event before the position must be settled. The
// backlog of a recreated slot precedes its position by design, so it is ignored until it is finished. The
// records of an event that is older than the retention may be gone, so the receiver must have that event instead.
func (h *history) checkConfirmed(ctx context.Context, s *session, r *arrivals) (violations []string) {
	const limit = 500
	h.mu.Lock()
	recent := append([]bound(nil), h.bounds[:min(len(h.bounds), limit)]...)
	h.mu.Unlock()
	ids, lsns := make([]string, len(recent)), make([]string, len(recent))
	began := make(map[string]time.Time, len(recent))
	earliest := time.Now()
	for i, b := range recent {
		if b.at.Before(earliest) {
			earliest = b.at
		}
		began[b.id] = b.at
		ids[i], lsns[i] = b.id, b.lsn
	}
	conn := s.connect(ctx)
	// With the statistics of a quiet time, this check would read whole tables, and take the relays' processor time.
	if _, err := conn.Exec(ctx, `SET enable_seqscan = off; SET jit = off`); err != nil {
		return nil
	}
	var confirmed string
	err := conn.QueryRow(ctx, selectConfirmed).Scan(&confirmed)
	if err != nil {
		return nil // no slot, or its backlog is still being sent
	}
	rows, err := conn.Query(ctx, selectRecorded, ids, lsns, confirmed, earliest)
	if err != nil {
		return nil
	}
	settled := make(map[string]bool)
	var id string
	var is bool
	if _, err := pgx.ForEachRow(rows, []any{&id, &is}, func() error {
		settled[id] = true
		if !is && (time.Since(began[id]) < retention || !r.has(id)) {
			violations = append(violations, fmt.Sprintf("%s at %s", id, confirmed))
		}
		return nil
	}); err != nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	kept := h.bounds[:0:0]
	for _, b := range h.bounds {
		if !settled[b.id] {
			kept = append(kept, b)
		}
	}
	h.bounds = kept
	return violations
}
