package account

import (
	"context"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/deliverylog"
)

const (
	pageSize = 25
	// searchTime bounds a search for a type, an aggregate or a time, which no index serves.
	searchTime = 400 * time.Millisecond
)

// Filter selects deliveries. The zero Filter selects the newest.
type Filter struct {
	State        State
	EventID      string
	EventType    string
	AggregateID  string
	Since, Until time.Time // of the event's commit; zero means no limit
	After        string    // Page.Next of the previous page
}

// Page is a part of a list.
type Page[T any] struct {
	Items []T    `json:"items"`
	Next  string `json:"next,omitempty"`
	// SearchedTo is set if a search has stopped before the page was full. Next continues the search with older events.
	SearchedTo *time.Time `json:"searched_to,omitempty"`
}

func isText(value string) bool { return utf8.ValidString(value) && !strings.ContainsRune(value, 0) }

// query checks a customer's filter, and returns the query for the deliveries of an endpoint.
func (a Account) query(endpoint string, f Filter) (deliverylog.Query, error) {
	q := deliverylog.Query{
		View: deliverylog.Latest, DestinationID: endpoint, MayRead: a.owns,
		EventID: f.EventID, EventType: f.EventType, AggregateID: f.AggregateID, Since: f.Since, Until: f.Until,
		After: f.After, Limit: pageSize, Budget: searchTime,
	}
	for state, name := range deliveryStates {
		if name == f.State || state == deadletter.Scheduled && f.State == "parked" {
			q.State = state
		}
	}
	switch {
	case f.State != "" && q.State == "":
		return q, invalid("state must be delivered, pending, failed or cancelled")
	case q.Check() != nil:
		return q, invalid("after must be the value of next on the page before")
	case !isText(f.EventID) || !isText(f.EventType) || !isText(f.AggregateID):
		return q, invalid("event_id, event_type and aggregate_id must be texts")
	case !f.Until.IsZero() && !f.Until.After(f.Since):
		return q, invalid("until must be later than since")
	}
	return q, nil
}

// checkedQuery is query for an endpoint that may be another tenant's, with the ids as they are stored.
func (a Account) checkedQuery(ctx context.Context, endpoint string, f Filter) (q deliverylog.Query, err error) {
	if _, err := a.find(ctx, endpoint); err != nil {
		return q, err
	}
	q, err = a.query(endpoint, f)
	if err == nil {
		err = a.o.Operator.SpellQuery(ctx, &q)
	}
	return q, err
}

// Deliveries returns deliveries of an endpoint, the newest event first.
func (a Account) Deliveries(ctx context.Context, endpoint string, f Filter) (page Page[Delivery], err error) {
	q, err := a.checkedQuery(ctx, endpoint, f)
	if err != nil {
		return page, err
	}
	found, err := a.log.List(ctx, q)
	page = Page[Delivery]{Items: []Delivery{}, Next: found.Next, SearchedTo: found.SearchedTo}
	for _, e := range found.Items {
		page.Items = append(page.Items, showDelivery(e))
	}
	return page, err
}
