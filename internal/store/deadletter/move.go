package deadletter

import (
	"context"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// The functions of this file give stored deliveries other positions or names, within the caller's transaction.

const moveToFront = `UPDATE {schema}.dead_letters d SET commit_lsn = '0/1'::pg_lsn + r.rank, system_id = {this system},
		moved_from_lsn = coalesce(moved_from_lsn, commit_lsn), moved_from_system = coalesce(moved_from_system, system_id)
	FROM (SELECT id, dense_rank() OVER (ORDER BY commit_lsn)::numeric AS rank
		FROM {schema}.dead_letters WHERE state IN ('SCHEDULED', 'DEAD', 'DELAYED')) r
	WHERE d.id = r.id AND EXISTS (SELECT FROM {schema}.dead_letters
		WHERE state IN ('SCHEDULED', 'DEAD', 'DELAYED') AND commit_lsn > $1::text::pg_lsn AND {share})`

// MoveToFront moves all open deliveries before every position of the WAL, and keeps their order. It does so only if an
// open delivery of the shard is later than the position after. That happens when a database was restored on a server
// whose WAL begins earlier. Only the shard's own deliveries are compared, because other shards may be streaming.
func MoveToFront(ctx context.Context, tx pgx.Tx, schema string, shard sharding.Shard, after outbox.LSN) error {
	return postgres.Exec(ctx, tx, "move parked events before the slot's position",
		postgres.Expand(schema, moveToFront, "{this system}", identity.Current(schema),
			"{share}", shard.Condition("coalesce(aggregate_id, outbox_id)")), after)
}

const moveIntoBacklog = `UPDATE {schema}.dead_letters d SET commit_lsn = $1::text::pg_lsn, tx_index = b.seq
	FROM {schema}.backlog b WHERE b.slot_name = $2 AND b.outbox_id = d.outbox_id AND b.outbox IS NOT DISTINCT FROM d.outbox
		AND d.commit_lsn > $1::text::pg_lsn AND d.state IN ('SCHEDULED', 'DEAD', 'DELAYED') AND d.replay_id IS NULL`

// MoveIntoBacklog gives open deliveries of the stream the position that their outbox rows have in the owner's backlog.
// Otherwise later rows of the backlog would be parked before these deliveries.
func MoveIntoBacklog(ctx context.Context, tx pgx.Tx, schema, owner string, backlog outbox.LSN) error {
	return postgres.Exec(ctx, tx, "move parked events into the backlog",
		postgres.Expand(schema, moveIntoBacklog), backlog, owner)
}

// renameOutboxes computes lanes as Event.Lane does. It sets no column that a trigger watches.
const renameOutboxes = `UPDATE {schema}.dead_letters d SET outbox = nullif(n.new, ''),
		lane = (SELECT CASE WHEN length(bytes) > {longest lane} THEN 'sha256:' || encode(sha256(bytes), 'hex') ELSE key END
			FROM concat(nullif(n.new, '') || ':', d.aggregate_type, '/', d.aggregate_id) AS key,
				convert_to(key, pg_client_encoding()) AS bytes WHERE d.lane IS NOT NULL)
	FROM unnest($1::text[], $2::text[]) AS n (old, new) WHERE coalesce(d.outbox, '') = n.old`

// RenameOutboxes moves the deliveries of the outbox olds[i] to the name news[i]. No other transaction changes lanes
// until tx ends.
func RenameOutboxes(ctx context.Context, tx pgx.Tx, schema string, olds, news []string) error {
	if err := lockAllLanes(ctx, tx, schema); err != nil {
		return err
	}
	return postgres.Exec(ctx, tx, "rename outboxes in dead_letters",
		postgres.Expand(schema, renameOutboxes, "{longest lane}", strconv.Itoa(outbox.MaxLaneBytes)), olds, news)
}
