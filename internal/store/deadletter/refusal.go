package deadletter

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// isOutage reads only the nearest followers, and the letters whose attempts come next. The followers' state is
// tested twice: once as the index of lanes has it, and once in a form that no other index matches.
const isOutage = `SELECT coalesce((SELECT coalesce(d.event_type, '') = ANY (h.event_types)
		AND greatest(h.succeeded_at, @succeeded::timestamptz) < d.created_at
		AND (NOT EXISTS (SELECT FROM (SELECT f.event_type FROM {schema}.dead_letters f
					WHERE {recipient of f} = h.recipient AND f.lane = d.lane AND f.state IN ('SCHEDULED', 'DEAD')
						AND (f.commit_lsn, f.tx_index) > (d.commit_lsn, d.tx_index)
						AND coalesce(f.state = 'SCHEDULED', false)
					ORDER BY f.commit_lsn, f.tx_index LIMIT 1000) follower
				WHERE follower.event_type IS DISTINCT FROM d.event_type)
			OR EXISTS (SELECT FROM (SELECT f.event_type, f.attempt_count, f.created_at FROM {schema}.dead_letters f
					WHERE {recipient of f} = h.recipient AND f.state = 'SCHEDULED' AND f.next_attempt_at IS NOT NULL
					ORDER BY f.next_attempt_at LIMIT 1000) other
				WHERE other.event_type IS DISTINCT FROM d.event_type AND coalesce(other.event_type, '') = ANY (h.event_types)
					AND other.attempt_count > 0 AND greatest(h.succeeded_at, @succeeded::timestamptz) < other.created_at))
	FROM {schema}.dead_letters d JOIN {schema}.destination_health h ON h.recipient = {recipient of d}
	WHERE d.id = @letter), false)`

// IsOutage judges a broker's refusal of a letter that may concern only that message. succeededAt is the destination's
// last success in this process, which may not be saved yet. The refusal is an outage if
//
//   - the event's type has reached the destination before, and
//   - nothing has succeeded there since the event was parked, and
//   - no event of another type waits behind it, or another type that has worked before is being refused too.
//
// For example, the route of order.created is removed on purpose, and order.paid waits behind such an event. Only the
// death of order.created lets order.paid show that the broker works. The price: if a real outage meets only such
// orders, their first events still die.
func (q *Queue) IsOutage(ctx context.Context, letter int64, succeededAt time.Time) (bool, error) {
	return postgres.Get[bool](postgres.ByIndex(ctx), q.Database, "judge the refusal of a parked event",
		q.sql(isOutage, "{recipient of f}", outbox.RecipientSQL("f")),
		pgx.NamedArgs{"letter": letter, "succeeded": succeededAt})
}
