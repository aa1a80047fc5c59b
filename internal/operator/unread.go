package operator

import (
	"context"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// UnreadEvent is a delayed event that no relay has stored yet.
type UnreadEvent struct {
	*outbox.Event
	// InWAL means that no table has the id. If the event exists, it is a message that only the WAL has.
	InWAL bool
}

// Note says what a discard does with the event.
func (e *UnreadEvent) Note() string {
	if e.InWAL {
		return "no table has event " + e.ID + "; this cancels it if it is a delayed message that no relay has read"
	}
	return "no relay has read event " + e.ID + " yet; this cancels it for all destinations"
}

// FindUnread returns the delayed events that the filter of a discard names, and that have no deliveries yet because the
// relays are stopped or behind. A condition other than the outbox may exclude an event, so such a filter finds none.
func (s *Letters) FindUnread(ctx context.Context, f deadletter.Filter) (unread []*UnreadEvent, err error) {
	others := f
	others.OutboxID, others.OutboxIDs, others.Outbox = "", nil, ""
	states := LetterStates(deadletter.DiscardAction, f)
	if !s.hasDelays() || others.Narrows() || !slices.Contains(states, deadletter.Delayed) {
		return nil, nil
	}
	ids := f.EventIDs()
	for _, id := range ids {
		if strings.TrimSpace(id) == "" {
			continue
		}
		letters, err := s.List(ctx, deadletter.Filter{OutboxID: id, Outbox: f.Outbox}, 1)
		if err != nil {
			return nil, err
		}
		// An id with letters is unread only if the application has reused it. That is too rare to search the outboxes for
		// a whole list of ids, or to let a failed search prevent the discard of the letters.
		if len(letters) > 0 && len(ids) > 1 {
			continue
		}
		search := ctx
		if len(letters) > 0 { // Nor may a lock on the outbox hold up their discard.
			var cancel context.CancelFunc
			search, cancel = postgres.ForAdvice(ctx)
			defer cancel()
		}
		found, err := s.unreadEvent(search, id, f.Outbox)
		if err != nil && len(letters) == 0 {
			return nil, err
		}
		if found != nil {
			unread = append(unread, found)
		}
	}
	return unread, nil
}

// hasDelays reports whether any outbox can have delayed events.
func (s *Letters) hasDelays() bool {
	return s.o.ReadsMessages ||
		slices.ContainsFunc(s.o.Outboxes, func(t outboxtable.Table) bool { return t.Columns.DeliverAt != "" })
}

// unreadEvent returns nil if the event isn't delayed, or has deliveries.
func (s *Letters) unreadEvent(ctx context.Context, id, outboxName string) (*UnreadEvent, error) {
	found, err := s.events.Get(ctx, id, outboxName)
	switch {
	case err != nil:
		return nil, err
	case found == nil && s.o.ReadsMessages:
		return &UnreadEvent{Event: &outbox.Event{ID: strings.TrimSpace(id), Outbox: outboxName}, InWAL: true}, nil
	case found == nil || !found.InOutbox || len(found.Letters)+len(found.Deliveries) > 0:
		return nil, nil
	case len(found.AlsoIn) > 0:
		return nil, s.severalOutboxes(id, append(found.AlsoIn, found.Outbox))
	}
	t, _ := s.o.Outboxes.Of(found.Outbox) // The event was found in this outbox.
	rows, err := t.Read(ctx, s.o.Pool, []string{found.OutboxID})
	if err != nil || len(rows) == 0 || !rows[0].IsDelayed() {
		return nil, err
	}
	return &UnreadEvent{Event: rows[0]}, nil
}

// CancelUnread cancels the events of FindUnread for all destinations. It counts those that are known to exist.
func (s *Letters) CancelUnread(ctx context.Context, actor string, events []*UnreadEvent) (int, error) {
	cancelled := 0
	for _, e := range events {
		err := s.Audit(ctx, Intent{actor, "event.cancel", e.ID, nil}, func() (string, error) {
			return "cancelled", s.o.Letters.Cancel(ctx, e.Event, e.InWAL && e.Outbox == "")
		})
		if err != nil {
			return cancelled, err
		}
		if !e.InWAL {
			cancelled++
		}
	}
	return cancelled, nil
}

// previewUnread adds unread events to the preview of a discard, and returns their notes.
//
// Such a preview has no selection. A relay may store the events before the operator confirms, and a selection would
// exclude the new letters. The ids in the filter limit the action instead.
func previewUnread(p *deadletter.Preview, events []*UnreadEvent) (notes []string) {
	var tallies []deadletter.Tally
	for _, e := range events {
		notes = append(notes, e.Note())
		if !e.InWAL {
			tallies = append(tallies,
				deadletter.Tally{Destination: "*", EventType: e.EventType, State: deadletter.Delayed, Count: 1})
		}
	}
	if len(events) > 0 {
		p.All = slices.Concat(p.All, tallies)
		p.Changes, p.Selected, p.More = p.All, "", false
	}
	return notes
}
