package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// sampledIDs is how many rows are searched for ids that occur twice, where no index rules it out.
const sampledIDs = 10_000

// checkIDs finds out whether each event has an id of its own. Receivers drop a repeated id as a duplicate, and rows
// that share one are marked as processed together.
func checkIDs(ctx context.Context, db Database, o Options) (string, error) {
	table, err := catalog.Read(ctx, db, o.Outbox)
	if errors.As(err, new(*catalog.KindError)) || errors.Is(err, catalog.ErrNoTable) || err == nil &&
		!table.Has(o.Columns.ID) {
		return "", nil // the check of the table reports it
	}
	if err != nil {
		return "", err
	}
	keys, err := readKeys(ctx, db, table, o.Columns.ID)
	if err != nil || keys.alone {
		return "", err
	}
	var twice *string
	var empty bool
	err = db.QueryRow(ctx, fmt.Sprintf(`SELECT (SELECT id::text FROM (SELECT o.%s AS id FROM %s o LIMIT %d) s
		WHERE id IS NOT NULL GROUP BY id HAVING count(*) > 1 LIMIT 1),
		NOT EXISTS (SELECT FROM %[2]s)`, quote(o.Columns.ID), o.Outbox.Sanitize(), sampledIDs)).Scan(&twice, &empty)
	if postgres.Code(err) == codeInsufficientPrivilege {
		return "", nil // the check of privileges reports it
	}
	if err != nil {
		return "", fmt.Errorf("look for ids that occur twice in %s: %w", o.Outbox, err)
	}
	column := fmt.Sprintf("%s.%s", o.Outbox, o.Columns.ID)
	fix := "ALTER TABLE " + o.Outbox.Sanitize() + " ADD COLUMN event_id uuid NOT NULL DEFAULT gen_random_uuid() UNIQUE;" +
		" then set outbox.columns.id to event_id"
	switch {
	case twice != nil && keys.shared && !keys.leaves && !hadSlot(ctx, db, o):
		return "", hint.Wrap(fmt.Errorf("%s is not unique, it is a part of a key: several events have the id %s", column,
			*twice), fix)
	case twice != nil:
		return "", &doubt{hint.Wrap(fmt.Errorf("several rows of %s have the id %s: "+
			"receivers drop all but the first as duplicates",
			o.Outbox, *twice), fix)}
	case keys.leaves || keys.timed:
		return "", nil
	case keys.first && empty && !hadSlot(ctx, db, o): // no rows show that the ids are unique nevertheless
		return "", hint.Wrap(fmt.Errorf("%s is not unique, it is only the first part of a key", column), fix)
	}
	return "", &doubt{hint.Wrap(fmt.Errorf("no index keeps %s unique: receivers drop events with a known id as duplicates",
		column),
		fmt.Sprintf("CREATE UNIQUE INDEX ON %s (%s)", o.Outbox.Sanitize(), quote(o.Columns.ID)))}
}

// hadSlot reports whether a relay with this configuration has run before.
func hadSlot(ctx context.Context, q catalog.Querier, o Options) (had bool) {
	err := q.QueryRow(ctx, `SELECT EXISTS (SELECT FROM `+pgx.Identifier{o.Schema, "slot_state"}.Sanitize()+`
		WHERE NOT making)`).Scan(&had)
	return had && err == nil // there is no such table before the first init
}

// keys describes the unique indexes of a table.
type keys struct {
	alone  bool // an index has only the id
	leaves bool // each partition has an index with only the id
	shared bool // an index has the id and other columns
	first  bool // such an index begins with the id
	timed  bool // the other columns of such an index are times, as in a table that is partitioned by time
}

// readKeys reads the unique indexes of a table and of its partitions.
func readKeys(ctx context.Context, q catalog.Querier, table catalog.Table, id string) (k keys, err error) {
	rows, err := q.Query(ctx, `WITH tree AS (SELECT $1::oid AS oid, false AS leaf UNION ALL SELECT relid, isleaf
		FROM pg_partition_tree($1::oid::regclass) WHERE relid <> $1::oid)
		SELECT t.oid, t.leaf, coalesce(i.columns, '{}') FROM tree t LEFT JOIN LATERAL (
			SELECT ARRAY(SELECT coalesce(a.attname::text, '') FROM generate_series(0, i.indnkeyatts - 1) n LEFT
				JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[n] AND a.attnum > 0 ORDER BY n) AS columns
			FROM pg_index i WHERE i.indrelid = t.oid AND i.indisunique AND i.indisvalid AND i.indpred IS NULL) i ON true`,
		table.OID)
	if err != nil {
		return k, fmt.Errorf("look up unique indexes: %w", err)
	}
	leaves := make(map[uint32]bool) // and whether their ids are unique
	var oid uint32
	var leaf bool
	var columns []string
	_, err = pgx.ForEachRow(rows, []any{&oid, &leaf, &columns}, func() error {
		alone := len(columns) == 1 && columns[0] == id
		if leaf {
			leaves[oid] = leaves[oid] || alone
		}
		if oid != table.OID || !slices.Contains(columns, id) {
			return nil
		}
		others := slices.DeleteFunc(slices.Clone(columns), func(c string) bool { return c == id })
		k.alone, k.shared, k.first = k.alone || alone, k.shared || !alone, k.first || !alone && columns[0] == id
		k.timed = k.timed || !slices.ContainsFunc(others, func(c string) bool { return !isTime(table.Columns[c].Base) })
		return nil
	})
	if err != nil {
		return k, fmt.Errorf("look up unique indexes: %w", err)
	}
	k.leaves = len(leaves) > 0
	for _, unique := range leaves {
		k.leaves = k.leaves && unique
	}
	return k, nil
}
