package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
)

// switchPublications gives publications their new shards, and saves and returns the position of the change. Writes to
// the outbox wait meanwhile, so the old shards contain the commits before the position, and the new ones the rest. Kept
// publications still have an old shard. Added ones have their new shard already, but lack tables that have become an
// outbox since.
func switchPublications(ctx context.Context, db Database, o Options, kept, added []Options) (at string, err error) {
	err = pgx.BeginFunc(ctx, db, func(tx pgx.Tx) (err error) {
		at, err = switchInTransaction(ctx, tx, o, kept, added)
		return err
	})
	if postgres.IsInterrupted(err) {
		return "", fmt.Errorf("change the shards of the publications: %w; run the command again", err)
	}
	if err != nil {
		fix := cmp.Or(hint.Of(err), "end the open transactions that have written to the outbox")
		return "", errorWithHint(fix+", and run the command again",
			"change the shards of the publications: %w", err)
	}
	return at, nil
}

func switchInTransaction(ctx context.Context, tx pgx.Tx, o Options, kept, added []Options) (at string, err error) {
	// Every process locks this table first. From here on no table becomes an outbox.
	if _, err := tx.Exec(ctx, lockOwnTables(o.Schema, "SHARE ROW EXCLUSIVE", "shards")); err != nil {
		return "", fmt.Errorf("lock the shards: %w", err)
	}
	outboxes, err := o.AllOutboxes(ctx, tx)
	if err != nil {
		return "", err
	}
	// The leader adds them later.
	arrived, err := UnpublishedOutboxes(ctx, tx, o)
	if err != nil {
		return "", err
	}
	isNew := func(of Options) bool { return slices.Contains(arrived, of.Table.Outbox) }
	for _, of := range outboxes {
		if !isNew(of) {
			continue
		}
		if err := unpublish(ctx, tx, of.Table.Name, added); err != nil {
			return "", err
		}
	}
	outboxes = slices.DeleteFunc(outboxes, isNew)
	statements, err := switchStatements(ctx, tx, outboxes, kept, added)
	if err != nil {
		return "", err
	}
	tables := make([]catalog.Name, len(outboxes))
	for i, of := range outboxes {
		tables[i] = of.Table.Name
	}
	if err := lockTables(ctx, tx, tables...); err != nil {
		return "", err
	}
	if err := execAll(ctx, tx, statements); err != nil {
		return "", err
	}
	err = tx.QueryRow(ctx, o.Expand(sharding.CutOverSQL)).Scan(&at)
	return at, err
}

// unpublish removes a new outbox from the publications of added shards, which were created with all outboxes. Its rows
// would otherwise be streamed, and sent again when publishOutbox adds it to the other publications.
func unpublish(ctx context.Context, tx pgx.Tx, table catalog.Name, added []Options) error {
	containing, err := publicationsOf(ctx, tx, table)
	if err != nil {
		return err
	}
	var statements []string
	for _, shard := range added {
		if !shard.Shard.Whole() && slices.Contains(containing, shard.Publication()) {
			shard.Table.Name = table
			statements = append(statements, dropOutboxSQL(shard))
		}
	}
	return execAll(ctx, tx, statements)
}

// switchStatements returns the statements that give each publication its new shard of each outbox.
func switchStatements(
	ctx context.Context, q catalog.Querier, outboxes, kept, added []Options,
) (all []string, err error) {
	for i, publication := range slices.Concat(kept, added) {
		published := make(map[catalog.Name]bool)
		if isAdded := i >= len(kept); isAdded {
			if published, err = publishedTables(ctx, q, allTables, publication.Publication()); err != nil {
				return nil, err
			}
		}
		for _, of := range outboxes {
			own := publication
			own.Table = of.Table
			if published[of.Table.Name] {
				// A publication that an earlier reshard could not drop still has its old filter.
				if _, err := HasRowFilter(ctx, q, own); err == nil {
					continue
				} else if !errors.Is(err, ErrOtherShard) {
					return nil, err
				}
			}
			statement, err := addOutboxSQL(ctx, q, own)
			if err != nil {
				return nil, err
			}
			if i < len(kept) || published[of.Table.Name] {
				statement = dropOutboxSQL(own) + statement
			}
			all = append(all, statement)
		}
	}
	return all, nil
}
