package share

import (
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// deliveriesPerEvent gives deliveries a bound of their own, as a multiple of the window's events. It bounds the memory
// of events that match many destinations. With a factor of 1, a few dozen hanging endpoints would fill the window
// before they are late.
const deliveriesPerEvent = 8

// Window counts the events of the stream from their dispatch until they are settled. The stream enforces the bounds of
// events and bytes, and the dispatcher that of deliveries. It is safe for concurrent use.
type Window struct {
	Size                      Size // zero for no bound
	events, bytes, deliveries atomic.Int64
}

// Add counts a dispatched event.
func (w *Window) Add(e *outbox.Event, deliveries int) {
	w.events.Add(1)
	w.bytes.Add(int64(e.Size()))
	w.deliveries.Add(int64(deliveries))
}

// NoteSettled subtracts a recorded outcome.
func (w *Window) NoteSettled(o *outbox.Outcome) {
	if o.Kind != outbox.KindStream || o.Deliveries == 0 {
		return
	}
	w.deliveries.Add(-1)
	if o.Completes {
		w.events.Add(-1)
		w.bytes.Add(-int64(o.Event.Size()))
	}
}

// Deliveries returns the number of deliveries that are not settled.
func (w *Window) Deliveries() int { return int(w.deliveries.Load()) }

// TakesDeliveries reports whether another event may be dispatched.
func (w *Window) TakesDeliveries() bool {
	return w.Size.Events == 0 || w.Deliveries() < deliveriesPerEvent*w.Size.Events
}

// IsCrowded reports whether the window is seven eighths full, by any of its bounds.
func (w *Window) IsCrowded() bool {
	isNear := func(used *atomic.Int64, bound int) bool { return bound > 0 && int(used.Load()) >= bound-bound/8 }
	return isNear(&w.events, w.Size.Events) || isNear(&w.bytes, w.Size.Bytes) ||
		isNear(&w.deliveries, deliveriesPerEvent*w.Size.Events)
}
