package relay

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
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// A notice is an event of the relay's own about a dynamic destination: endpoint.failing or endpoint.disabled. The relay
// may not write to the outbox. It parks a notice for each subscriber, in the transaction that changes the
// destination's state, so that a crash can't separate the two.

// FailureSettings set the limits for dynamic destinations that keep failing.
type FailureSettings struct {
	WarnAfter    time.Duration // time without a success; 0 for never
	DisableAfter time.Duration // time without a success; 0 for never
	MaxParked    int           // for all destinations of one tenant; 0 for no limit
}

// noticeOutbox is the outbox of notices. No table has it.
const noticeOutbox = "cdc-relay:notices"

// notice is the payload of a notice.
type notice struct {
	Type string `json:"type"`
	destination.Failure
	DisableAt time.Time `json:"disable_at,omitzero"`
}

func (d *dynamicDestinations) currentSettings() Settings {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.settings
}

// warn sends endpoint.failing about the destinations that have failed for long enough.
func (d *dynamicDestinations) warn(ctx context.Context) error {
	settings := d.currentSettings().Failures
	if settings.WarnAfter == 0 {
		return nil
	}
	failing, err := d.announce(ctx, destination.EventFailing, func(s *destination.Store) ([]destination.Failure, error) {
		return s.ClaimWarnings(ctx, settings.WarnAfter)
	})
	for _, f := range failing {
		d.log.Warn().Str("destination", f.Name).Time("since", *f.Since).Msg("the destination keeps failing")
	}
	return err
}

// disable stops the deliveries to a destination, and sends endpoint.disabled.
func (d *dynamicDestinations) disable(ctx context.Context, id, reason string) error {
	disabled, err := d.announce(ctx, destination.EventDisabled, func(s *destination.Store) ([]destination.Failure, error) {
		return s.Disable(ctx, id, reason)
	})
	for _, f := range disabled {
		d.log.Error().Str("destination", f.Name).Str("reason", reason).Msg("the destination is disabled")
		d.alerts.Notify(alert.Notice{Kind: alert.Disabled, Subject: f.Name, Reason: reason})
	}
	return err
}

// disableOverflowing keeps one tenant from using up the room for parked events, which would stop the stream for all.
func (d *dynamicDestinations) disableOverflowing(ctx context.Context) error {
	limit := d.currentSettings().Failures.MaxParked
	if limit == 0 {
		return nil
	}
	ids, err := d.store.Overflowing(ctx, limit)
	for _, id := range ids {
		if err := d.disable(ctx, id, fmt.Sprintf("%s (more than %d)", destination.ReasonOverflowed, limit)); err != nil {
			return err
		}
	}
	return err
}

// announce calls change in a transaction, and parks a notice about each destination that it returns.
func (d *dynamicDestinations) announce(
	ctx context.Context, eventType string, change func(*destination.Store) ([]destination.Failure, error),
) (changed []destination.Failure, err error) {
	err = d.store.Transact(ctx, func(store *destination.Store, tx pgx.Tx) error {
		if changed, err = change(store); err != nil {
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
		d.topics.Publish(topicParked)
	}
	return changed, nil
}

// park parks a notice for those of the static destinations and of some rows that subscribe to it.
func (d *dynamicDestinations) park(ctx context.Context, tx pgx.Tx, n notice, rows []destination.Row) error {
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
	candidates := slices.Clone(settings.Destinations)
	for _, row := range rows {
		if created, err := settings.Rows.Create(row); err == nil { // An invalid row receives no events.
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
	return d.letters.Enqueue(ctx, tx, deliveries...)
}

// subscribes reports whether a destination asks for a notice by name. A receiver of all events expects only those of
// the application.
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
