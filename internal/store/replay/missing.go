package replay

import (
	"cmp"
	"context"
	"errors"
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
	Tenant string    // It is "" for the events of all tenants.
	Since  time.Time // It is the destination's creation, or zero if that is unknown.
	Match  func(*outbox.Event) (bool, error)
	// Selects is Match without the expression, so it needs no payload. Only recoveries use it.
	Selects func(*outbox.Event) bool
}

// accept reports whether an event goes to the dispatcher. If the match expression fails, the event gets that as its
// defect, and so becomes a dead letter, as in the stream.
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

// ErrNoDeliveryLog means that there is no record of the events that a destination has received.
var ErrNoDeliveryLog = errors.New("the delivery log is disabled, so missed events cannot be found")

// planMissing previews a replay of the events that a destination never got, as it is new or was disabled. No log has
// these, so they are read from the outbox, and listed when the job is created: the stream brings later ones.
func (s *Store) planMissing(ctx context.Context, f Filter, kept Kept) (p Plan, err error) {
	if !s.o.DeliveryLog {
		return p, ErrNoDeliveryLog
	}
	p = Plan{Source: FromOutbox, FromLSN: kept.Server, UntilLSN: kept.Server, Filter: f}
	wants, err := s.o.Wants(ctx, f.Destinations[0])
	if err != nil {
		return p, err
	}
	tables, err := s.o.Outboxes.Filled(ctx, s.o.Database)
	if err != nil {
		return p, err
	}
	untimed := 0
	for _, t := range tables {
		q, err := s.missing(ctx, t, f, wants, kept)
		if err != nil {
			return p, err
		}
		if q.untimed == nil {
			err = s.countMissing(ctx, q, wants, &p)
		} else if untimed++; untimed < len(tables) {
			err = s.excludeUntimed(ctx, q, &p)
		} else {
			return p, q.untimed // No table can be replayed.
		}
		if err != nil {
			return p, fmt.Errorf("read events that were never delivered: %w", err)
		}
	}
	// Older events are recovered if other records show that the destination lacks them, as for delayed ones.
	beforeLog := kept.Trimmed && f.Since.Before(kept.FromTime) && !wants.Since.After(kept.FromTime)
	if beforeLog && (p.First == nil || !p.First.CommittedAt.Before(kept.FromTime)) {
		return Plan{}, &RangeError{"the delivery log does not reach back that far", kept}
	}
	latest := kept.Now
	if p.Last != nil {
		latest = p.Last.CommittedAt // The application's clock may differ from the server's.
	}
	p.AsOf = cmp.Or(p.AsOf, &latest)
	return p, nil
}

// countMissing adds the wanted events of one table to a plan.
func (s *Store) countMissing(ctx context.Context, q missingQuery, wants Wants, p *Plan) error {
	reader := outboxtable.NewReader(q.Table, q.Definition)
	id, kind := reader.ID()
	read := `SELECT ` + id + `::text, ` + reader.List() + ` FROM ` + q.Table.Rows() + `
		WHERE ` + id + ` = ANY ($1::text[]::` + kind + `[]) ORDER BY ` + outboxtable.Order(q.Definition, q.Table.Columns)
	return s.eachMissing(ctx, q, func(tx pgx.Tx, batch []unsent.Found) error {
		ids, _ := unsent.IDsAndStamps(batch)
		reasons := make(map[string]unsent.Reason, len(batch))
		for _, f := range batch {
			reasons[f.ID] = f.Reason
		}
		rows, err := tx.Query(ctx, read, ids)
		if err != nil {
			return err
		}
		return reader.ForEach(rows, func(e *outbox.Event) {
			switch reason := reasons[e.ID]; {
			case !p.matches(e) || !wants.accept(e):
			case reason != "":
				p.exclude(1, reason.Explain())
			default:
				p.addMissing(e)
			}
		})
	})
}

// excludeUntimed reports the rows of a table without times. They aren't sent, because they may be older than the log.
func (s *Store) excludeUntimed(ctx context.Context, q missingQuery, p *Plan) error {
	return s.eachMissing(ctx, q, func(_ pgx.Tx, batch []unsent.Found) error {
		p.exclude(int64(len(batch)), "it is unknown whether they match: "+q.untimed.Error())
		return nil
	})
}

// eachMissing passes on the rows that the destination lacks or may lack, a batch at a time.
func (s *Store) eachMissing(ctx context.Context, q missingQuery, use func(pgx.Tx, []unsent.Found) error) error {
	return pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error {
		return q.Each(ctx, tx, func(batch []unsent.Found) (bool, error) {
			batch = slices.DeleteFunc(batch, func(f unsent.Found) bool { return f.Action == unsent.Ignore })
			if len(batch) == 0 {
				return true, nil
			}
			return true, use(tx, batch)
		})
	})
}

// addMissing counts an event that the destination never got.
func (p *Plan) addMissing(e *outbox.Event) {
	p.extend(&Edge{ID: e.ID, CommittedAt: e.CommitTime})
	if e.Defect != "" {
		p.exclude(1, "the match expression fails or the payload is NULL, so they become dead letters")
		return
	}
	if e.IsDelayed() {
		p.exclude(1, "they are delayed, so they are stored now and sent at their deliver_at")
		return
	}
	p.Total++
	p.add(Count{Destination: p.Destinations[0], EventType: e.EventType, Deliveries: 1})
}

// missingQuery finds the outbox rows that a destination may want.
type missingQuery struct {
	unsent.Search
	untimed error // It is set if rows have no time, so that the query finds those of any age.
}

// recovery returns the search of a table's rows for the recipient of a filter, as if the log covered all of them.
func (s *Store) recovery(ctx context.Context, t outboxtable.Table, f Filter) (unsent.Search, error) {
	table, err := catalog.Read(ctx, s.o.Database, t.Name)
	return unsent.Search{
		Situation: unsent.Situation{Occasion: unsent.Recover, Marked: t.Marked, Recipient: f.recipients[0]},
		Schema:    s.o.Schema, Table: t, Definition: table, Log: s.isDelivered(), Age: unsent.AgeSQL("false", "true"),
		Args: pgx.NamedArgs{"since": f.Since},
	}, err
}

// missing finds the rows of a table and a time that a destination may want.
func (s *Store) missing(
	ctx context.Context, t outboxtable.Table, f Filter, wants Wants, kept Kept,
) (q missingQuery, err error) {
	if q.Search, err = s.recovery(ctx, t, f); err != nil {
		return q, err
	}
	maps.Copy(q.Args, pgx.NamedArgs{"until": f.Until, "tenant": wants.Tenant, "aggregate": f.AggregateID, "as_of": f.AsOf})
	table, reader := q.Definition, outboxtable.NewReader(t, q.Definition)
	where := func(condition string) { q.Where = append(q.Where, condition) }
	if written, _ := table.Written(t.Columns.CreatedAt); written == "" {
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
	case wants.Tenant == "":
	case t.Columns.Tenant != "":
		where(reader.Column(t.Columns.Tenant) + " = @tenant")
	case t.Tenant != wants.Tenant:
		where("false")
	}
	if f.AggregateID != "" {
		where(reader.Column(t.Columns.AggregateID) + " = @aggregate")
	}
	if q.untimed == nil {
		q.Age, err = s.ageForRecovery(ctx, q.Search, wants, kept)
	}
	return q, err
}

// ageForRecovery returns the expression of a row's unsent.Age. A row is Before if it may have been delivered while the
// log was off, and Unclear if its entry may have been trimmed. Neither matters if the destination didn't exist then, or
// was disabled when the row was written.
func (s *Store) ageForRecovery(ctx context.Context, q unsent.Search, wants Wants, kept Kept) (string, error) {
	log, err := unsent.ReadLog(ctx, s.o.Database, s.o.Schema, s.o.DeliveryLog)
	written, _ := q.Definition.Written(q.Table.Columns.CreatedAt)
	// isAfter is the condition of the rows that the destination can't have got before a time. The relay writes a mark
	// by the server's clock, so that shows the time of the deliveries even if created_at is in another zone.
	isAfter := func(limit time.Time, markDelay time.Duration) string {
		if limit.IsZero() || wants.Since.After(limit) {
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
		return s.sql("(" + after + " OR " + written + `::timestamptz <@ ANY (ARRAY(
			SELECT tstzrange(began_at, greatest(began_at, ended_at)) FROM {schema}.destination_gaps
			WHERE destination_id = @recipient AND recovered_at IS NULL))) IS TRUE`)
	}
	var trimmed time.Time
	if kept.Trimmed {
		trimmed = kept.FromTime
	}
	return unsent.AgeSQL("NOT "+isAfter(log.Resumed, 0), isAfter(trimmed, time.Second)), err
}

// isDelivered is the condition of the deliveries d to @recipient. A delivery comes after the row was written, so that
// deliveries before @since needn't be read; a day is left for columns without a time zone.
func (s *Store) isDelivered() string {
	return s.recipient("d") + " = @recipient AND d.delivered_at >= @since::timestamptz - interval '1 day'"
}

// createMissing creates a job with the list of its rows. The slot must have confirmed the position after the list
// before any of them is sent: by then the listed events that were in flight are settled.
func (s *Store) createMissing(ctx context.Context, id string, p Plan, rate float64) error {
	wants, err := s.o.Wants(ctx, p.Destinations[0])
	if err != nil {
		return err
	}
	tables, err := s.o.Outboxes.Filled(ctx, s.o.Database)
	if err != nil {
		return err
	}
	kept, err := s.kept(ctx)
	if err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error {
		var list itemList
		for _, t := range tables {
			q, err := s.missing(ctx, t, p.Filter, wants, kept)
			if err != nil {
				return err
			}
			if q.untimed != nil {
				continue
			}
			err = q.Each(ctx, tx, func(batch []unsent.Found) (bool, error) {
				for _, f := range unsent.Only(unsent.Send, batch) {
					list.add(t.Outbox, f)
				}
				return true, s.saveItems(ctx, tx, id, &list)
			})
			if err != nil {
				return err
			}
		}
		if err := tx.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&p.FromLSN); err != nil {
			return fmt.Errorf("read the server's position: %w", err)
		}
		p.UntilLSN = p.FromLSN
		return s.insert(ctx, tx, id, p, rate)
	})
}

// itemList has the rows of a job that are not saved yet.
type itemList struct {
	saved                 int
	outboxes, ids, stamps []string
}

func (l *itemList) add(outboxName string, f unsent.Found) {
	l.outboxes, l.ids, l.stamps = append(l.outboxes, outboxName), append(l.ids, f.ID), append(l.stamps, f.Stamp)
}

// saveItems appends the rows of a list to the items of a job, and empties the list.
func (s *Store) saveItems(ctx context.Context, tx pgx.Tx, job string, l *itemList) error {
	err := postgres.Exec(ctx, tx, "list events that were never delivered", s.sql(`INSERT INTO {schema}.replay_items
			(replay_id, seq, outbox, outbox_id, stamp)
		SELECT $1, $2 + place, nullif(outbox, ''), id, nullif(stamp, '')
		FROM unnest($3::text[], $4::text[], $5::text[]) WITH ORDINALITY AS i (outbox, id, stamp, place)`),
		job, int64(l.saved), l.outboxes, l.ids, l.stamps)
	*l = itemList{saved: l.saved + len(l.ids)}
	return err
}
