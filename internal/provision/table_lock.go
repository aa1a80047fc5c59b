package provision

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgerrcode"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/waits"
)

const (
	lockWait  = 300 * time.Millisecond // per attempt
	lockPause = 500 * time.Millisecond
	lockTries = 12
)

// lockTables blocks writes to tables until the transaction ends. While it waits for a running transaction, other
// writers must wait, too. So it waits only briefly, and lets them continue between its attempts.
func lockTables(ctx context.Context, tx pgx.Tx, tables ...catalog.Name) error {
	if len(tables) == 0 {
		return nil
	}
	names := make([]string, len(tables))
	for i, table := range tables {
		names[i] = table.Sanitize()
	}
	for try := 1; ; try++ {
		err := lockOnce(ctx, tx, strings.Join(names, ", "))
		if postgres.Code(err) != pgerrcode.LockNotAvailable {
			return err
		}
		if try == lockTries {
			return nameWriter(ctx, tx, tables, err)
		}
		if err := backoff.Sleep(ctx, lockPause); err != nil {
			return err
		}
	}
}

func lockOnce(ctx context.Context, tx pgx.Tx, tables string) error {
	return pgx.BeginFunc(ctx, tx, func(savepoint pgx.Tx) error {
		return postgres.Exec(ctx, savepoint, "lock "+tables+" against writes",
			postgres.LimitBlocking+fmt.Sprintf(`SET LOCAL statement_timeout = '10s'; SET LOCAL lock_timeout = %d;
				LOCK TABLE %s IN SHARE ROW EXCLUSIVE MODE`, lockWait.Milliseconds(), tables))
	})
}

// nameWriter adds the oldest blocking transaction to the error of a lock.
func nameWriter(ctx context.Context, tx pgx.Tx, tables []catalog.Name, refused error) error {
	writers, err := waits.Writers(ctx, tx.Conn().PgConn(), tables)
	if err != nil || len(writers) == 0 {
		return refused
	}
	return hint.Wrap(fmt.Errorf("%w; it is blocked by %s", refused, writers[0]), writers[0].Hint())
}
