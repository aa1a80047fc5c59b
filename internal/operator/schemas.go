package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// Mismatch counts the events of one type that don't fit its schema, and describes one of them.
type Mismatch struct {
	EventType string   `json:"event_type"`
	Events    int      `json:"events"`
	EventID   string   `json:"event_id"`
	Problems  []string `json:"problems"`
}

// String implements fmt.Stringer.
func (m Mismatch) String() string {
	text := "event " + m.EventID + " does not fit the schema of " + m.EventType + ": " + strings.Join(m.Problems, "; ")
	if m.Events > 1 {
		text += fmt.Sprintf(" (%d recent events of this type don't fit)", m.Events)
	}
	return text
}

// Unchecked counts the events whose check was given up, and names the first of them.
type Unchecked struct {
	Events             int
	EventType, EventID string
}

// Err returns the warning about the events; nil if there are none.
func (u Unchecked) Err() error {
	if u.Events == 0 {
		return nil
	}
	others := ""
	if u.Events > 1 {
		others = fmt.Sprintf(" (%d recent events were not checked)", u.Events)
	}
	return fmt.Errorf("event %s was not checked against the schema of %s: %w%s",
		u.EventID, u.EventType, eventtypes.ErrTooCostly, others)
}

// SchemaReport compares recent events with the catalog.
type SchemaReport struct {
	Events     int
	Mismatches []Mismatch
	Unchecked  Unchecked
	Unlisted   []string // event types that the catalog lacks
	Errors     []error  // of tables that could not be read
}

// recentEvents is how many events of each table CheckRecentEvents reads.
const recentEvents = 1000

// CheckRecentEvents compares the latest events of each table with the catalog. limit bounds each statement.
func (s *Events) CheckRecentEvents(ctx context.Context, limit time.Duration) (r SchemaReport) {
	types := s.Catalog()
	checker := s.newSchemaChecker()
	add := func(e *outbox.Event) {
		if e.HasErasedPayload() {
			return
		}
		r.Events++
		if _, listed := types.Find(e.EventType); !listed && !slices.Contains(r.Unlisted, e.EventType) {
			r.Unlisted = append(r.Unlisted, e.EventType)
		}
		problems, err := checker.check(e)
		if err != nil {
			if r.Unchecked.Events == 0 {
				r.Unchecked.EventType, r.Unchecked.EventID = e.EventType, e.ID
			}
			r.Unchecked.Events++
		}
		if problems == nil {
			return
		}
		if i := slices.IndexFunc(r.Mismatches, func(m Mismatch) bool { return m.EventType == e.EventType }); i >= 0 {
			r.Mismatches[i].Events++
		} else {
			r.Mismatches = append(r.Mismatches, Mismatch{e.EventType, 1, e.ID, problems})
		}
	}
	tables, err := s.o.Outboxes.Filled(ctx, s.o.Pool)
	if err != nil {
		r.Errors = append(r.Errors, err)
	}
	for _, t := range tables {
		if err := s.readRecent(ctx, t, limit, add); err != nil && !t.Absent(err) {
			r.Errors = append(r.Errors, err)
		}
	}
	slices.Sort(r.Unlisted)
	return r
}

// readRecent falls back to the order of the ids, because a large table may have no index on the time.
func (s *Events) readRecent(
	ctx context.Context, t outboxtable.Table, limit time.Duration, use func(*outbox.Event),
) error {
	latestBy := func(column string) ([]string, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return postgres.Select(ctx, s.o.Pool, "read recent events of "+t.Name.String(), pgx.RowTo[string],
			`SELECT `+t.ID()+` FROM `+t.Rows()+` WHERE `+t.ID()+` IS NOT NULL
			ORDER BY `+pgx.Identifier{"o", column}.Sanitize()+` DESC LIMIT $1`, recentEvents)
	}
	ids, err := latestBy(cmp.Or(t.Columns.CreatedAt, t.Columns.ID))
	if err != nil {
		ids, err = latestBy(t.Columns.ID)
	}
	for part := range slices.Chunk(ids, 50) { // Payloads can be large.
		events, err := t.Read(ctx, s.o.Pool, part)
		if err != nil {
			return err
		}
		for _, event := range events {
			use(event)
		}
	}
	return err
}
