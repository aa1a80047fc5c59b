package records

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// RenameOutboxes rewrites the records as if some outboxes had always had other names.
func RenameOutboxes(ctx context.Context, tx pgx.Tx, n outboxtable.Renaming) error {
	return n.Apply(ctx, tx, ` UPDATE {schema}.settled`+outboxtable.SetRenamedSQL,
		` UPDATE {schema}.deliveries`+outboxtable.SetRenamedSQL, renameUnmarked, renameSkipped, renameMessages,
		` UPDATE {schema}.withdrawn_events d SET outbox = n.new FROM renamed n WHERE d.outbox = n.old`)
}

// These tables have the name in their primary key, which an UPDATE checks row by row, so that a swap would
// fail. Their rows are deleted and inserted again. Sorting or counting the deleted rows makes Postgres delete all rows
// before it inserts the first.

const renameUnmarked = `, moved AS (DELETE FROM {schema}.unmarked d USING renamed n
		WHERE coalesce(d.outbox, '') = n.old
		RETURNING n.new_prefix || substr(d.outbox_id, length(n.old_prefix) + 1), nullif(n.new, ''), d.stamp,
			d.reason, d.attempts, d.since, d.next_attempt_at)
	INSERT INTO {schema}.unmarked (outbox_id, outbox, stamp, reason, attempts, since, next_attempt_at)
	SELECT * FROM moved ORDER BY 1
	ON CONFLICT (outbox_id) DO UPDATE SET outbox = excluded.outbox, stamp = excluded.stamp, since = excluded.since`

const renameMessages = `, moved AS (DELETE FROM {schema}.messages d USING renamed n WHERE d.outbox = n.old
		RETURNING n.new, d.id, d.aggregate_type, d.aggregate_id, d.event_type, d.tenant, d.headers, d.payload, d.created_at)
	INSERT INTO {schema}.messages
		(outbox, id, aggregate_type, aggregate_id, event_type, tenant, headers, payload, created_at)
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
		FROM {schema}.skipped d, string_to_array(d.outbox_id, ':') AS parts,
			generate_series(0, greatest(cardinality(parts) - 1, 0)) AS i, names n
		WHERE n.old = array_to_string(parts[1:i], ':') ORDER BY d.outbox_id, i DESC),
	moved AS (DELETE FROM {schema}.skipped d USING keys k WHERE d.outbox_id = k.outbox_id AND k.old <> k.new
		AND k.id NOT LIKE CASE WHEN k.old = '' THEN '%:%' ELSE '%.%:%' END RETURNING 1)
	INSERT INTO {schema}.skipped (outbox_id, stamp, skipped_at)
	SELECT DISTINCT ON (1) new_prefix || id, stamp, skipped_at FROM keys
	WHERE old <> new AND (SELECT count(*) FROM moved) >= 0
	ON CONFLICT (outbox_id) DO UPDATE SET stamp = excluded.stamp, skipped_at = excluded.skipped_at`
