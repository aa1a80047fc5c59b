package checkpoint

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// A dead letter is claimed only once the slot has passed its event, so the event's other deliveries have their records
// by then. A backlog is the exception: it precedes the slot's position, although its events may not have been
// dispatched yet. So the letter of a listed row marks that row only if the backlog's event is recorded. If it isn't,
// that event marks the row later.
//
// An event after until_lsn has only reused the id of a listed row.
const owedByBacklog = `SELECT u.id FROM unnest($1::text[], $2::text[]) AS u (id, lsn)
	JOIN {schema}.backlog d ON d.outbox_id = ANY (ARRAY[u.id])
	WHERE {of this outbox} AND d.recorded IS NULL
		AND u.lsn::pg_lsn <= (SELECT max(until_lsn) FROM {schema}.slot_state WHERE finished_at IS NULL)`

// NoteRecorded saves in the backlog that all deliveries of some listed rows have their records. reconcile.NoteRecorded
// is one, because its package writes that table.
type NoteRecorded func(ctx context.Context, tx pgx.Tx, schema string, t outboxtable.Table, ids []string) error

// leavesBacklogRow reports whether an outcome completes an event of the backlog, and may leave its row unmarked.
func leavesBacklogRow(o *outbox.Outcome) bool {
	return o.Completes && o.Event.Written.FromTable && o.Mark != outbox.MarkNow && o.Mark != outbox.MarkNever
}

// owed returns the ids of needLookup whose events the backlog has yet to record.
func (t *markedTable) owed(ctx context.Context, tx pgx.Tx) ([]string, error) {
	return postgres.Select(ctx, tx, "look for rows of the backlog", pgx.RowTo[string],
		postgres.Expand(t.schema, owedByBacklog, "{of this outbox}", t.table.Own("d")), t.needLookup, t.commits)
}
