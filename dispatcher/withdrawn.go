package dispatcher

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// A user can withdraw an event while it is in memory: by an erasure, by discarding or cancelling its dead letter, or by
// cancelling its replay. Senders ask IsWithdrawn immediately before each request, so only a request that has begun can
// still finish.

// IsWithdrawn implements sender.Withdrawal.
func (d *delivery) IsWithdrawn() bool { return d.isDropped() || d.destination.isErased(d.event) }

// isDropped reports whether the delivery's letter was discarded, or its replay was cancelled.
func (d *delivery) isDropped() bool {
	select {
	case <-d.cancelled:
		return true
	default:
		return d.discarded.Load()
	}
}

func (e *environment) isErased(event *outbox.Event) bool {
	return e.options.Erased != nil && e.options.Erased(event)
}

// withdrawn returns the outcome of a delivery that IsWithdrawn.
func (d *delivery) withdrawn() outbox.Outcome {
	o := d.outcome()
	o.Result = outbox.Discarded
	if d.destination.isErased(d.event) {
		o.Erase()
	}
	return o
}

// IsSendingErased reports whether a worker is sending an erased event, whose request may have begun before the erasure.
// IsSendingErased may be called from any goroutine.
func (d *Dispatcher) IsSendingErased() bool {
	return slices.ContainsFunc(d.registry.list(), func(known *destination) bool {
		known.lanes.mu.Lock()
		defer known.lanes.mu.Unlock()
		return slices.ContainsFunc(known.lanes.sending, func(of *lane) bool { return known.isErased(of.sent) })
	})
}

// ApplyDiscards withdraws the deliveries in memory whose dead letters are discarded. When it returns, no request begins
// for a letter that was discarded before the call. It may be called from any goroutine.
func (d *Dispatcher) ApplyDiscards(ctx context.Context) error {
	flags := make(map[int64]*atomic.Bool)
	d.poller.reading.Lock() // A claim under way may have read its letters before they were discarded.
	for _, known := range d.registry.list() {
		known.claimer.addDiscardFlags(flags)
	}
	d.poller.reading.Unlock()
	if len(flags) == 0 {
		return nil
	}
	discarded, err := d.options.DeadLetters.Discarded(ctx, slices.Collect(maps.Keys(flags)))
	for id, flag := range flags {
		if discarded[id] {
			flag.Store(true)
		}
	}
	return err
}
