package replay

import (
	"context"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// Logged names an outbox row by a record that the relay has of it; see outboxtable.Record.
type Logged struct {
	Outbox, ID  string
	XID         int64
	CommittedAt time.Time
}

// LoggedEvents reads events from their outboxes. The result has nil for a row that was deleted, or replaced by a later
// one with the same id.
func (s *Store) LoggedEvents(ctx context.Context, wanted []Logged) ([]*outbox.Event, error) {
	places := make(map[string][]int)
	for i, w := range wanted {
		places[w.Outbox] = append(places[w.Outbox], i)
	}
	events := make([]*outbox.Event, len(wanted))
	for name, places := range places {
		t, known := s.o.Outboxes.Of(name)
		if !known {
			continue // messages have no table
		}
		if err := s.eventsOf(ctx, t, wanted, places, events); err != nil && !t.Absent(err) {
			return nil, fmt.Errorf("read rows of %s: %w", t.Name, err)
		}
	}
	return events, nil
}

// eventsOf reads the rows that wanted names at the given places, all of one table, into the same places of events.
func (s *Store) eventsOf(
	ctx context.Context, t outboxtable.Table, wanted []Logged, places []int, events []*outbox.Event,
) error {
	table, err := catalog.Read(ctx, s.o.Database, t.Name)
	if err != nil {
		return err
	}
	ids, xids, times := make([]string, len(places)), make([]int64, len(places)), make([]time.Time, len(places))
	for i, place := range places {
		ids[i], xids[i], times[i] = wanted[place].ID, wanted[place].XID, wanted[place].CommittedAt
	}
	reader := outboxtable.NewReader(t, table)
	column, kind := reader.ID()
	rows, err := s.o.Database.Query(ctx, `SELECT w.place, w.id, `+reader.List()+`
		FROM unnest($1::int[], $2::text[], $3::bigint[], $4::timestamptz[]) AS w (place, id, xid, at)
		JOIN `+t.Rows()+` ON `+column+` = w.id::`+kind+`
			AND `+t.MaybeSame(s.o.Schema, table, outboxtable.Record{XID: "w.xid", At: "w.at"}), places, ids, xids, times)
	if err != nil {
		return err
	}
	var place int
	return reader.ForEach(rows, func(e *outbox.Event) { events[place] = e }, &place)
}
