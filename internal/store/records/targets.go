package records

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// storedTargets stores the targets of receipts in the transaction of their entries, without a statement in each.
//
// A transaction may fail after its statement. So a target counts as stored only when a later statement has found it.
// That knowledge ends after targetsLifetime, because a restore can take the row away, and because used_at must be
// renewed.
type storedTargets struct {
	found   map[int64]bool
	foundAt time.Time
	needed  map[int64]*outbox.Target // by the current batch
}

const targetsLifetime = time.Minute

func (s *storedTargets) need(t *outbox.Target, now time.Time) {
	if s.found == nil || now.Sub(s.foundAt) > targetsLifetime {
		s.found, s.foundAt = make(map[int64]bool), now
	}
	if t == nil || s.found[t.ID] {
		return
	}
	if s.needed == nil {
		s.needed = make(map[int64]*outbox.Target)
	}
	s.needed[t.ID] = t
}

// TargetColumns are the fields of an outbox.Target, in their order.
const TargetColumns = `id, address, body, is_batch, source, transform, transform_sha256, payload_version, conversions`

// storeTargets returns the targets that it didn't have to write. It writes in the order of the ids, since the relays of
// other shards write the same rows.
const storeTargets = `WITH needed AS (SELECT u.*, EXISTS (SELECT FROM {schema}.delivery_targets t
			WHERE t.id = u.id AND t.used_at > now() - interval '1 hour' OFFSET 0) AS is_stored
		FROM unnest($1::bigint[], $2::text[], $3::text[], $4::boolean[], $5::text[], $6::text[], $7::text[], $8::text[],
			$9::bytea[]) AS u (` + TargetColumns + `)),
	written AS (INSERT INTO {schema}.delivery_targets (` + TargetColumns + `)
		SELECT ` + TargetColumns + ` FROM needed WHERE NOT is_stored ORDER BY id
		ON CONFLICT (id) DO UPDATE SET used_at = now())
	SELECT id FROM needed WHERE is_stored`

func (s *storedTargets) store(ctx context.Context, tx pgx.Tx, schema string) error {
	if len(s.needed) == 0 {
		return nil
	}
	var ids []int64
	var addresses, bodies, sources, transforms, digests, versions []string
	var conversions [][]byte
	var batches []bool
	for id, t := range s.needed {
		ids, addresses, bodies = append(ids, id), append(addresses, t.Address), append(bodies, t.Body)
		batches, sources = append(batches, t.IsBatch), append(sources, t.Source)
		transforms, digests = append(transforms, t.Transform), append(digests, t.TransformSHA256)
		versions, conversions = append(versions, t.PayloadVersion), append(conversions, t.Conversions)
	}
	s.needed = nil
	found, err := postgres.Select(ctx, tx, "store the addresses of deliveries", pgx.RowTo[int64],
		postgres.Expand(schema, storeTargets), ids, addresses, bodies, batches, sources, transforms, digests, versions,
		conversions)
	for _, id := range found {
		s.found[id] = true
	}
	return err
}

// isUnusedTarget is true a day after the entries of target t should have left the log. They may stay longer: a segment
// expires as a whole, and a checkpoint can hold entries.
const isUnusedTarget = `t.used_at < now() - make_interval(secs => $1) * 1.5 - interval '1 day'`

// deleteTargets reads the old end of the log if a target is unused. That end is empty unless something holds it.
const deleteTargets = `DELETE FROM {schema}.delivery_targets t WHERE ` + isUnusedTarget + `
	AND t.id NOT IN (SELECT DISTINCT d.target_id FROM {schema}.deliveries d WHERE d.target_id IS NOT NULL
		AND d.delivered_at < now() - make_interval(secs => $1) * 1.5
		AND EXISTS (SELECT FROM {schema}.delivery_targets t WHERE ` + isUnusedTarget + `))`

func (c *Trimmer) trimTargets(ctx context.Context, kept float64) error {
	return c.targets.Do(func() error {
		return postgres.Exec(ctx, c.o.Database, "delete the addresses of expired deliveries", c.sql(deleteTargets), kept)
	})
}
