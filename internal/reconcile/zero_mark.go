package reconcile

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// A row with a zero mark (see outbox.ZeroMarkBefore) is reported by the stream or by retention. No sweep searches for
// such rows, because the index of unmarked rows lacks them. They are found by their reports.

// reportZeroMarks saves the reports of the streamed rows that have a zero mark.
func (r *Registry) reportZeroMarks(ctx context.Context, tx pgx.Tx, batch []outbox.Outcome) error {
	var outboxes, ids []string
	for i := range batch {
		if e := batch[i].Event; e.HasZeroMark {
			outboxes, ids = append(outboxes, e.Outbox), append(ids, e.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	_, err := records.In(tx, r.o.Schema).ReportZeroMarks(ctx, outboxes, ids)
	return err
}

// reportable returns the queries of all rows that can be reported at a horizon. q is the query of the unmarked rows.
func (q query) reportable(h horizon) []query {
	all := []query{q.passedAt(h)}
	mark := q.Table.Mark(q.Definition)
	if !q.Marked || !q.record.HasReports || !mark.CanBeZero() {
		return all
	}
	id, kind := outboxtable.NewReader(q.Table, q.Definition).ID()
	q.hasZeroMarks = true
	q.Where = []string{mark.Zero("o"), postgres.Expand(q.Schema, id+` IN (SELECT p.outbox_id::`+kind+`
		FROM {schema}.passed p WHERE p.outbox = `+catalog.Literal(q.record.ID)+`::uuid AND p.state = 'REPORTED'
			AND p.reason = `+catalog.Literal(string(unsent.ZeroMark))+`)`)}
	return append(all, q)
}

// replaceZeroMarks follows an operator's decision. A row that is to be sent loses its mark, and is then an ordinary
// unsent row. A dismissed row is marked anew, so that retention deletes it in time.
func replaceZeroMarks(ctx context.Context, tx pgx.Tx, q query, d Decision, rows []unsent.Found) error {
	mark := q.Table.Mark(q.Definition)
	set := mark.Set()
	if d == Send {
		set = mark.Clear()
	}
	ids, _ := unsent.IDsAndStamps(rows)
	id, kind := outboxtable.NewReader(q.Table, q.Definition).ID()
	return postgres.Exec(ctx, tx, "replace the zero marks of "+q.Table.Name.String(),
		`UPDATE `+q.Table.Name.Sanitize()+` o SET `+set+` WHERE `+id+` = ANY ($1::text[]::`+kind+`[]) AND `+mark.Zero("o"),
		ids)
}
