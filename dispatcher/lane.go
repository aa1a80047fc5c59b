package dispatcher

import (
	"fmt"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/share"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// lane is the queue of one aggregate at one destination. Only its first delivery is sent, so that order is kept. An
// unordered delivery has a lane of its own, without a key. lanes.mu guards a lane.
//
//	idle ──► ready ──► sending ──┬─► ready     another delivery follows, or the same one again
//	           │                 ├─► idle      nothing follows
//	           │                 ├─► waiting   failed; ready again after a while
//	           │                 ├─► blocked   dead; ready or idle when that is recorded
//	           └─────────────────┼─► parked    its deliveries go to the dead letters
//	                             └─► slow      parked while the attempt goes on
//
// A lane that has become idle, parked or slow is forgotten. Package parked then has the aggregate's further states:
//
//	parked ──► returning ──┬─► idle      its last letter has ended; see returning.go
//	                       └─► parked    not soon enough
type lane struct {
	key     string
	ordered bool
	state   laneState
	queue   ring[*delivery] // not empty while ready, sending or waiting
	first   [1]*delivery    // the queue's memory for a single delivery
	sent    *outbox.Event   // the event that a worker is sending; a slow event is no longer in the queue
	since   time.Time       // when sending began
	began   time.Time       // when its first delivery was queued
	rounds  int             // that have begun since
}

type laneState uint8

const (
	laneIdle    laneState = iota
	laneReady             // The lane waits for a worker.
	laneSending           // A worker is sending the first delivery.
	laneWaiting           // The first delivery waits for a timer.
	laneBlocked
	laneParked
	laneSlow
)

func newLane(d *delivery) *lane {
	made := &lane{key: d.lane, ordered: d.ordered, began: d.queuedAt}
	made.queue = newRing(made.first[:])
	return made
}

// move changes the state. It panics unless the current state is one of from, because any other transition could send
// two events of an aggregate at once.
func (l *lane) move(to laneState, from ...laneState) {
	if !slices.Contains(from, l.state) {
		panic(fmt.Sprintf("lane %q can't go from state %d to %d", l.key, l.state, to))
	}
	l.state = to
}

func (l *lane) becomeIdle()    { l.move(laneIdle, laneSending, laneBlocked) }
func (l *lane) becomeReady()   { l.move(laneReady, laneIdle, laneSending, laneWaiting, laneBlocked) }
func (l *lane) becomeWaiting() { l.move(laneWaiting, laneSending) }
func (l *lane) becomeBlocked() { l.move(laneBlocked, laneSending) }
func (l *lane) becomeParked()  { l.move(laneParked, laneReady, laneSending) }
func (l *lane) becomeSlow()    { l.move(laneSlow, laneSending) }

func (l *lane) becomeSending(now time.Time) {
	l.move(laneSending, laneReady)
	l.since, l.sent, l.rounds = now, l.queue.Front().event, l.rounds+1
}

// passClaim makes the outcome of a lane's first delivery pass its claim to the next letter, if that is in memory. The
// caller holds lanes.mu.
func (l *lane) passClaim(s *step) {
	if l.queue.Len() > 1 && l.queue.Front().kind.HasLetter() && l.queue.At(1).kind.HasLetter() {
		next := l.queue.At(1).letter
		s.outcome.Parking.NextLetter, s.outcome.Parking.NextHeldUntil = next.ID, next.Lease
	}
}

// isLong reports whether the lane's deliveries need so long, one after the other, that most of them will be late.
// Waiting until they are would only delay the events behind them in the WAL.
//
// Each measure of the pace can be too high: one slow answer raises the response time, and the lane's own pace includes
// its waits for a turn. A young lane has seen only one answer, which may have opened a connection.
func (l *lane) isLong(now time.Time, responseTime time.Duration) bool {
	age := now.Sub(l.began)
	pace := min(responseTime, age/time.Duration(max(1, l.rounds)))
	return age >= share.MaxWindowWait/4 && time.Duration(l.queue.Len()-1)*pace > 2*share.MaxWindowWait
}

// delaysStream reports whether a delivery of the stream has waited too long behind a replay.
func (l *lane) delaysStream(now time.Time) bool {
	if !l.queue.Front().isReplay() {
		return false
	}
	d := l.firstInWindow()
	return d != nil && now.Sub(d.queuedAt) > share.MaxWindowWait
}

// firstInWindow returns the first delivery of the stream; nil if there is none.
func (l *lane) firstInWindow() *delivery {
	for i := range l.queue.Len() {
		if d := l.queue.At(i); d.isInWindow() {
			return d
		}
	}
	return nil
}
