package flow

import (
	"sync/atomic"
	"time"
)

// Host is a server that several destinations share. It is safe for concurrent use.
//
// Each Controller sees only its own requests. Thirty destinations with four requests each can so fill a small server's
// queue beyond the time-out, although every one of them behaves well. A Host therefore estimates by Little's law how
// many requests the server answers in time. Beyond that number, a destination gets only one request at a time. It never
// waits for another destination's request.
type Host struct {
	inFlight atomic.Int64
	fits     atomic.Int64 // by the latest answer; 0 before the first
}

// recheckHost is how soon a destination asks again. The Controller doesn't learn when another's request ends.
const recheckHost = 100 * time.Millisecond

// isFull reports whether a destination with so many requests in flight has to wait. A nil Host is never full.
func (h *Host) isFull(own int) bool {
	if h == nil || own == 0 {
		return false
	}
	all := h.inFlight.Load()
	return all > int64(own) && all >= max(h.fits.Load(), initialLimit)
}

func (h *Host) begin(t *Ticket) {
	if h != nil {
		t.host, t.hostLoad = h, h.inFlight.Add(1)
	}
}

// end notes the end of a round. A time-out teaches nothing, because one endpoint may hang while the others work.
func (h *Host) end(t *Ticket, a Attempt, timeout time.Duration) {
	if h == nil {
		return
	}
	h.inFlight.Add(-1)
	if a.Result == Accepted && !t.retrying {
		inTime := timeout * 2 / 3
		h.fits.Store(t.hostLoad * int64(inTime/time.Microsecond) / max(a.Took.Microseconds(), 1))
	}
}
