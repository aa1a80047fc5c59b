package dispatcher

import (
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/ring"
)

// lane is the queue of one aggregate at one destination. Only its first delivery is sent, so that order is kept. A
// delivery that has no order to keep has a lane for itself, without a key.
//
//	idle ──push──► ready ──take──► sending ──┬─► ready     delivered, and another one follows
//	                                         ├─► idle      delivered, and nothing follows
//	                                         ├─► waiting   failed; sent again from its place, after a while
//	                                         ├─► blocked   dead; the next one waits until that is recorded
//	                                         ├─► parked    scheduled; it goes to the dead letters, with those behind it
//	                                         └─► slow      parked in the same way while its attempt goes on
//
// Idle and parked lanes do not exist here: parkedLanes knows which lanes have dead letters. When some of that is
// claimed, it makes a lane again.
type lane struct {
	key     string
	ordered bool
	state   laneState
	queue   ring.Queue[*delivery]
	first   [1]*delivery // the queue's memory for a single delivery
	since   int64        // when sending began, in Unix nanoseconds
}

type laneState uint8

const (
	laneReady   laneState = iota // in a queue for workers
	laneSending                  // a worker has its first delivery
	laneWaiting                  // a timer has its first delivery
	laneBlocked                  // it can be empty
	laneSlow                     // a worker has its only delivery, and another lane can have its key
)

// step is the result of working on a delivery. It decides the next state of the lane.
type step struct {
	next    next
	outcome outbox.Outcome // to report; for nextSettle, nextPark and nextBlock
	wait    time.Duration  // for nextRetry
}

type next uint8

const (
	nextForget     next = iota // the outcome is unknown: the slot sends the event again, or it is claimed again
	nextSettle                 // the delivery has ended, and the next one is ready
	nextBlock                  // it has ended, and the next one waits until that is recorded
	nextPark                   // it goes to the dead letters, with those behind it
	nextRetry                  // it is sent again after a while
	nextRetryPaced             // it is sent again as soon as the pace allows it
)

// enqueue puts a delivery into its lane. The caller holds mu.
func (l *lanes) enqueue(d *delivery) {
	if l.stopped {
		return
	}
	if !d.isReplay() {
		if l.queued == 0 {
			d.destination.noteQueue()
		}
		l.queued++
		l.bytes += d.event.Size()
	}
	if known := l.byKey[d.lane]; d.ordered && known != nil {
		known.queue.Push(d)
		return
	}
	fresh := &lane{key: d.lane, ordered: d.ordered}
	fresh.queue = ring.New(fresh.first[:])
	fresh.queue.Push(d)
	if d.ordered {
		l.byKey[d.lane] = fresh
	}
	l.makeReady(fresh)
	l.requestWorker()
}

// pop removes the first delivery of a lane. The caller holds mu.
func (l *lanes) pop(of *lane) *delivery {
	d := of.queue.Pop()
	if !d.isReplay() {
		l.queued--
		l.bytes -= d.event.Size()
	}
	return d
}

// remove makes a lane idle, and returns what was in it. The caller holds mu.
func (l *lanes) remove(of *lane) []*delivery {
	deliveries := make([]*delivery, 0, of.queue.Len())
	for of.queue.Len() > 0 {
		deliveries = append(deliveries, l.pop(of))
	}
	if of.ordered {
		delete(l.byKey, of.key)
	}
	return deliveries
}

// makeReady queues a lane for a worker. The caller holds mu.
func (l *lanes) makeReady(of *lane) {
	of.state = laneReady
	if of.queue.Front().isReplay() {
		l.replays.Push(of)
	} else {
		l.ready.Push(of)
	}
}

// advance makes a lane ready, or idle when it is empty. The caller holds mu.
func (l *lanes) advance(of *lane) {
	switch {
	case of.queue.Len() > 0:
		l.makeReady(of)
	case of.ordered:
		delete(l.byKey, of.key)
	}
}

// take gives a lane to a worker, or nil: what a replay asked for only when nothing else is ready, and to at most half
// of the workers. The caller holds mu.
func (l *lanes) take() *lane {
	if l.stopped || l.running > l.limit {
		return nil
	}
	from := &l.ready
	if from.Len() == 0 {
		from = &l.replays
		if from.Len() == 0 || l.sendingReplays >= max(1, l.limit/2) {
			return nil
		}
	}
	if l.pace.Load() != nil && !l.paceAllows(from.Front().queue.Front()) {
		return nil
	}
	taken := from.Pop()
	taken.state, taken.since = laneSending, time.Now().UnixNano()
	l.sending = append(l.sending, taken)
	if taken.queue.Front().isReplay() {
		l.sendingReplays++
	}
	return taken
}

// sent notes that the work on a delivery is over, and reports whether its lane was slow. The caller holds mu.
func (l *lanes) sent(from *lane, d *delivery) (slow bool) {
	if d.isReplay() {
		l.sendingReplays--
	}
	at, last := slices.Index(l.sending, from), len(l.sending)-1
	l.sending[at], l.sending[last] = l.sending[last], nil
	l.sending = l.sending[:last]
	return from.state == laneSlow
}

// finish moves a lane on after the work on its first delivery. The caller holds mu, which is released while an
// outcome is reported.
func (l *lanes) finish(from *lane, d *delivery, s step) {
	if l.sent(from, d) {
		l.slowBytes -= d.event.Size()
		l.mu.Unlock()
		l.reportSlow(d, s)
		l.mu.Lock()
		return
	}
	switch s.next {
	case nextForget:
		l.pop(from)
		for from.queue.Len() > 0 && from.queue.Front().letter != nil {
			l.pop(from).giveBack() // it must not overtake the forgotten one
		}
		l.advance(from)
	case nextSettle:
		l.mu.Unlock()
		l.report(s.outcome) // before the next one of the lane is sent
		l.mu.Lock()
		l.pop(from)
		l.advance(from)
	case nextBlock:
		l.pop(from)
		from.state = laneBlocked
		l.mu.Unlock()
		l.report(s.outcome)
		l.mu.Lock()
	case nextPark:
		l.mu.Unlock()
		l.park(from, s.outcome)
		l.mu.Lock()
	case nextRetry:
		from.state = laneWaiting
		time.AfterFunc(s.wait, func() { l.resume(from) })
	case nextRetryPaced:
		l.makeReady(from)
	}
}

// resume makes a lane ready whose first delivery has waited. After stop that has no effect.
func (l *lanes) resume(waiting *lane) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.makeReady(waiting)
	l.requestWorker()
}

// unblock resumes a lane when its dead letter is recorded.
func (l *lanes) unblock(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if blocked := l.byKey[key]; blocked != nil && blocked.state == laneBlocked {
		l.advance(blocked)
		l.requestWorker()
	}
}
