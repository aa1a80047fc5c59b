package inbox

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/inboxkey"
)

// eraseEvents keeps the ids and the hashes of body and tenant, by which duplicates are recognized. No action
// reopens an event with the outcome ERASED, and a worker that has claimed such an event can't write its result.
var eraseEvents = ` i SET payload = '` + outbox.ErasedPayload + `', body = NULL, headers = NULL, last_error = NULL,
		flagged = NULL, status = 'PROCESSED', outcome = 'ERASED', processed_at = coalesce(i.processed_at, localtimestamp),
		next_attempt_at = NULL, claimed_until = NULL,
		history = (SELECT coalesce(jsonb_agg(jsonb_strip_nulls(jsonb_build_object(
				'at', h -> 'at', 'attempt', h -> 'attempt', 'what', h -> 'what')) ORDER BY n), '[]')
			FROM jsonb_array_elements(CASE jsonb_typeof(i.history) WHEN 'array' THEN i.history END)
				WITH ORDINALITY AS each (h, n))
			|| (jsonb_build_object('at', now(), 'what', 'ERASED') || ` + inboxkey.ErasedTenantSQL() + `)
	WHERE i.id = ANY ($1::text[]::uuid[]) AND i.outcome IS DISTINCT FROM 'ERASED'`

// Erase removes the content, the original and the variants of some events. No handler gets these events afterwards.
func (m *Manager) Erase(ctx context.Context, ids []string) error {
	const operation = "erase inbound events"
	hasVariants, err := postgres.Get[bool](ctx, m.db, operation, `SELECT EXISTS (`+findVariants+`)`, m.schema)
	if err != nil {
		return err
	}
	return postgres.Failed(operation, pgx.BeginFunc(ctx, m.db, func(tx pgx.Tx) error {
		// The update waits for a correction. Only a later statement sees the original that this has kept.
		_, err := tx.Exec(ctx, `UPDATE `+m.table+eraseEvents, ids)
		if err == nil && hasVariants {
			_, err = tx.Exec(ctx, `DELETE FROM `+m.variants.table+` WHERE event_id = ANY ($1::text[]::uuid[])`, ids)
		}
		return err
	}))
}
