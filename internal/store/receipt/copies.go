package receipt

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/replay"
)

// Rows returns the events of some receipts as their outboxes have them now; nil for a row that is deleted or erased.
func (s *Store) Rows(ctx context.Context, all []*Receipt) ([]*outbox.Event, error) {
	var wanted []replay.Logged
	places := make([]int, len(all)) // indexes into wanted, which has the row of an event's destinations once
	for i, r := range all {
		if i == 0 || r.at != all[i-1].at || r.OutboxID != all[i-1].OutboxID || r.Outbox != all[i-1].Outbox {
			wanted = append(wanted, r.row)
		}
		places[i] = len(wanted) - 1
	}
	found, err := s.replays.LoggedEvents(ctx, wanted)
	if err != nil {
		return nil, err
	}
	rows := make([]*outbox.Event, len(all))
	for i, place := range places {
		rows[i] = found[place]
	}
	return rows, nil
}

// IsAbout reports whether a dead letter's event is the receipt's, and not a later one with its id.
func (r *Receipt) IsAbout(e *outbox.Event) bool {
	return e.ID == r.OutboxID && e.Outbox == r.Outbox && e.Written.Stamp == r.row.Stamp
}
