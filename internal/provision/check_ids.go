package provision

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgerrcode"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// sampledIDs is how many rows are searched for duplicate ids if no index prevents them.
const sampledIDs = 10_000

// checkIDs checks that each event has a unique id. Receivers drop a repeated id as a duplicate, and rows that share one
// are marked as processed together.
func checkIDs(ctx context.Context, db postgres.Database, o Options) (string, error) {
	table, err := catalog.Read(ctx, db, o.Table.Name)
	if errors.As(err, new(*catalog.KindError)) || errors.Is(err, catalog.ErrNoTable) || err == nil &&
		!table.Has(o.Table.Columns.ID) {
		// checkOutboxTable reports it.
		return "", nil
	}
	if err != nil {
		return "", err
	}
	keys, err := readKeys(ctx, db, table, o.Table.Columns.ID)
	if err != nil || keys.alone {
		return "", err
	}
	var twice *string
	err = db.QueryRow(ctx, fmt.Sprintf(`SELECT (SELECT id::text FROM (SELECT o.%s AS id FROM %s o LIMIT %d) s
		WHERE id IS NOT NULL GROUP BY id HAVING count(*) > 1 LIMIT 1)`,
		quote(o.Table.Columns.ID), o.Table.Name.Sanitize(), sampledIDs)).Scan(&twice)
	if postgres.Code(err) == pgerrcode.InsufficientPrivilege {
		// CheckGrants names the privilege.
		return "", fmt.Errorf("%w: this role can't read %s", errSkipped, o.Table.Name)
	}
	if err != nil {
		return "", fmt.Errorf("look for duplicate ids in %s: %w", o.Table.Name, err)
	}
	column := fmt.Sprintf("%s.%s", o.Table.Name, o.Table.Columns.ID)
	fix := "ALTER TABLE " + o.Table.Name.Sanitize() +
		" ADD COLUMN event_id uuid NOT NULL DEFAULT gen_random_uuid() UNIQUE;" +
		" then set outbox.columns.id to event_id"
	switch {
	case twice != nil && keys.shared && !keys.leaves && !hadSlot(ctx, db, o):
		return "", errorWithHint(fix, "%s is not unique, but only part of a key: several events have the id %s", column,
			*twice)
	case twice != nil:
		return "", &warning{errorWithHint(fix,
			"several rows of %s have the id %s: receivers drop all but the first as duplicates",
			o.Table.Name, *twice)}
	case keys.leaves:
		return "", nil
	case keys.timed:
		return "", checkFindsRow(ctx, db, o, table)
	}
	return "", &warning{errorWithHint(fmt.Sprintf("CREATE UNIQUE INDEX ON %s (%s)", o.Table.Name.Sanitize(),
		quote(o.Table.Columns.ID)),
		"no index keeps %s unique: receivers drop events with a known id as duplicates", column)}
}

// checkFindsRow warns if each mark has to read a whole table, because the key has another column before the id.
func checkFindsRow(ctx context.Context, q catalog.Querier, o Options, table catalog.Table) error {
	if !o.Table.Marked {
		return nil
	}
	finds, err := catalog.FindsRow(ctx, q, table, o.Table.Columns.ID)
	if err != nil || finds {
		return err
	}
	return &warning{errorWithHint(
		fmt.Sprintf("CREATE INDEX ON %s (%s)", o.Table.Name.Sanitize(), quote(o.Table.Columns.ID)),
		"no index finds a row of %s by its %s, so each mark reads the whole table", o.Table.Name, o.Table.Columns.ID)}
}

// hadSlot reports whether a relay with this configuration has run before.
func hadSlot(ctx context.Context, q catalog.Querier, o Options) (had bool) {
	err := q.QueryRow(ctx, o.Expand(`SELECT EXISTS (SELECT FROM {schema}.slot_state s
		WHERE `+slotstate.PhaseSQL+` <> 'CREATING')`)).Scan(&had)
	// The table doesn't exist before the first init.
	return had && err == nil
}

// keys describes the unique indexes of a table.
type keys struct {
	alone  bool // an index has only the id
	leaves bool // each partition has an index with only the id
	shared bool // an index has the id and other columns
	timed  bool // the other columns of such an index are times, as in a table that is partitioned by time
}

// uniqueKeys returns the fields of keys for table $1 and its id column $2. $3 are its columns with times.
const uniqueKeys = `WITH keys AS NOT MATERIALIZED (
		SELECT i.indrelid AS relid, ARRAY(SELECT coalesce(a.attname::text, '') FROM generate_series(0, i.indnkeyatts - 1) n
			LEFT JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[n] ORDER BY n) AS columns
		FROM pg_index i WHERE i.indisunique AND i.indisvalid AND i.indpred IS NULL)
	SELECT bool_or(cardinality(columns) = 1) IS TRUE,
		(SELECT bool_and(EXISTS (SELECT FROM keys k WHERE k.relid = t.relid AND k.columns = ARRAY[$2::text]))
			FROM pg_partition_tree($1::oid::regclass) t WHERE t.isleaf AND t.level > 0) IS TRUE,
		bool_or(cardinality(columns) > 1) IS TRUE,
		bool_or(array_remove(columns, $2) <@ $3::text[]) IS TRUE
	FROM keys WHERE relid = $1::oid AND $2 = ANY (columns)`

func readKeys(ctx context.Context, q catalog.Querier, table catalog.Table, id string) (k keys, err error) {
	var times []string
	for name, column := range table.Columns {
		if isTime(column.Base) {
			times = append(times, name)
		}
	}
	err = q.QueryRow(ctx, uniqueKeys, table.OID, id, times).Scan(&k.alone, &k.leaves, &k.shared, &k.timed)
	return k, postgres.Failed("look up unique indexes", err)
}
