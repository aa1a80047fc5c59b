package account

import (
	"cmp"
	"context"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
)

const (
	pageSize = 25

	// No index has the types or the times of an endpoint's deliveries. So a search for these reads a window of rows at a
	// time, and stops after searchTime. A type costs a lookup in the outbox for each row.
	typeWindow = 500
	timeWindow = 10_000
	searchTime = 400 * time.Millisecond
)

// Filter selects deliveries. Its zero value selects the newest.
type Filter struct {
	State        State
	EventID      string
	EventType    string
	Since, Until time.Time // They bound the commit of the event; zero means no limit.
	After        string    // It is Next of the previous page.
}

// Page is a part of a list.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty"`
	// SearchedTo is set if a search has stopped before it had a full page. Next continues it with older events.
	SearchedTo *time.Time `json:"searched_to,omitempty"`
}

func isText(value string) bool { return utf8.ValidString(value) && !strings.ContainsRune(value, 0) }

// where returns the filter's condition, except for the event type and the page.
func (f Filter) where(endpoint string) (condition string, args pgx.NamedArgs, err error) {
	after, isPosition := parsePosition(f.After)
	condition, args = "true", after.args(endpoint)
	args["state"], args["event"], args["since"], args["until"] = "", f.EventID, f.Since, f.Until
	for state, name := range deliveryStates {
		if name == f.State || state == deadletter.Scheduled && f.State == "parked" {
			args["state"] = string(state)
		}
	}
	switch {
	case f.State != "" && args["state"] == "":
		return "", nil, invalid("state must be delivered, pending, failed or cancelled")
	case f.After != "" && !isPosition:
		return "", nil, invalid("after must be the value of next on the page before")
	case !isText(f.EventID) || !isText(f.EventType):
		return "", nil, invalid("event_id and event_type must be texts")
	case !f.Until.IsZero() && !f.Until.After(f.Since):
		return "", nil, invalid("until must be later than since")
	}
	if f.EventID != "" {
		condition += " AND d.outbox_id = @event"
	}
	if !f.Since.IsZero() {
		condition += " AND {time} >= @since"
	}
	if !f.Until.IsZero() {
		condition += " AND {time} < @until"
	}
	return condition, args, nil
}

// window returns how many rows of each table one step of the search reads; 0 if an index finds the deliveries.
func (f Filter) window() int {
	switch {
	case f.EventID != "":
		return 0
	case f.EventType != "":
		return typeWindow
	case !f.Since.IsZero() || !f.Until.IsZero():
		return timeWindow
	}
	return 0
}

// Deliveries returns deliveries of an endpoint, the newest event first.
func (a Account) Deliveries(ctx context.Context, endpoint string, f Filter) (page Page[Delivery], err error) {
	if _, err := a.find(ctx, endpoint); err != nil {
		return page, err
	}
	page.Items = []Delivery{}
	for began := a.o.Now(); ; {
		found, end, err := a.searchWindow(ctx, endpoint, f)
		switch page.Items = append(page.Items, found...); {
		case err != nil:
			return page, err
		case len(page.Items) > pageSize:
			page.Items, page.Next = page.Items[:pageSize], page.Items[pageSize-1].ID
			return page, nil
		case end == nil:
			return page, nil
		case a.o.Now().Sub(began) > searchTime:
			page.Next, page.SearchedTo = end.position.String(), &end.At
			return page, nil
		}
		f.After = end.position.String()
	}
}

// windowEnd is the oldest row that a step of a search has read.
type windowEnd struct {
	position
	At   time.Time
	Last bool // All older rows precede the filter's Since.
}

// selectWindowEnd finds the row at which the first of the two tables has filled the window. Events that are committed
// after a checkpoint was saved have positions behind it. A minute is left for clocks that differ.
const selectWindowEnd = `SELECT system_id, commit_lsn::text AS lsn, tx_index, at,
		coalesce((SELECT c.system_id = d.system_id AND c.lsn > d.commit_lsn FROM {schema}.checkpoints c
			WHERE c.saved_at <= @since::timestamptz - interval '1 minute' ORDER BY c.saved_at DESC LIMIT 1), false)
	FROM ((SELECT {position}, committed_at AS at FROM {schema}.dead_letters d WHERE {endpoint} AND {page}
			ORDER BY {newest} OFFSET @window LIMIT 1)
		UNION ALL (SELECT {position}, {committed} FROM {schema}.deliveries d WHERE {endpoint} AND {page}
			ORDER BY {newest} OFFSET @window LIMIT 1)) d
	ORDER BY {newest} LIMIT 1`

// searchWindow returns the matching deliveries of one window, and its end if older ones may match.
func (a Account) searchWindow(ctx context.Context, endpoint string, f Filter) ([]Delivery, *windowEnd, error) {
	condition, args, err := f.where(endpoint)
	if err != nil {
		return nil, nil, err
	}
	onPage := "true"
	if f.After != "" {
		onPage = "({position}) < {given}"
	}
	var end *windowEnd
	var window string
	if args["window"], args["limit"] = f.window(), pageSize+1; f.window() > 0 {
		window = onPage
		ends, err := postgres.Select(ctx, a.o.Database, "search deliveries", pgx.RowToAddrOfStructByPos[windowEnd],
			a.sql(selectWindowEnd, "{page}", onPage), args)
		if end, err = postgres.First(ends, err, nil); err != nil {
			return nil, nil, err
		}
	}
	if end != nil {
		condition += " AND ({position}) >= (@end_system::integer, @end_lsn::text::pg_lsn, @end_index::bigint)"
		args["end_system"], args["end_lsn"], args["end_index"] = end.System, end.Commit.String(), int64(end.Index)
		if end.Last {
			end = nil
		}
	}
	if f.EventType != "" {
		args["limit"] = 2 * (typeWindow + 1)
	}
	records, err := a.records(ctx, window, condition+" AND "+onPage, args)
	if err != nil {
		return nil, nil, err
	}
	found, err := a.showOfType(ctx, records, f.EventType)
	return found, end, err
}

// showOfType returns the deliveries of an event type, or all for "". The outbox has the types that the log lacks.
func (a Account) showOfType(ctx context.Context, records []record, eventType string) (shown []Delivery, err error) {
	var logged []replay.Logged
	var untyped []*record
	for i, r := range records {
		if r.LetterID == 0 {
			logged, untyped = append(logged, r.Logged), append(untyped, &records[i])
		}
	}
	events, err := a.own(a.o.Replays.LoggedSummaries(ctx, logged))
	for i, e := range events {
		if e != nil {
			untyped[i].EventType = e.EventType
		}
	}
	for _, r := range records {
		if r.EventType == cmp.Or(eventType, r.EventType) {
			shown = append(shown, r.show())
		}
	}
	return shown, err
}
