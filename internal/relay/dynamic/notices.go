package dynamic

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/relay/topic"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// A notice is an event of the relay's own about a dynamic destination: endpoint.failing or endpoint.disabled. The relay
// may not write to the outbox. It parks a notice for each subscriber, in the transaction that changes the
// destination's state, so that a crash can't separate the two.

// noticeOutbox is the outbox name of notices. No table belongs to this outbox.
const noticeOutbox = "cdc-relay:notices"

// notice is the payload of a notice.
type notice struct {
	Type string `json:"type"`
	destination.Failure
	DisableAt time.Time `json:"disable_at,omitzero"`
}

// announce calls change in a transaction, and parks a notice about each destination that it returns.
func (d *Destinations) announce(
	ctx context.Context, eventType string, change func(*destination.Store) ([]destination.Failure, error),
) (changed []destination.Failure, err error) {
	err = d.o.Store.Transact(ctx, func(store *destination.Store, tx pgx.Tx) error {
		changed, err = change(store)
		if err != nil {
			return err
		}
		for _, f := range changed {
			rows, err := store.Subscribers(ctx, f.ID)
			if err != nil {
				return err
			}
			if err := d.park(ctx, tx, notice{Type: eventType, Failure: f}, rows); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("send %s: %w", eventType, err)
	}
	if len(changed) > 0 {
		d.o.Topics.Publish(topic.Parked)
	}
	return changed, nil
}

// park parks a notice for each subscriber among the static destinations and the given rows.
func (d *Destinations) park(ctx context.Context, tx pgx.Tx, n notice, rows []destination.Row) error {
	settings := d.currentSettings()
	if after := settings.Failures.DisableAfter; after > 0 && n.Type == destination.EventFailing {
		n.DisableAt = n.Since.Add(after)
	}
	event := &outbox.Event{
		ID: uuid.NewString(), EventType: n.Type, AggregateType: "endpoint", AggregateID: n.ID, HasAggregate: true,
		Tenant: n.Tenant, Outbox: noticeOutbox,
	}
	event.Payload, _ = json.Marshal(n) // Encoding a notice can't fail.
	var end outbox.LSN
	err := tx.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text, now()`).Scan(&end, &event.CommitTime)
	if err != nil {
		return err
	}
	event.Position = outbox.NoticePosition(end)
	candidates := slices.Clone(settings.Static)
	for _, row := range rows {
		if created, err := settings.Factory.Create(row); err == nil { // An invalid row receives no events.
			candidates = append(candidates, created)
		}
	}
	var deliveries []outbox.Outcome
	for _, c := range candidates {
		if subscribes(c, event) {
			deliveries = append(deliveries, outbox.Outcome{
				Event: event, Kind: outbox.KindNotice, Destination: c.Name, DestinationID: c.ID,
				Reason: "waits for its first attempt",
			})
		}
	}
	return d.o.Letters.Enqueue(ctx, tx, deliveries...)
}

// subscribes reports whether a destination asks for a notice by name. A receiver of all events expects only the
// application's events.
func subscribes(d dispatcher.Destination, notice *outbox.Event) bool {
	rules := d.Match
	rules.EventTypes = slices.DeleteFunc(slices.Clone(rules.EventTypes), func(pattern string) bool {
		return !strings.HasPrefix(pattern, destination.NoticePrefix)
	})
	if rules.Notices {
		rules.EventTypes = append(rules.EventTypes, destination.AllNotices)
	}
	if len(rules.EventTypes) == 0 {
		return false
	}
	matcher, err := match.New(rules)
	if err != nil {
		return false
	}
	matches, err := matcher.Matches(notice)
	return matches && err == nil
}
