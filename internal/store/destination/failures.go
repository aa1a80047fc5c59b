package destination

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Types of the events that the relay sends about dynamic destinations. Only a destination with an event type that
// begins with NoticePrefix receives them.
const (
	NoticePrefix  = "endpoint."
	EventFailing  = NoticePrefix + "failing"
	EventDisabled = NoticePrefix + "disabled"
)

// PausedByCustomer is the stored reason of a pause that began in the portal. Release 0.3.0 compares it, so it must not
// change.
const PausedByCustomer = "paused in the portal"

// These prefixes mark a state_reason that the relay has written. Release 0.3.0 compares them, so they must not change.
const (
	ReasonFailed     = "no delivery has succeeded since"
	ReasonOverflowed = "too many events were waiting"
)

// DisabledByRelay reports whether the relay has disabled the destination, and not an operator or an application.
func (r Row) DisabledByRelay() bool { return r.State == Disabled && r.HasRelayReason() }

// HasRelayReason reports whether StateReason is one for which the relay disables a destination.
func (r Row) HasRelayReason() bool {
	return strings.HasPrefix(r.StateReason, ReasonFailed) || strings.HasPrefix(r.StateReason, ReasonOverflowed)
}

// Failure is a destination that fails or was disabled.
type Failure struct {
	ID     string     `json:"endpoint_id"`
	Name   string     `json:"name"`
	Tenant string     `json:"tenant,omitempty"`
	URL    string     `json:"url"` // Its secrets are hidden.
	Since  *time.Time `json:"failing_since,omitempty"`
	Reason string     `json:"reason,omitempty"` // It says why the destination was disabled.
}

func scanFailure(row pgx.CollectableRow) (Failure, error) {
	f, err := pgx.RowToStructByPos[Failure](row)
	f.URL = HideURL(f.URL)
	return f, err
}

// ClaimWarnings returns destinations that have failed for at least a time: each once, until it has had a success.
func (s *Store) ClaimWarnings(ctx context.Context, after time.Duration) ([]Failure, error) {
	return postgres.Select(ctx, s.o.Database, "find failing destinations", scanFailure, s.sql(`
		UPDATE {schema}.destination_failures f SET warned = true FROM {schema}.destinations d
		WHERE `+failureOf+` AND d.state = 'ACTIVE' AND NOT f.warned AND f.since <= now() - make_interval(secs => $1)
		RETURNING d.id, d.name, coalesce(d.tenant, ''), d.url, f.since, ''`), after.Seconds())
}

// Disable disables a destination and returns it. It returns none if the destination is gone or disabled already.
func (s *Store) Disable(ctx context.Context, id, reason string) ([]Failure, error) {
	return postgres.Select(ctx, s.o.Database, "disable a destination", scanFailure, s.sql(`
		WITH d AS (UPDATE {schema}.destinations SET state = 'DISABLED', state_reason = $2
				WHERE id = $1 AND state <> 'DISABLED' RETURNING *),
			ended AS (DELETE FROM {schema}.destination_failures f USING d WHERE `+failureOf+` RETURNING f.since)
		SELECT id, name, coalesce(tenant, ''), url, (SELECT min(since) FROM ended), state_reason FROM d`), id, reason)
}

// Overflowing finds the tenants that have more than limit events parked, and returns for each the id of the destination
// with the most. An operator's pause is not held against the tenant: its events don't count, not even after the resume.
func (s *Store) Overflowing(ctx context.Context, limit int) ([]string, error) {
	return postgres.Select(ctx, s.o.Database, "count parked events by tenant", pgx.RowTo[string], s.sql(`
		WITH resumed AS (SELECT subject AS name, max(at) AS at FROM {schema}.audit
				WHERE action = 'destination.resume' AND actor NOT LIKE 'portal %' GROUP BY subject),
			parked AS (SELECT l.destination_id AS id, count(*) AS events
				FROM {schema}.dead_letters l LEFT JOIN resumed r ON r.name = l.destination
				WHERE l.state = 'SCHEDULED' AND l.deliver_at IS NULL AND l.created_at > coalesce(r.at, '-infinity') GROUP BY 1)
		SELECT (array_agg(d.id ORDER BY events DESC))[1] FROM parked JOIN {schema}.destinations d USING (id)
		WHERE d.tenant IS NOT NULL AND d.state = 'ACTIVE'
			AND NOT EXISTS (SELECT FROM {schema}.paused_destinations p WHERE p.reason <> $2 AND `+pauseOf+`)
		GROUP BY d.tenant HAVING sum(events) > $1::bigint`), limit, PausedByCustomer)
}

// Subscribers returns the active destinations that may want the relay's events about a destination: those without a
// tenant, and the others of its tenant. A customer's endpoint isn't notified about a queue or a private service.
func (s *Store) Subscribers(ctx context.Context, id string) ([]Row, error) {
	const operation = "find the subscribers of failure notices"
	about, err := postgres.Select(ctx, s.o.Database, operation, scanRow, s.sql(selectRows+` WHERE d.id = $1`), id)
	if err != nil || len(about) == 0 {
		return nil, err
	}
	rows, err := postgres.Select(ctx, s.o.Database, operation, scanRow, s.sql(selectRows+`
		WHERE d.id <> $1 AND d.state = 'ACTIVE' AND strpos(d.event_types::text, $2) > 0
			AND (d.tenant IS NULL OR d.tenant = $3)`), id, NoticePrefix, about[0].Tenant)
	if about[0].IsInternal() {
		rows = slices.DeleteFunc(rows, func(r Row) bool { return r.Tenant != nil && !r.IsInternal() })
	}
	return rows, err
}

// ClearFailures ends the failures of destinations, by their ids.
func (s *Store) ClearFailures(ctx context.Context, ids []string) error {
	if len(ids) == 0 {
		return nil
	}
	return s.exec(ctx, "delete the failures of destinations",
		`DELETE FROM {schema}.destination_failures f USING {schema}.destinations d WHERE d.id = ANY ($1) AND `+failureOf, ids)
}

// MarkFailures stores since when destinations fail, by their ids. A time that is already stored stays.
func (s *Store) MarkFailures(ctx context.Context, marks map[string]time.Time) error {
	if len(marks) == 0 {
		return nil
	}
	var ids []string
	var since []time.Time
	for id, at := range marks {
		ids, since = append(ids, id), append(since, at)
	}
	// The id stands for the name if a destination that was renamed still has the name here.
	return s.exec(ctx, "store the failing destinations", `
		INSERT INTO {schema}.destination_failures AS known (name, destination_id, since)
		SELECT CASE WHEN EXISTS (SELECT FROM {schema}.destination_failures o JOIN {schema}.destinations r
			ON r.id = o.destination_id
			WHERE o.name = d.name) THEN d.id ELSE d.name END, d.id, m.since
		FROM unnest($1::text[], $2::timestamptz[]) AS m (id, since) JOIN {schema}.destinations d USING (id)
		WHERE d.id NOT IN (SELECT d.id FROM {schema}.destination_failures f JOIN {schema}.destinations d ON `+failureOf+`)
		ORDER BY d.id
		ON CONFLICT (name) DO UPDATE SET destination_id = excluded.destination_id, since = excluded.since,
			warned = false WHERE known.destination_id IS DISTINCT FROM excluded.destination_id`, ids, since)
}

// failureOf is the condition under which failure f is one of destination d. A release without ids stores names alone;
// a failure from before the destination was created belongs to another one.
const failureOf = `(f.destination_id = d.id
	OR f.destination_id IS NULL AND f.name = d.name AND {schema}.destination_since(d.id) <= f.since)`

// Failing returns since when destinations fail, by their ids.
func (s *Store) Failing(ctx context.Context) (map[string]time.Time, error) {
	return postgres.Map[string, time.Time](ctx, s.o.Database, "read the failing destinations",
		s.sql(`SELECT d.id, f.since FROM {schema}.destination_failures f JOIN {schema}.destinations d ON `+failureOf))
}
