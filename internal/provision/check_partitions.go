package provision

import (
	"context"
	"fmt"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// reloadPublication changes nothing, but every walsender then decides again which tables it publishes.
const reloadPublication = "ALTER PUBLICATION {publication} SET (publish_via_partition_root = true)"

const findPartitioned = `SELECT coalesce(min(c.oid::regclass::text), '')
	FROM ` + catalog.Named + ` WHERE current_setting('server_version_num')::int < 150000 AND c.relkind = 'p'`

// checkPartitions returns a warning for a partitioned outbox on PostgreSQL 14.
//
// That version decides at a table's first change whether the table belongs to the outbox, and keeps the answer for the
// whole connection, even after ATTACH or DETACH PARTITION. The stream doesn't show the mistake: the server sends
// nothing for the attached table, and the same messages as before for the detached one.
func checkPartitions(ctx context.Context, q catalog.Querier, o Options) error {
	outboxes, err := o.AllOutboxes(ctx, q)
	if err != nil {
		return nil // The check of the outbox tables reports this.
	}
	var schemas, names []string
	for _, of := range outboxes {
		schemas, names = append(schemas, of.Table.Name.Schema), append(names, of.Table.Name.Table)
	}
	table, err := postgres.Get[string](ctx, q, "look for partitioned outboxes", findPartitioned, schemas, names)
	if err != nil || table == "" {
		return err
	}
	fix := "upgrade to PostgreSQL 15, or run this in each transaction that attaches or detaches a partition: " +
		o.Expand(reloadPublication)
	return errorWithHint(fix, "the outbox %s is partitioned, and PostgreSQL 14 may leave out the new rows of an "+
		"attached partition, and go on streaming a detached one", table)
}

// findDefaultPartitions lists the default partitions of the table $1 at every level, each with the condition of its
// rows. The relay's role may read them only through that table.
const findDefaultPartitions = `SELECT p.partdefid::regclass::text,
		coalesce(pg_get_partition_constraintdef(p.partdefid), 'true')
	FROM pg_partition_tree(to_regclass($1)) t JOIN pg_partitioned_table p ON p.partrelid = t.relid WHERE p.partdefid <> 0`

// checkDefaultPartitions warns of rows in a default partition. Tools move them by DELETE and INSERT, and the stream
// then has them as new events.
func checkDefaultPartitions(ctx context.Context, q catalog.Querier, o Options) error {
	outboxes, err := o.AllOutboxes(ctx, q)
	if err != nil {
		return nil // The check of the outbox tables reports this.
	}
	var filled []string
	for _, of := range outboxes {
		table := of.Table.Name.Sanitize()
		partitions, err := postgres.Map[string, string](ctx, q, "look for default partitions", findDefaultPartitions, table)
		if err != nil {
			return fmt.Errorf("%w: %w", errSkipped, err)
		}
		for name, condition := range partitions {
			hasRows, err := postgres.Get[bool](ctx, q, "read "+name,
				`SELECT EXISTS (SELECT FROM `+table+` WHERE `+condition+`)`)
			if err != nil {
				return fmt.Errorf("%w: %w", errSkipped, err)
			}
			if hasRows {
				filled = append(filled, name)
			}
		}
	}
	if len(filled) == 0 {
		return nil
	}
	slices.Sort(filled)
	return errorWithHint(`see "Move rows between partitions" in docs/dba.md`,
		"the default partition %s has rows: if a tool such as pg_partman moves them, unmarked ones are sent as new events",
		ShortList(filled))
}
