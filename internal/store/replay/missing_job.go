package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// ErrNoDeliveryLog means that there is no record of the events that a destination has received.
var ErrNoDeliveryLog = errors.New("the delivery log is disabled, so missed events cannot be found")

// planMissing previews an operator's job that recovers the events that a destination never got.
func (s *Store) planMissing(ctx context.Context, f Filter, kept Kept) (p Plan, err error) {
	if !s.o.DeliveryLog {
		return p, ErrNoDeliveryLog
	}
	p = Plan{Source: FromOutbox, FromLSN: kept.Server, UntilLSN: kept.Server, Filter: f}
	wants, err := s.o.Wants(ctx, f.Destinations[0])
	if err != nil {
		return p, err
	}
	lister := missingLister{store: s, filter: f, wants: wants, kept: kept, listUntimed: true}
	if err := lister.each(ctx, func(b missingBatch) error { return p.countMissing(ctx, b, wants) }); err != nil {
		return p, err
	}
	// Events that are older than the log are recovered if other records show that the destination lacks them. Delayed
	// events have such records, for example. The request is out of range only if no such event was found.
	beforeLog := kept.Trimmed && f.Since.Before(kept.FromTime) && !wants.Since.After(kept.FromTime)
	if beforeLog && (p.First == nil || !p.First.CommittedAt.Before(kept.FromTime)) {
		return Plan{}, &RangeError{"the delivery log does not reach back that far", kept, f.Since}
	}
	latest := kept.Now
	if p.Last != nil {
		latest = p.Last.CommittedAt // The application's clock may differ from the server's.
	}
	p.AsOf = cmp.Or(p.AsOf, &latest)
	return p, nil
}

// countMissing adds the wanted events of a batch to the plan. The match expression needs the payloads, so countMissing
// reads the whole rows.
func (p *Plan) countMissing(ctx context.Context, b missingBatch, wants Wants) error {
	if b.untimed != nil {
		p.exclude(int64(len(b.rows)), "it is unknown whether they match: "+b.untimed.Error())
		return nil
	}
	ids, _ := unsent.IDsAndStamps(b.rows)
	reasons := make(map[string]unsent.Reason, len(b.rows))
	for _, f := range b.rows {
		reasons[f.ID] = f.Reason
	}
	reader := outboxtable.NewReader(b.Table, b.Definition)
	id, kind := reader.ID()
	rows, err := b.tx.Query(ctx, `SELECT `+id+`::text, `+reader.List()+` FROM `+b.Table.Rows()+`
		WHERE `+id+` = ANY ($1::text[]::`+kind+`[]) ORDER BY `+outboxtable.Order(b.Definition, b.Table.Columns), ids)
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

// createMissing creates an operator's job with the list of its rows. The stream brings later rows.
//
// The list can include events that are in flight. So the job gets the server's position after the list is complete, and
// sends nothing until the slot has confirmed that position. By then those events are settled.
func (s *Store) createMissing(ctx context.Context, id string, p Plan, rate float64) error {
	wants, err := s.o.Wants(ctx, p.Destinations[0])
	if err != nil {
		return err
	}
	kept, err := s.kept(ctx)
	if err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error {
		var items itemList
		lister := missingLister{store: s, filter: p.Filter, wants: wants, kept: kept, tx: tx}
		err := lister.each(ctx, func(b missingBatch) error {
			for _, f := range unsent.Only(unsent.Send, b.rows) {
				items.add(b.Table.Outbox, f)
			}
			return s.saveItems(ctx, tx, id, &items)
		})
		if err != nil {
			return err
		}
		if err := tx.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&p.FromLSN); err != nil {
			return fmt.Errorf("read the server's position: %w", err)
		}
		p.UntilLSN = p.FromLSN
		return s.insert(ctx, tx, id, p, rate)
	})
}
