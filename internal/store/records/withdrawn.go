package records

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// CancelDelayedSQL cancels the events of the DELAYED letters @ids that are about to be discarded, unless another
// destination still waits for them. The position spares a later event with the same id.
const CancelDelayedSQL = `INSERT INTO {schema}.withdrawn_events (kind, outbox, outbox_id, stamp, lsn)
	SELECT DISTINCT 'CANCELLED', coalesce(d.outbox, ''), d.outbox_id, d.stamp,
		least(nullif(d.written_lsn, '0/0'), d.commit_lsn)
	FROM {schema}.dead_letters d WHERE d.id = ANY (@ids) AND coalesce(d.state = 'DELAYED', false)
		AND NOT EXISTS (SELECT FROM {schema}.dead_letters e WHERE e.outbox_id = ANY (ARRAY[d.outbox_id])
			AND e.outbox IS NOT DISTINCT FROM d.outbox AND e.deliver_at = d.deliver_at
			AND e.state <> 'DISCARDED' AND e.id <> ALL (@ids))`

// Cancel saves a pending cancellation. If the event's outbox is unknown, anyOutbox is true.
func (w Writer) Cancel(ctx context.Context, e *outbox.Event, anyOutbox bool) error {
	return w.exec(ctx, "cancel event "+e.ID, `INSERT INTO {schema}.withdrawn_events (kind, outbox, outbox_id, stamp,
		pending)
		VALUES ('CANCELLED', CASE WHEN NOT @any THEN @outbox::text END, @id, nullif(@stamp, ''), true)`,
		pgx.NamedArgs{"any": anyOutbox, "outbox": e.Outbox, "id": e.ID, "stamp": e.Written.Stamp})
}

// NoteApplied saves that the stored deliveries of some cancelled events are discarded.
func (w Writer) NoteApplied(ctx context.Context, ids []string) error {
	return w.exec(ctx, "complete the cancellations",
		`UPDATE {schema}.withdrawn_events SET pending = false WHERE pending AND outbox_id = ANY ($1)`, ids)
}

// NoteErased saves that the rows @ids that meet a condition are erased, whatever is written into them later. The reason
// of an unmarked row may quote its payload. stamp is an expression.
func (w Writer) NoteErased(ctx context.Context, t outboxtable.Table, stamp, where string, args pgx.NamedArgs) error {
	args["outbox"], args["erased"] = t.Outbox, outbox.ErasedReason
	return w.exec(ctx, "record the erased rows of "+t.Name.String(), `WITH ids AS (SELECT unnest(@ids::text[]) AS id),
		unmarked AS (UPDATE {schema}.unmarked SET reason = @erased WHERE outbox_id IN (SELECT `+t.Key("id")+` FROM ids))
		INSERT INTO {schema}.withdrawn_events (kind, outbox, outbox_id, stamp)
		SELECT 'ERASED', @outbox::text, `+t.ID()+`, `+stamp+` FROM `+t.Rows()+`
		WHERE `+where+` AND `+t.ID()+` IN (TABLE ids)`, args)
}
