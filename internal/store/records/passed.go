package records

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// The passed table has the rows that a slot has passed without a delivery:
//
//	UNMATCHED   no destination matched an event of an outbox without marks; retention deletes it with the log
//	REPORTED ─► REQUESTED ─► deleted with the backlog that sends the row
//	    ├─────► skipped      an operator has dismissed the row
//	    └─────► deleted      the row is marked or gone, or the stream had it after all

// Pass replaces the reports and requests of some rows by records in a state.
func (w Writer) Pass(ctx context.Context, outboxID, state string, rows []unsent.Found) error {
	if len(rows) == 0 || outboxID == "" {
		return nil
	}
	if err := w.Unpass(ctx, outboxID, rows); err != nil {
		return err
	}
	ids, stamps := unsent.IDsAndStamps(rows)
	reasons := make([]string, len(rows))
	for i, f := range rows {
		reasons[i] = string(f.Reason)
	}
	return w.exec(ctx, "save the reported rows", `INSERT INTO {schema}.passed
			(outbox, state, outbox_id, stamp, reason)
		SELECT $1::text::uuid, $2::text, id, nullif(stamp, ''), reason
		FROM unnest($3::text[], $4::text[], $5::text[]) AS found (id, stamp, reason)`,
		outboxID, state, ids, stamps, reasons)
}

// Unpass deletes the reports and requests of some rows.
func (w Writer) Unpass(ctx context.Context, outboxID string, rows []unsent.Found) error {
	if len(rows) == 0 || outboxID == "" {
		return nil
	}
	ids, _ := unsent.IDsAndStamps(rows)
	// The first transaction that reports many rows has no statistics of them, so OFFSET forces a lookup for each.
	return w.exec(ctx, "delete the reports", `DELETE FROM {schema}.passed
		WHERE ctid = ANY (ARRAY(SELECT p.ctid FROM unnest($2::text[]) AS id, LATERAL (SELECT ctid, state FROM {schema}.passed
			WHERE outbox = $1::text::uuid AND outbox_id = id OFFSET 0) p WHERE p.state IS DISTINCT FROM 'UNMATCHED'))`,
		outboxID, ids)
}

// PassUnmatched saves events that no destination has matched. outboxes has the name of each event's outbox.
func (w Writer) PassUnmatched(ctx context.Context, outboxes, ids, stamps []string) error {
	return w.exec(ctx, "save unmatched events", `INSERT INTO {schema}.passed
			(outbox, outbox_id, stamp, state)
		SELECT o.id, e.id, nullif(e.stamp, ''), 'UNMATCHED'
		FROM unnest($1::text[], $2::text[], $3::text[]) AS e (name, id, stamp) JOIN {schema}.outboxes o USING (name)`,
		outboxes, ids, stamps)
}

// reportZeroMarks leaves a row alone that has a report or a request already. It wakes the sweep, which counts reports.
const reportZeroMarks = `WITH reported AS (INSERT INTO {schema}.passed (outbox, outbox_id, state, reason)
		SELECT DISTINCT o.id, e.id, 'REPORTED', @reason::text
		FROM unnest(@outboxes::text[], @ids::text[]) AS e (name, id) JOIN {schema}.outboxes o USING (name)
		WHERE NOT EXISTS (SELECT FROM {schema}.passed p WHERE p.outbox = o.id AND p.outbox_id = e.id OFFSET 0)
		RETURNING outbox_id)
	SELECT count(DISTINCT outbox_id) FROM reported, pg_notify('cdc_relay', @schema::text || '.outbox')`

// ReportZeroMarks saves the reports of rows that have a zero mark, and counts the new ones. outboxes has the name of
// each row's outbox.
func (w Writer) ReportZeroMarks(ctx context.Context, outboxes, ids []string) (int, error) {
	return postgres.Get[int](ctx, w.db, "report rows with a zero mark", postgres.Expand(w.schema, reportZeroMarks),
		pgx.NamedArgs{"outboxes": outboxes, "ids": ids, "reason": string(unsent.ZeroMark), "schema": w.schema})
}

// Request saves that an operator has asked for reported rows. A reported row with a withdrawal may reuse the id of the
// withdrawn event. The operator has decided that it does.
func (w Writer) Request(ctx context.Context, outboxID, outboxName string, rows []unsent.Found) error {
	ids, _ := unsent.IDsAndStamps(rows)
	err := w.exec(ctx, "delete the withdrawals of earlier events", `DELETE FROM {schema}.withdrawn_events
		WHERE outbox_id = ANY ($1) AND coalesce(outbox = $2, true) AND NOT pending`, ids, outboxName)
	if err != nil {
		return err
	}
	return w.Pass(ctx, outboxID, "REQUESTED", rows)
}

// WithdrawRequests makes all requested rows reported again.
func (w Writer) WithdrawRequests(ctx context.Context) error {
	return w.exec(ctx, "withdraw the requests for reported rows",
		`UPDATE {schema}.passed SET state = 'REPORTED' WHERE state = 'REQUESTED'`)
}

// Dismiss saves that reported rows are never sent.
func (w Writer) Dismiss(ctx context.Context, outboxID string, t outboxtable.Table, rows []unsent.Found) error {
	if err := w.Unpass(ctx, outboxID, rows); err != nil {
		return err
	}
	ids, stamps := unsent.IDsAndStamps(rows)
	return w.exec(ctx, "dismiss rows of "+t.Name.String(), `INSERT INTO {schema}.skipped (outbox_id, stamp)
		SELECT DISTINCT ON (id) `+t.Key("id")+`, nullif(stamp, '') FROM unnest($1::text[], $2::text[]) AS f (id, stamp)
		ON CONFLICT (outbox_id) DO UPDATE SET stamp = excluded.stamp, skipped_at = now()`, ids, stamps)
}

// Skip saves that the rows o that meet a condition are never sent, and counts them. stamp is an expression.
func (w Writer) Skip(ctx context.Context, t outboxtable.Table, stamp, condition string) (int64, error) {
	tag, err := w.db.Exec(ctx, postgres.Expand(w.schema, `INSERT INTO {schema}.skipped (outbox_id, stamp)
		SELECT `+t.Key(t.ID())+`, `+stamp+` FROM `+t.Name.Sanitize()+` o WHERE `+condition+` ON CONFLICT DO NOTHING`))
	return tag.RowsAffected(), err
}

// ForgetSentSQL follows the CTE sent, which has the rows of a finished backlog.
const ForgetSentSQL = ` DELETE FROM {schema}.passed p USING sent JOIN {schema}.outboxes o USING (name)
	WHERE p.state = 'REQUESTED' AND p.outbox = o.id AND p.outbox_id = sent.outbox_id`

// ForgetDroppedSQL follows the CTE dropped, which has the ids of outboxes that are no longer registered.
const ForgetDroppedSQL = ` DELETE FROM {schema}.passed WHERE outbox = ANY (ARRAY(TABLE dropped))`
