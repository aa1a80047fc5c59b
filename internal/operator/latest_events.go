package operator

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/eventsearch"
)

// Matches says how a destination's expression judges the latest events of a tenant.
type Matches struct {
	Examined int `json:"examined"` // events of the destination's types
	Matched  int `json:"matched"`
}

// A page waits for CountMatches, so it examines fewer events if they are hard to find, or large.
const (
	latestEvents = 100
	searchTime   = 400 * time.Millisecond
	readTime     = 300 * time.Millisecond
	readAtOnce   = 10
)

// CountMatches applies the rules of a destination to the latest events of a tenant. The counts don't depend on the
// events that the customer may not see: those of other types, and those that are delayed or withdrawn.
func (s *Events) CountMatches(ctx context.Context, name, tenant string) (m Matches, _ error) {
	rules, err := s.o.Rules(ctx, name)
	if err != nil {
		return m, err
	}
	matcher, err := match.New(rules)
	if err != nil {
		return m, err
	}
	query, searchEnds := eventsearch.Query{Tenants: listOf(tenant)}, time.Now().Add(searchTime)
	for {
		found, err := s.searcher.Search(ctx, query, latestEvents, time.Until(searchEnds))
		if errors.Is(err, eventsearch.ErrInapplicable) || errors.Is(err, eventsearch.ErrTooSlow) {
			return m, nil
		}
		if err != nil {
			return m, err
		}
		selected := slices.DeleteFunc(found.Rows, func(r eventsearch.Row) bool {
			return !matcher.Selects(&outbox.Event{Outbox: r.Outbox, EventType: r.EventType, AggregateType: r.AggregateType})
		})
		readEnds := time.Now().Add(readTime)
		for some := range slices.Chunk(selected, readAtOnce) {
			events, err := s.readVisible(ctx, name, some)
			m.add(matcher, tenant, events)
			if err != nil || m.Examined == latestEvents || time.Now().After(readEnds) {
				return m, err
			}
		}
		if found.Next.IsZero() || time.Now().After(searchEnds) {
			return m, nil
		}
		query.After = found.Next
	}
}

// selectWithheld returns those of some events that were cancelled or erased, or that a destination has stored as
// delayed or discarded.
const selectWithheld = `SELECT outbox_id FROM {schema}.withdrawn_events
		WHERE outbox_id = ANY ($1) AND coalesce(outbox, $2) = $2
	UNION SELECT outbox_id FROM {schema}.dead_letters WHERE outbox_id = ANY ($1)
		AND coalesce(coalesce(outbox, '') = $2 AND destination = $3 AND state IN ('DELAYED', 'DISCARDED'), false)`

// readVisible returns the events of some rows, without those that are withheld from a destination.
func (s *Events) readVisible(ctx context.Context, destination string, rows []eventsearch.Row) ([]*outbox.Event, error) {
	ids := make(map[string][]string) // by outbox
	for _, r := range rows {
		ids[r.Outbox] = append(ids[r.Outbox], r.OutboxID)
	}
	var visible []*outbox.Event
	for _, name := range slices.Sorted(maps.Keys(ids)) {
		table, isKnown := s.o.Outboxes.Of(name)
		if !isKnown {
			continue
		}
		withheld, err := postgres.Select(ctx, s.o.Pool, "look up withheld events", pgx.RowTo[string],
			s.o.Provision.Expand(selectWithheld), ids[name], name, destination)
		if err != nil {
			return nil, err
		}
		events, err := table.Read(ctx, s.o.Pool, ids[name])
		if err != nil {
			return nil, err
		}
		visible = append(visible, slices.DeleteFunc(events, func(e *outbox.Event) bool {
			return e.DeliverAt.After(s.o.Now()) || slices.Contains(withheld, e.ID)
		})...)
	}
	return visible, nil
}

func (m *Matches) add(matcher *match.Matcher, tenant string, events []*outbox.Event) {
	for _, e := range events {
		if m.Examined == latestEvents {
			return
		}
		if e.Tenant != tenant || e.Defect != "" || !matcher.Selects(e) { // Another row may have the same id.
			continue
		}
		m.Examined++
		if matches, _ := matcher.Matches(e); matches {
			m.Matched++
		}
	}
}
