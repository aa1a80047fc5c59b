package deadletter

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/statistics"
)

// Count returns how many events are parked. Delayed events never count: many can become due at once, and stopping the
// stream would then hold up live events for rows that are already stored.
func (s *Store) Count(ctx context.Context) (int, error) {
	return postgres.Get[int](ctx, s.Database, "count parked events",
		s.sql(`SELECT count(*) FROM {schema}.dead_letters d WHERE state = 'SCHEDULED' AND deliver_at IS NULL AND {share}`))
}

// Latest returns the highest id, which bounds an action to the dead letters that exist.
func (s *Store) Latest(ctx context.Context) (int64, error) {
	return postgres.Get[int64](ctx, s.Database, "look for the latest dead letter",
		s.sql(`SELECT coalesce(max(id), 0) FROM {schema}.dead_letters`))
}

// atInvalid is the condition for the rows of invalid dynamic destinations, which no relay claims.
const atInvalid = `coalesce(d.destination_id, '') IN (SELECT r.id FROM {schema}.destinations r
	WHERE r.state = 'INVALID')`

// atPaused is the condition for the rows of paused destinations.
const atPaused = `{recipient of d} IN (SELECT coalesce(nullif(p.destination_id, ''), p.name)
	FROM {schema}.paused_destinations p)`

// ParkedEvents counts the parked events of one destination.
type ParkedEvents struct {
	Destination string
	Due         int
	Tried       int        // events attempted or parked since the given time
	Next        *time.Time // nil if all events wait behind others
	Invalid     int        // due events that wait until their destination is corrected
	Claimed     int        // events that a leader is sending

	// The stored state of the destination:
	Paused bool
	Health health.Health
}

// hadOnlyCatchUp is the condition that the one attempt at d since @since was a catch-up, which the relay has made by
// itself. The letter is where it was before, so it doesn't count as tried.
const hadOnlyCatchUp = `coalesce(d.next_attempt_at = d.caught_up_for
	AND (d.attempts -> -2 ->> 'at')::timestamptz < @since, false)`

// ParkedEvents returns the destinations at which something is due, or was tried or parked since a time. A delayed
// event counts if it was due by that time, or was tried.
func (s *Store) ParkedEvents(ctx context.Context, since time.Time) ([]ParkedEvents, error) {
	return postgres.Select(ctx, s.Database, "count parked events", pgx.RowToStructByPos[ParkedEvents],
		s.sql(`SELECT destination,
			count(*) FILTER (WHERE next_attempt_at <= @now), count(*) FILTER (WHERE updated_at >= @since), min(next_attempt_at),
			count(*) FILTER (WHERE next_attempt_at <= @now AND `+atInvalid+`), count(*) FILTER (WHERE claimed),
			bool_or(`+atPaused+`), `+statistics.HealthSQL("max({recipient of d})")+`
		FROM (SELECT destination, destination_id, greatest(next_attempt_at, c.until) AS next_attempt_at, updated_at,
					c.term IS NOT NULL AS claimed
				FROM {schema}.dead_letters d LEFT JOIN {schema}.claims c ON c.letter_id = d.id
				WHERE state = 'SCHEDULED' AND (next_attempt_at <= @now OR c.until IS NOT NULL
					OR updated_at >= @since AND NOT `+hadOnlyCatchUp+`)
				AND (deliver_at IS NULL OR deliver_at <= @since OR attempt_count > 0)
			UNION ALL SELECT destination, destination_id, deliver_at, NULL, false FROM {schema}.dead_letters
				WHERE state = 'DELAYED' AND deliver_at <= @since) d
		GROUP BY 1 ORDER BY 1`),
		pgx.NamedArgs{"now": s.Now(), "since": since})
}
