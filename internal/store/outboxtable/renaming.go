package outboxtable

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Renaming gives the outbox Olds[i] the name News[i]. All names change at once, so two outboxes can swap theirs.
type Renaming struct {
	Schema     string
	Olds, News []string
}

// withNames begins each statement. A prefix is the part of a key that names the outbox.
const withNames = `WITH renamed AS (SELECT old, new, coalesce(nullif(old, '') || ':', '') AS old_prefix,
	coalesce(nullif(new, '') || ':', '') AS new_prefix FROM unnest($1::text[], $2::text[]) AS n (old, new))`

// SetRenamedSQL follows the name of an updated table whose column outbox is NULL for the unnamed outbox.
const SetRenamedSQL = ` d SET outbox = nullif(n.new, '') FROM renamed n WHERE coalesce(d.outbox, '') = n.old`

// Apply runs statements, each of which follows the CTE renamed.
func (n Renaming) Apply(ctx context.Context, db postgres.Executor, statements ...string) error {
	for _, s := range statements {
		err := postgres.Exec(ctx, db, "rename outboxes", postgres.Expand(n.Schema, withNames+s), n.Olds, n.News)
		if err != nil {
			return err
		}
	}
	return nil
}
