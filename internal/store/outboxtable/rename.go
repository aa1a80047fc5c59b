package outboxtable

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// Rename rewrites the relay's records as if some outboxes had always had other names. names maps an old Event.Outbox to
// the new one. All names change at once, so two outboxes can swap their names. Records that have a new name already are
// kept.
//
// No other transaction changes lanes until tx ends.
func Rename(ctx context.Context, tx pgx.Tx, schema string, names map[string]string) error {
	var olds, news []string
	for old, name := range names {
		if old != name {
			olds, news = append(olds, old), append(news, name)
		}
	}
	if len(olds) == 0 {
		return nil
	}
	if err := deadletter.RenameOutboxes(ctx, tx, schema, olds, news); err != nil {
		return err
	}
	for _, step := range []struct{ table, statement string }{
		{"settled", renameRecords},
		{"deliveries", renameRecords},
		{"replay_items", renameRecords},
		{"backlog", renameRecords},
		{"unmarked", renameUnmarked},
		{"skipped", renameSkipped},
		{"messages", renameMessages},
		{"erasures", renameErasures},
		{"withdrawn_events", renameWithdrawals},
	} {
		statement := postgres.Expand(schema, withNames+step.statement, "{table}", "{schema}."+step.table)
		if err := postgres.Exec(ctx, tx, "rename outboxes in "+step.table, statement, olds, news); err != nil {
			return err
		}
	}
	return nil
}

// withNames begins each statement. A prefix is the part of a key that names the outbox.
const withNames = `WITH renamed AS (SELECT old, new, coalesce(nullif(old, '') || ':', '') AS old_prefix,
	coalesce(nullif(new, '') || ':', '') AS new_prefix FROM unnest($1::text[], $2::text[]) AS n (old, new))`

const renameRecords = ` UPDATE {table} d SET outbox = nullif(n.new, '')
	FROM renamed n WHERE coalesce(d.outbox, '') = n.old`

const renameWithdrawals = ` UPDATE {table} d SET outbox = n.new FROM renamed n WHERE d.outbox = n.old`

const renameErasures = ` UPDATE {table} d SET outboxes = ARRAY(SELECT coalesce(n.new, name)
	FROM unnest(d.outboxes) AS name LEFT JOIN renamed n ON n.old = name) WHERE d.outboxes && $1::text[]`

// The remaining tables have the name in their primary key, which an UPDATE checks row by row, so that a swap would
// fail. Their rows are deleted and inserted again. Sorting or counting the deleted rows makes Postgres delete all rows
// before it inserts the first.

const renameUnmarked = `, moved AS (DELETE FROM {table} d USING renamed n WHERE coalesce(d.outbox, '') = n.old
		RETURNING n.new_prefix || substr(d.outbox_id, length(n.old_prefix) + 1), nullif(n.new, ''), d.stamp,
			d.reason, d.attempts, d.since, d.next_attempt_at)
	INSERT INTO {table} (outbox_id, outbox, stamp, reason, attempts, since, next_attempt_at)
	SELECT * FROM moved ORDER BY 1
	ON CONFLICT (outbox_id) DO UPDATE SET outbox = excluded.outbox, stamp = excluded.stamp, since = excluded.since`

const renameMessages = `, moved AS (DELETE FROM {table} d USING renamed n WHERE d.outbox = n.old
		RETURNING n.new, d.id, d.aggregate_type, d.aggregate_id, d.event_type, d.tenant, d.headers, d.payload, d.created_at)
	INSERT INTO {table} (outbox, id, aggregate_type, aggregate_id, event_type, tenant, headers, payload, created_at)
	SELECT * FROM moved ORDER BY 1, 2 ON CONFLICT DO NOTHING`

// renameSkipped has only the key to identify the outbox. A key belongs to the longest known name that it begins with.
//
// Ids can contain colons, so a key may also belong to an unknown outbox. For example, "a:1" can be an id in the unnamed
// outbox, or the id 1 in an unknown outbox a. Likewise "a:s.t:1" in outbox a can belong to a table s.t. Such a key is
// copied instead of moved, because a row that lost its record would be sent.
const renameSkipped = `, names AS (SELECT * FROM renamed
		UNION SELECT name, name, '', '' FROM {schema}.outboxes WHERE name <> ALL ($1) AND name <> ALL ($2)),
	keys AS (SELECT DISTINCT ON (d.outbox_id) d.outbox_id, d.stamp, d.skipped_at, n.*,
			substr(d.outbox_id, length(n.old_prefix) + 1) AS id
		FROM {table} d, string_to_array(d.outbox_id, ':') AS parts,
			generate_series(0, greatest(cardinality(parts) - 1, 0)) AS i, names n
		WHERE n.old = array_to_string(parts[1:i], ':') ORDER BY d.outbox_id, i DESC),
	moved AS (DELETE FROM {table} d USING keys k WHERE d.outbox_id = k.outbox_id AND k.old <> k.new
		AND k.id NOT LIKE CASE WHEN k.old = '' THEN '%:%' ELSE '%.%:%' END RETURNING 1)
	INSERT INTO {table} (outbox_id, stamp, skipped_at)
	SELECT DISTINCT ON (1) new_prefix || id, stamp, skipped_at FROM keys
	WHERE old <> new AND (SELECT count(*) FROM moved) >= 0
	ON CONFLICT (outbox_id) DO UPDATE SET stamp = excluded.stamp, skipped_at = excluded.skipped_at`
