package replay

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// Wants describes the events that a destination subscribes to.
type Wants struct {
	Tenant string    // "" for the events of all tenants
	Since  time.Time // when the destination was created; zero if that is unknown
	Match  func(*outbox.Event) (bool, error)
	// Selects is Match without the expression, and so needs no payload. Only a customer's recovery uses Selects.
	Selects func(*outbox.Event) bool
}

// accept reports whether an event goes to the dispatcher. If the match expression fails, the error becomes the event's
// defect. The event then becomes a dead letter, as in the stream.
func (w Wants) accept(e *outbox.Event) bool {
	if w.Tenant != "" && e.Tenant != w.Tenant { // A listed row can change its tenant.
		return false
	}
	wanted, err := w.Match(e)
	if err != nil {
		e.Defect = err.Error()
	}
	return wanted || err != nil
}

// missingLister lists the outbox rows that one destination never got, for example because the destination is new or was
// disabled. No log has these events, so the lister searches the outbox tables, and unsent.Decide decides about each
// row. The lister reads no payloads and ignores the filter's event types. There are three callers:
//
//   - Store.planMissing counts the rows for an operator's preview.
//   - Store.createMissing saves the rows as the items of an operator's job.
//   - recoveryList.find saves the rows as the items of a customer's recovery, up to a limit.
type missingLister struct {
	store  *Store
	filter Filter
	wants  Wants
	kept   Kept

	tx pgx.Tx // nil for a separate transaction for each table

	// forCustomer skips the tables of other tenants, and a table of a pattern that is dropped during the search.
	forCustomer bool

	// A table is untimed if no column has the time of a row. The rows must not be sent, because they may be older than
	// the delivery log. By default the lister skips such a table, and calls onUntimed unless that is nil.
	//
	// With listUntimed the lister returns the table's rows of any age, so that a preview can report their number. The
	// lister then fails if all tables are untimed, because a job could send nothing.
	onUntimed   func()
	listUntimed bool
}

// tableSearch is the search of one table.
type tableSearch struct {
	unsent.Search
	untimed error // nil if the rows have a time
}

// missingBatch has rows of one table in the order in which they were written. Each verdict is Send or Report.
type missingBatch struct {
	tableSearch
	rows []unsent.Found
	tx   pgx.Tx // the transaction of the search
}

// each passes the missing rows of all tables to use. No batch is empty.
func (l missingLister) each(ctx context.Context, use func(missingBatch) error) error {
	tables, err := l.store.o.Outboxes.Filled(ctx, l.store.o.Database)
	if err != nil {
		return err
	}
	untimed := 0
	for _, t := range tables {
		if l.forCustomer && t.Columns.Tenant == "" && t.Tenant != l.wants.Tenant {
			continue
		}
		search, err := l.search(ctx, t)
		if search.untimed != nil {
			untimed++
		}
		switch {
		case err != nil:
		case l.listUntimed && untimed == len(tables):
			return search.untimed
		case l.listUntimed || search.untimed == nil:
			err = l.read(ctx, search, use)
		case l.onUntimed != nil:
			l.onUntimed()
		}
		if err != nil && !(l.forCustomer && t.Absent(err)) {
			return fmt.Errorf("read %s: %w", t.Name, err)
		}
	}
	return nil
}

// read runs the search of one table.
func (l missingLister) read(ctx context.Context, search tableSearch, use func(missingBatch) error) error {
	readIn := func(tx pgx.Tx) error {
		return search.Each(ctx, tx, func(rows []unsent.Found) (bool, error) {
			rows = slices.DeleteFunc(rows, func(f unsent.Found) bool { return f.Action == unsent.Ignore })
			if len(rows) == 0 {
				return true, nil
			}
			return true, use(missingBatch{search, rows, tx})
		})
	}
	if l.tx != nil {
		return readIn(l.tx)
	}
	return pgx.BeginFunc(ctx, l.store.o.Database, readIn)
}

// search returns the search for the rows of a table that match the filter's times and aggregate, and the tenant.
func (l missingLister) search(ctx context.Context, t outboxtable.Table) (q tableSearch, err error) {
	f, tenant := l.filter, l.wants.Tenant
	q.Search, err = l.store.searchAll(ctx, t, f)
	if err != nil {
		return q, err
	}
	maps.Copy(q.Args, pgx.NamedArgs{"until": f.Until, "tenant": tenant, "aggregate": f.AggregateID, "as_of": f.AsOf})
	table, reader := q.Definition, outboxtable.NewReader(t, q.Definition)
	where := func(condition string) { q.Where = append(q.Where, condition) }
	written, _ := table.Written(t.Columns.CreatedAt)
	if written == "" {
		q.untimed = fmt.Errorf("%s has no column with the time of a row; see outbox.columns.created_at", t.Name)
	} else {
		where(written + "::timestamptz >= @since")
		if f.Until != nil {
			where(written + "::timestamptz < @until")
		}
	}
	if f.AsOf != nil {
		where("(" + table.Shown(t.Columns.CreatedAt) + "::timestamptz > @as_of) IS NOT TRUE")
	}
	switch {
	case tenant == "":
	case t.Columns.Tenant != "":
		where(reader.Column(t.Columns.Tenant) + " = @tenant")
	case t.Tenant != tenant:
		where("false")
	}
	if f.AggregateID != "" {
		where(reader.Column(t.Columns.AggregateID) + " = @aggregate")
	}
	if q.untimed == nil {
		q.Age, err = l.ageSQL(ctx, q.Search, written)
	}
	if err == nil && q.untimed == nil && !f.IncludeHistory {
		q.History, err = q.HistorySQL(ctx, l.store.o.Database)
	}
	return q, err
}

// searchAll returns the search of all rows of a table for the filter's recipient, as if the log covered every row.
func (s *Store) searchAll(ctx context.Context, t outboxtable.Table, f Filter) (unsent.Search, error) {
	table, err := catalog.Read(ctx, s.o.Database, t.Name)
	return unsent.Search{
		Situation: unsent.Situation{Occasion: unsent.Recover, Marked: t.Marked, Recipient: f.recipients[0]},
		Schema:    s.o.Schema, Table: t, Definition: table, Log: s.isDelivered(), Age: unsent.AgeSQL("false", "true"),
		Args: pgx.NamedArgs{"since": f.Since},
	}, err
}

// isDelivered is the condition of the deliveries d to @recipient. A row is delivered after it was written, so the
// condition skips deliveries before @since. The margin of one day is for columns without a time zone.
func (s *Store) isDelivered() string {
	return s.recipient("d") + " = @recipient AND d.delivered_at >= @since::timestamptz - interval '1 day'"
}

const isAfterOrInGap = `({after} OR {written}::timestamptz <@ ANY (ARRAY(
	SELECT tstzrange(began_at, greatest(began_at, ended_at)) FROM {schema}.destination_gaps
	WHERE destination_id = @recipient AND recovered_at IS NULL))) IS TRUE`

// ageSQL returns the expression of a row's unsent.Age. written is the expression of the row's time.
//
// A row is Before if the relay may have delivered it while the log was off. A row is Unclear if retention may have
// deleted its entry in the log. Neither applies if the destination didn't exist then, or was disabled when the row was
// written. For example, the log is trimmed up to Wednesday, and the destination was disabled from Monday to Friday. A
// row of Sunday is Unclear. A row of Tuesday is Logged, because the destination cannot have received it.
func (l missingLister) ageSQL(ctx context.Context, q unsent.Search, written string) (string, error) {
	s := l.store
	log, err := unsent.ReadLog(ctx, s.o.Database, s.o.Schema, s.o.DeliveryLog)
	// isAfter is the condition of the rows that the destination cannot have received before a time. The relay writes a
	// mark by the server's clock, so the mark shows the time of the deliveries even if created_at is in another zone.
	isAfter := func(limit time.Time, markDelay time.Duration) string {
		if limit.IsZero() || l.wants.Since.After(limit) {
			return "true"
		}
		created := unsent.CreatedOf(q.Table, q.Definition)
		after := created.CertainlyAfter(limit)
		if q.Marked {
			after = created.Since(limit)
		}
		if due := q.Table.DeliverAt(q.Definition); due != "" {
			after += " OR " + due + " >= " + unsent.Timestamp(limit)
		}
		if q.Marked {
			after = "(" + after + ") AND " + q.Table.Mark(q.Definition).NotBefore("o", unsent.Timestamp(limit.Add(markDelay)))
		}
		return s.sql(isAfterOrInGap, "{after}", after, "{written}", written)
	}
	var trimmed time.Time
	if l.kept.Trimmed {
		trimmed = l.kept.FromTime
	}
	return unsent.AgeSQL("NOT "+isAfter(log.Resumed, 0), isAfter(trimmed, time.Second)), err
}

// itemList has the missing rows of a job that are not saved yet.
type itemList struct {
	saved                 int
	outboxes, ids, stamps []string
}

func (l *itemList) add(outboxName string, f unsent.Found) {
	l.outboxes, l.ids, l.stamps = append(l.outboxes, outboxName), append(l.ids, f.ID), append(l.stamps, f.Stamp)
}

const insertItems = `INSERT INTO {schema}.replay_items (replay_id, seq, outbox, outbox_id, stamp)
	SELECT $1, $2 + n, nullif(outbox, ''), id, nullif(stamp, '')
	FROM unnest($3::text[], $4::text[], $5::text[]) WITH ORDINALITY AS i (outbox, id, stamp, n)`

// saveItems appends the rows of a list to the items of a job, and empties the list.
func (s *Store) saveItems(ctx context.Context, tx pgx.Tx, job string, l *itemList) error {
	err := postgres.Exec(ctx, tx, "list events that were never delivered", s.sql(insertItems),
		job, int64(l.saved), l.outboxes, l.ids, l.stamps)
	*l = itemList{saved: l.saved + len(l.ids)}
	return err
}
