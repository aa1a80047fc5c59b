package dispatcher

import (
	"context"
	"math"
	"sync/atomic"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// parkingRoom keeps lagging destinations below nine tenths of parking.max_rows. At the limit itself the relay alerts
// and disables endpoints, and an import is no reason for that. The periodic count would come too late, so parkingRoom
// adds what this process has parked and ended since. It is safe for concurrent use, and the zero value has no limit.
//
// Without room, late deliveries stay in the window. A delivery behind a parked one can't: its predecessor may wait for
// the slot. Such a follower overdraws the room, and dispatching then waits before the next transaction. It must not
// wait within a transaction, whose letters can leave only after its end.
type parkingRoom struct {
	limit       atomic.Int64
	unrecorded  atomic.Int64
	recorded    atomic.Int64 // letters that this process has parked, less those that it has ended
	others      atomic.Int64 // the last count, less recorded at that time
	isOverdrawn atomic.Bool
}

// left returns how many more deliveries fit.
func (r *parkingRoom) left() int {
	limit := r.limit.Load()
	if limit == 0 {
		return math.MaxInt
	}
	return int(limit - r.unrecorded.Load() - r.recorded.Load() - r.others.Load())
}

func (r *parkingRoom) noteFollower() { r.isOverdrawn.Store(r.left() <= 0) }

// takesTransaction reports whether dispatching may begin another transaction.
func (r *parkingRoom) takesTransaction() bool {
	if r.isOverdrawn.Load() && r.left() > 0 {
		r.isOverdrawn.Store(false)
	}
	return !r.isOverdrawn.Load()
}

// takesRoom reports whether an outcome adds a letter that counts towards parking.max_rows.
func takesRoom(o *outbox.Outcome) bool {
	return o.Result == outbox.Scheduled && !o.Kind.HasLetter() && !o.Event.IsDelayed()
}

func (r *parkingRoom) noteReported(o *outbox.Outcome) {
	if takesRoom(o) {
		r.unrecorded.Add(1)
	}
}

func (r *parkingRoom) noteSettled(o *outbox.Outcome) {
	switch {
	case takesRoom(o):
		r.recorded.Add(1)
		r.unrecorded.Add(-1)
	case o.Kind.HasLetter() && o.Result != outbox.Scheduled && !o.Event.IsDelayed():
		r.recorded.Add(-1)
	}
}

// LimitParking applies parking.max_rows. If the relay continues beyond it, it bounds only the parked lanes in memory.
func (d *Dispatcher) LimitParking(maxRows int, continues bool) {
	rows, lanes := maxRows-maxRows/10, 0
	if continues {
		rows, lanes = 0, maxRows
	}
	d.room.limit.Store(int64(rows))
	if d.parking != nil {
		d.parking.maxLanes.Store(int64(lanes))
	}
}

// CountParked returns the number of parked events of each recipient, and corrects the dispatcher's own figures. It
// may be called from any goroutine.
func (d *Dispatcher) CountParked(ctx context.Context) (map[string]int, error) {
	recorded := d.room.recorded.Load()
	byRecipient, err := d.options.DeadLetters.CountByRecipient(ctx)
	if err != nil {
		return nil, err
	}
	total := 0
	for _, events := range byRecipient {
		total += events
	}
	d.room.others.Store(int64(total) - recorded)
	d.recallLanes(byRecipient)
	return byRecipient, nil
}
