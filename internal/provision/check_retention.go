package provision

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// countTimeout bounds the count of a table that has no index on its mark.
const countTimeout = "5s"

// checkFirstDeletion returns a warning if retention will delete rows that the relay has not marked itself. For example,
// a poller has filled the table for a year, and the first run with a retention of 14 days deletes most of that history.
func checkFirstDeletion(ctx context.Context, db Database, o Options) (string, error) {
	outboxes, err := o.AllOutboxes(ctx, db)
	if err != nil {
		return "", err
	}
	var tables []string
	for _, of := range outboxes {
		if of.Table.Retention == 0 || !of.Table.Marked {
			continue
		}
		rows, err := describeEarlierMarks(ctx, db, of)
		if err != nil {
			return "", err
		}
		if rows != "" {
			tables = append(tables, rows)
		}
	}
	if len(tables) == 0 {
		return "", nil
	}
	return "", errorWithHint("if you need these rows, copy them first, or remove the outbox's retention",
		"retention will delete rows that were marked before the relay's first start: %s", ShortList(tables))
}

// describeEarlierMarks returns "" if a table has no such rows, or if another check reports why it can't be read.
func describeEarlierMarks(ctx context.Context, db Database, o Options) (string, error) {
	table, err := catalog.Read(ctx, db, o.Table.Name)
	mark := o.Table.Mark(table)
	if err != nil || !mark.CanBeZero() {
		return "", nil
	}
	var began *time.Time
	err = db.QueryRow(ctx, o.Expand(`SELECT min(began_at) FROM {schema}.outboxes WHERE name = $1 AND table_oid <> 0`),
		o.Table.Outbox).Scan(&began)
	if err != nil && !isUnavailable(err) {
		return "", fmt.Errorf("look up the first start of the outbox: %w", err)
	}
	isEarlier := mark.Before("o", "'infinity'")
	if began != nil {
		isEarlier = mark.Before("o", unsent.Timestamp(*began))
	}
	isExpired := mark.Before("o", fmt.Sprintf("now() - interval '%d seconds'", int64(o.Table.Retention.Seconds())))
	var all, expired int64
	err = pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `SET LOCAL statement_timeout = '`+countTimeout+`'`); err != nil {
			return err
		}
		return tx.QueryRow(ctx, `SELECT count(*), count(*) FILTER (WHERE `+isExpired+`) FROM `+o.Table.Rows()+
			` WHERE `+isEarlier).Scan(&all, &expired)
	})
	isNew := began == nil || time.Since(*began) < o.Table.Retention
	switch code := postgres.Code(err); {
	case code == pgerrcode.QueryCanceled && ctx.Err() == nil && isNew:
		return fmt.Sprintf("any in %s, which is too large to count them", o.Table.Name), nil
	case code == pgerrcode.QueryCanceled, code == pgerrcode.InsufficientPrivilege, err == nil && all == 0:
		return "", ctx.Err()
	case err != nil:
		return "", fmt.Errorf("count the marked rows of %s: %w", o.Table.Name, err)
	}
	return fmt.Sprintf("%d of %s at the next run, and %d more when they expire", expired, o.Table.Name, all-expired), nil
}
