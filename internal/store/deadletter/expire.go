package deadletter

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Expiry selects the delivered and discarded rows that are no longer needed.
type Expiry struct {
	Schema string
	Kept   time.Duration
	Slots  []string // Rows stay until all these slots have confirmed them, because a restart looks them up.
}

const deleteExpired = `DELETE FROM {schema}.dead_letters WHERE ctid = ANY (ARRAY(
	SELECT d.ctid FROM {schema}.dead_letters d
	WHERE d.state IN ('DELIVERED', 'DISCARDED') AND d.updated_at < now() - make_interval(secs => @kept)
		AND (d.commit_lsn < {confirmed} OR d.system_id <> ALL ({same system})) LIMIT @limit))`

// Delete deletes at most limit expired rows, and returns their number.
func (e Expiry) Delete(ctx context.Context, db postgres.Executor, limit int) (int64, error) {
	if err := KeepResults(ctx, db, e.Schema); err != nil {
		return 0, err
	}
	statement := postgres.Expand(e.Schema, deleteExpired,
		"{confirmed}", slotstate.ConfirmedSQL("@slots"), "{same system}", identity.Same(e.Schema))
	tag, err := db.Exec(ctx, statement, pgx.NamedArgs{"kept": e.Kept.Seconds(), "slots": e.Slots, "limit": limit})
	return tag.RowsAffected(), postgres.Failed("delete expired dead letters", err)
}
