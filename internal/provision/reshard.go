package provision

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// CutOver gives publications their new shards, and saves and returns the position of that. Writes to the outbox wait
// meanwhile: the old shards contain what was committed before the position, the new ones the rest. Kept publications
// have an old shard so far. Added ones have their new shard already, but lack tables that have become an outbox since.
func CutOver(ctx context.Context, db Database, o Options, kept, added []Options) (at string, err error) {
	err = pgx.BeginFunc(ctx, db, func(tx pgx.Tx) (err error) {
		at, err = cut(ctx, tx, o, kept, added)
		return err
	})
	if err != nil {
		fix := cmp.Or(hint.Of(err), "end transactions that have written the outbox and are still open")
		return "", problem(fix+", and run the command again: until it succeeds, nothing is sent",
			"change the shards of the publications: %w", err)
	}
	return at, nil
}

func cut(ctx context.Context, tx pgx.Tx, o Options, kept, added []Options) (at string, err error) {
	shards := pgx.Identifier{o.Schema, "shards"}.Sanitize()
	// Every process locks this table first. From here on no table becomes an outbox.
	if _, err := tx.Exec(ctx, `LOCK TABLE `+shards+` IN SHARE ROW EXCLUSIVE MODE`); err != nil {
		return "", fmt.Errorf("lock the shards: %w", err)
	}
	outboxes, err := o.AllOutboxes(ctx, tx)
	if err != nil {
		return "", err
	}
	arrived, err := NewOutboxes(ctx, tx, o) // they are added later
	if err != nil {
		return "", err
	}
	outboxes = slices.DeleteFunc(outboxes, func(of Options) bool { return slices.Contains(arrived, of.OutboxName) })
	statements, err := cutStatements(ctx, tx, outboxes, kept, added)
	if err != nil {
		return "", err
	}
	tables := make([]catalog.Name, len(outboxes))
	for i, of := range outboxes {
		tables[i] = of.Outbox
	}
	if err := lockTables(ctx, tx, tables...); err != nil {
		return "", err
	}
	if err := execAll(ctx, tx, statements); err != nil {
		return "", err
	}
	err = tx.QueryRow(ctx, `UPDATE `+shards+` SET cut_lsn = pg_current_wal_insert_lsn()
		WHERE stops_until > clock_timestamp() + interval '5 seconds' RETURNING cut_lsn::text`).Scan(&at)
	return at, err
}

// cutStatements returns the statements that give each publication its new shard of each outbox.
func cutStatements(ctx context.Context, q catalog.Querier, outboxes, kept, added []Options) (all []string, err error) {
	for i, publication := range slices.Concat(kept, added) {
		published := make(map[catalog.Name]bool)
		if isAdded := i >= len(kept); isAdded {
			if published, err = publishedTables(ctx, q, listedTables, publication.Publication); err != nil {
				return nil, err
			}
		}
		for _, of := range outboxes {
			if published[of.Outbox] {
				continue
			}
			own := publication
			own.Outbox, own.Columns = of.Outbox, of.Columns
			statement, err := addOutbox(ctx, q, own)
			if err != nil {
				return nil, err
			}
			if i < len(kept) {
				statement = dropOutbox(own) + statement
			}
			all = append(all, statement)
		}
	}
	return all, nil
}
