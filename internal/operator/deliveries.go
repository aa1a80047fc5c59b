package operator

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/deliverylog"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
)

// DeliveryFilter selects deliveries of one destination.
type DeliveryFilter struct {
	Destination string
	State       deadletter.State // "" for delivered, parked and dead deliveries
	EventID     string
	EventType   string // may have globs
	AggregateID string
	After       string // Next of the previous page
}

// RecentDelivery is an entry of the delivery log, or an event that the destination doesn't have yet.
type RecentDelivery struct {
	// Entry is complete unless its state is DELIVERED. In that state ID is 0, and UpdatedAt is the time of the delivery.
	// Type and aggregate are empty if the outbox row is gone.
	deadletter.Entry
	Status    int
	LatencyMS float64 // from the commit to the response

	position deliverylog.Position
}

// DeliveryPage is a part of the deliveries of a destination. A page may be short although there is a next page.
type DeliveryPage struct {
	Items []RecentDelivery
	Next  string // "" on the last page
}

// filteredBatch is how many deliveries are compared with their outbox rows at a time.
const filteredBatch = 1000

// Deliveries lists the deliveries of a destination, the latest events first. It reads the log for about budget.
func (s *Service) Deliveries(
	ctx context.Context, f DeliveryFilter, limit int, budget time.Duration,
) (page DeliveryPage, err error) {
	q := deliverylog.Query{Name: f.Destination, EventID: f.EventID, Limit: limit}
	q.Before, err = deliverylog.ParsePosition(f.After)
	if err != nil {
		return page, InvalidError{err}
	}
	if err := listing.CheckPattern(f.EventType); err != nil {
		return page, InvalidError{err}
	}
	if f.Destination != outbox.InboxQueue {
		q.ID, err = s.dynamicID(ctx, f.Destination)
		if err != nil {
			return page, err
		}
	}
	var complete deliverylog.Position // Both sources are read down to this position.
	if f.State != deadletter.Delivered {
		page.Items, err = s.undelivered(ctx, q, f)
		if err != nil {
			return page, err
		}
		if len(page.Items) >= limit {
			complete = page.Items[len(page.Items)-1].position
		}
	}
	if f.State == "" || f.State == deadletter.Delivered {
		delivered, reached, err := s.delivered(ctx, q, f, complete, time.Now().Add(budget))
		if err != nil {
			return page, err
		}
		page.Items = append(page.Items, delivered...)
		complete = slices.MaxFunc([]deliverylog.Position{complete, reached}, deliverylog.Position.Compare)
	}
	slices.SortFunc(page.Items, func(a, b RecentDelivery) int {
		return cmp.Or(b.position.Compare(a.position), b.UpdatedAt.Compare(a.UpdatedAt))
	})
	if len(page.Items) > limit && page.Items[limit-1].position.Compare(complete) > 0 {
		complete = page.Items[limit-1].position
	}
	page.Items = slices.DeleteFunc(page.Items, func(d RecentDelivery) bool { return d.position.Compare(complete) < 0 })
	if complete != (deliverylog.Position{}) {
		page.Next = complete.String()
	}
	return page, nil
}

func (s *Service) undelivered(ctx context.Context, q deliverylog.Query, f DeliveryFilter) ([]RecentDelivery, error) {
	filter := deliverylog.UndeliveredFilter{
		States: []string{string(f.State)}, TypeRegexp: listing.Regexp(f.EventType), AggregateID: f.AggregateID,
	}
	if f.State == "" {
		filter.States = []string{string(deadletter.Scheduled), string(deadletter.Dead)}
	}
	rows, err := s.log.Undelivered(ctx, q, filter)
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	var ids []int64
	positions := make(map[int64]deliverylog.Position)
	for _, row := range rows {
		ids, positions[row.LetterID] = append(ids, row.LetterID), row.Position
	}
	letters, err := s.o.Letters.List(ctx, deadletter.Filter{IDs: ids}, len(ids))
	found := make([]RecentDelivery, len(letters))
	for i, l := range letters {
		found[i] = RecentDelivery{Entry: l, position: positions[l.ID]}
	}
	slices.SortFunc(found, func(a, b RecentDelivery) int { return b.position.Compare(a.position) })
	return found, err
}

// delivered reads the log until it has a page, is at the position until, or the deadline has passed.
func (s *Service) delivered(
	ctx context.Context, q deliverylog.Query, f DeliveryFilter, until deliverylog.Position, deadline time.Time,
) (found []RecentDelivery, reached deliverylog.Position, err error) {
	types, err := regexp.Compile(listing.Regexp(f.EventType))
	if err != nil {
		return nil, reached, InvalidError{err}
	}
	limit := q.Limit
	if f.EventType+f.AggregateID != "" {
		q.Limit = filteredBatch
	}
	for {
		var entries []deliverylog.Entry
		entries, q.Before, err = s.log.Step(ctx, q)
		if err != nil {
			return nil, reached, err
		}
		logged := make([]replay.Logged, len(entries))
		for i, e := range entries {
			logged[i] = e.Logged
		}
		rows, err := s.o.Replays.LoggedSummaries(ctx, logged)
		if err != nil {
			return nil, reached, err
		}
		for i, e := range entries {
			row := cmp.Or(rows[i], &outbox.Event{})
			if !types.MatchString(row.EventType) || f.AggregateID != "" && f.AggregateID != row.AggregateID {
				continue
			}
			found = append(found, RecentDelivery{deadletter.Entry{
				Outbox: e.Outbox, OutboxID: e.ID, Destination: q.Name, State: deadletter.Delivered, EventType: row.EventType,
				AggregateType: row.AggregateType, AggregateID: row.AggregateID, AttemptCount: e.Attempts, ReplayID: e.ReplayID,
				CommittedAt: e.CommittedAt, UpdatedAt: e.DeliveredAt,
			}, e.Status, e.LatencyMS, e.Position})
		}
		if len(found) >= limit || q.Before.Compare(until) <= 0 || time.Now().After(deadline) {
			return found, q.Before, nil
		}
	}
}

// ReplayEvent sends one delivered event to its destination again, with the same id. The event neither waits for other
// events of its aggregate nor holds them up. outboxName chooses between outboxes that use the same ids.
func (s *Service) ReplayEvent(ctx context.Context, actor, name, outboxName, id string) error {
	var to destination.Row
	if !slices.Contains(s.o.Static(), name) {
		var err error
		to, err = s.row(ctx, name)
		if err != nil {
			return err
		}
		if to.State != destination.Active {
			return Invalidf("replay event %s: destination %s is %s", id, name, strings.ToLower(string(to.State)))
		}
	}
	const maxEntries = 1000
	var entries []deliverylog.Entry
	if id != "" {
		q := deliverylog.Query{Name: name, ID: to.ID, EventID: id, Before: deliverylog.End, Limit: maxEntries}
		var err error
		entries, _, err = s.log.Step(ctx, q)
		if err != nil {
			return err
		}
	}
	i := slices.IndexFunc(entries, func(e deliverylog.Entry) bool { return e.Outbox == outboxName })
	if i < 0 {
		return Invalidf("replay event %s: the delivery log has no delivery of it to %s", id, name)
	}
	logged := entries[i]
	rows, err := s.o.Replays.LoggedEvents(ctx, []replay.Logged{logged.Logged})
	if err != nil {
		return err
	}
	event := rows[0]
	if event == nil {
		return InvalidError{hint.Wrap(fmt.Errorf("replay event %s: its outbox row is gone", id),
			"replay from a checkpoint that holds its WAL")}
	}
	if tenant := to.TenantName(); tenant != "" && tenant != event.Tenant {
		return Invalidf("replay event %s: it belongs to another tenant than %s now", id, name)
	}
	event.System, event.CommitTime = logged.System, logged.CommittedAt
	event.Position = outbox.Position{Commit: outbox.LSN(logged.LSN), Index: uint32(logged.Index)}
	return s.Audit(ctx, Intent{actor, "event.replay", id, map[string]string{"destination": name}}, func() (string, error) {
		return "queued", pgx.BeginFunc(ctx, s.o.Pool, func(tx pgx.Tx) error {
			return s.o.Letters.Enqueue(ctx, tx, outbox.Outcome{
				Event: event, Destination: name, DestinationID: to.ID, Tries: logged.Attempts, ReplayID: s.o.NewID(),
				Reason: "replayed by an operator",
			})
		})
	})
}
