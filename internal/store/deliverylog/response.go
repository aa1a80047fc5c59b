package deliverylog

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// selectLastFailure reads a bounded number of letters. In an outage the newest letters have had no attempt, but those
// that are due last have. An endpoint whose failures are permanent has no letter that is due.
const selectLastFailure = `SELECT d.attempts -> -1 FROM (
		(SELECT d.* FROM {schema}.dead_letters d WHERE {recipient} AND d.state = 'SCHEDULED'
			AND d.next_attempt_at IS NOT NULL ORDER BY d.next_attempt_at DESC LIMIT 25)
		UNION ALL (SELECT d.* FROM {schema}.dead_letters d WHERE {endpoint} ORDER BY {newest} LIMIT 25)) d
	WHERE {endpoint} AND d.state IN ('SCHEDULED', 'DEAD') AND d.attempts <> '[]' AND (d.deliver_at > now()) IS NOT TRUE
	ORDER BY (d.attempts -> -1 ->> 'at')::timestamptz DESC NULLS LAST LIMIT 1`

// LastFailure returns a recent attempt of an endpoint's undelivered events; the zero Attempt if it finds none.
func (l *Log) LastFailure(ctx context.Context, endpoint string) (outbox.Attempt, error) {
	found, err := postgres.Select(postgres.ByIndex(ctx), l.o.Database, "read the last failed attempt",
		pgx.RowTo[outbox.Attempt], l.sql(selectLastFailure), pgx.NamedArgs{"endpoint": endpoint, "recipient": endpoint})
	return postgres.First(found, err, nil)
}
