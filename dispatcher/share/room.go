package share

import (
	"math"
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Room keeps lagging destinations below nine tenths of parking.max_rows. At max_rows itself the relay alerts and
// disables endpoints, and an import is no reason for that. The periodic count would come too late, so Room adds what
// this process has parked and ended since. It is safe for concurrent use, and the zero value has no bound.
//
// Without room, late deliveries stay in the window. A delivery behind a parked one can't: its predecessor may wait for
// the slot. Such a follower overdraws the room, and dispatching then waits before the next transaction. It must not
// wait within a transaction, whose letters can leave only after its end.
type Room struct {
	size        atomic.Int64
	unrecorded  atomic.Int64
	recorded    atomic.Int64 // letters that this process has parked, less those that it has ended
	others      atomic.Int64 // the last count, less recorded at that time
	isOverdrawn atomic.Bool
}

// SetMaxRows applies parking.max_rows; 0 means no bound.
func (r *Room) SetMaxRows(maxRows int) { r.size.Store(int64(maxRows - maxRows/10)) }

// IsBounded reports whether the room needs a count.
func (r *Room) IsBounded() bool { return r.size.Load() > 0 }

// Left returns how many more deliveries fit.
func (r *Room) Left() int {
	size := r.size.Load()
	if size == 0 {
		return math.MaxInt
	}
	return int(size - r.unrecorded.Load() - r.recorded.Load() - r.others.Load())
}

// NoteFollower notes that a lagging destination parks a delivery whether or not it fits.
func (r *Room) NoteFollower() { r.isOverdrawn.Store(r.Left() <= 0) }

// NoteNoneLags lets dispatching continue, because only lagging destinations wait for room.
func (r *Room) NoteNoneLags() { r.isOverdrawn.Store(false) }

// TakesTransaction reports whether dispatching may begin another transaction.
func (r *Room) TakesTransaction() bool {
	if r.isOverdrawn.Load() && r.Left() > 0 {
		r.isOverdrawn.Store(false)
	}
	return !r.isOverdrawn.Load()
}

// takesRoom reports whether an outcome adds a letter that counts towards parking.max_rows.
func takesRoom(o *outbox.Outcome) bool {
	return o.Result == outbox.Scheduled && !o.Kind.HasLetter() && !o.Event.IsDelayed()
}

// NoteReported counts an outcome that is on its way to the settler.
func (r *Room) NoteReported(o *outbox.Outcome) {
	if takesRoom(o) {
		r.unrecorded.Add(1)
	}
}

// NoteSettled counts a recorded outcome.
func (r *Room) NoteSettled(o *outbox.Outcome) {
	switch {
	case takesRoom(o):
		r.recorded.Add(1)
		r.unrecorded.Add(-1)
	case o.Kind.HasLetter() && o.Result != outbox.Scheduled && !o.Event.IsDelayed():
		r.recorded.Add(-1)
	}
}

// BeginCount is called before the parked events are counted in the database. The returned function takes their number.
func (r *Room) BeginCount() (end func(parked int)) {
	recorded := r.recorded.Load()
	return func(parked int) { r.others.Store(int64(parked) - recorded) }
}
