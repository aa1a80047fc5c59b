package reconcile

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
)

// Rename rewrites the relay's tables as if some outboxes had always had other names. names maps an old Event.Outbox to
// the new one. Records that have a new name already are kept. No other transaction changes lanes until tx ends.
func Rename(ctx context.Context, tx pgx.Tx, schema string, names map[string]string) error {
	n := outboxtable.Renaming{Schema: schema}
	for old, name := range names {
		if old != name {
			n.Olds, n.News = append(n.Olds, old), append(n.News, name)
		}
	}
	if len(n.Olds) == 0 {
		return nil
	}
	if err := deadletter.RenameOutboxes(ctx, tx, schema, n.Olds, n.News); err != nil {
		return err
	}
	if err := records.RenameOutboxes(ctx, tx, n); err != nil {
		return err
	}
	return n.Apply(ctx, tx, replay.RenameOutboxesSQL, ` UPDATE {schema}.backlog`+outboxtable.SetRenamedSQL,
		erasure.RenameOutboxesSQL)
}
