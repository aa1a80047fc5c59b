package deadletter

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// eraseContent does to a row what Outcome.Erase does to an outcome.
const eraseContent = `payload = NULL, headers = NULL, reason = @erased, dead_reason = NULL, next_attempt_at = NULL,
	state = CASE d.state WHEN 'DELIVERED' THEN d.state ELSE 'DISCARDED' END,
	attempts = (SELECT coalesce(jsonb_agg(a - 'answer' - 'location'
			|| CASE WHEN a ->> 'error' <> '' THEN jsonb_build_object('error', @erased::text) ELSE '{}' END ORDER BY n), '[]')
		FROM jsonb_array_elements(d.attempts) WITH ORDINALITY AS each (a, n))`

// Erase removes the payloads, headers and responses of the rows d that meet a condition, and discards those that are
// not delivered. No other transaction changes lanes until tx ends.
func (s *Store) Erase(ctx context.Context, tx pgx.Tx, condition string, args pgx.NamedArgs) error {
	if err := lockAllLanes(ctx, tx, s.Schema); err != nil {
		return err
	}
	args["erased"] = outbox.ErasedReason
	_, err := s.changeState(ctx, tx, eraseContent, `ARRAY(SELECT d.id FROM {schema}.dead_letters d
		WHERE (d.payload IS NOT NULL OR d.reason <> @erased) AND (`+condition+`))`, args)
	return postgres.Failed("erase dead letters", err)
}
