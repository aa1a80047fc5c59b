package dispatcher

import (
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/gate"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// This file parks deliveries: it reports them as SCHEDULED, so that they go to the dead letters and the slot need not
// wait for them.
//
// A long attempt would hold WAL too, since its outcome is unknown. So its event is parked while the
// attempt goes on, and the outcome is reported as that of the dead letter.

const (
	reasonWaits = "behind an earlier event of its aggregate"
	// reasonSlow is for an event whose attempt outlasts its place in the stream.
	reasonSlow = "its attempt takes long, and the slot doesn't wait for it"
)

// park parks a lane, whose first delivery has the given outcome.
func (l *lanes) park(from *lane, outcome outbox.Outcome) {
	l.parking.Lock()
	defer l.parking.Unlock()
	l.mu.Lock()
	deliveries := l.remove(from)
	l.mu.Unlock()
	l.reportLane(deliveries, outcome)
}

// parkAtOnce parks a delivery that is not to be queued at all.
func (l *lanes) parkAtOnce(d *delivery, reason string) {
	l.parking.Lock()
	defer l.parking.Unlock()
	l.reportParked(d, d.parkedFor(reason, time.Time{}))
}

// parkQueued parks lanes that wait for a worker, until it has parked so many deliveries. What was claimed from the
// dead letters holds no WAL and stays: given back, it would wait for its lease to end.
func (l *lanes) parkQueued(reason string, most int) {
	l.parking.Lock()
	defer l.parking.Unlock()
	for _, deliveries := range l.takeQueued(most) {
		first := deliveries[0]
		l.mu.Lock()
		waits := l.parked.holds(first)
		l.mu.Unlock()
		if waits {
			l.reportLane(deliveries, first.behind())
		} else {
			l.reportLane(deliveries, first.parkedFor(reason, first.destination.now()))
		}
	}
}

func (l *lanes) takeQueued(most int) (queued [][]*delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for left := l.ready.Len(); left > 0 && most > 0; left-- {
		next := l.ready.Pop()
		if l.stopped || next.queue.Front().letter != nil {
			l.ready.Push(next)
			continue
		}
		deliveries := l.remove(next)
		most -= len(deliveries)
		queued = append(queued, deliveries)
	}
	return queued
}

// parkSlow parks the lanes whose first deliveries have been sent since before a time. No other process may claim these
// until the lease ends.
func (l *lanes) parkSlow(before, lease time.Time) {
	l.parking.Lock()
	defer l.parking.Unlock()
	for _, deliveries := range l.takeSlow(before) {
		first := deliveries[0]
		name, id := first.destination.names()
		l.reportLane(deliveries, outbox.Outcome{ // the worker may be changing the other fields
			Event: first.event, Destination: name, DestinationID: id, Fate: outbox.Scheduled, Deliveries: first.siblings,
			Ordered: first.ordered, DoneAt: first.destination.now(), Reason: reasonSlow, NextAttempt: lease,
			OngoingAttempt: first.slow,
		})
	}
}

// takeSlow removes the slow lanes that hold WAL. Replays and claimed deliveries don't.
func (l *lanes) takeSlow(before time.Time) (slow [][]*delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, from := range l.sending {
		if l.stopped || from.state == laneSlow || from.since >= before.UnixNano() {
			continue
		}
		first := from.queue.Front()
		// The window no longer counts what is slow, so its memory has a bound of its own.
		if first.letter != nil || first.isReplay() || l.slowBytes > 0 && l.slowBytes+first.event.Size() > claimedBytes {
			continue
		}
		l.slowBytes += first.event.Size()
		first.slow = &outbox.OngoingAttempt{Recorded: make(chan struct{})}
		from.state = laneSlow
		slow = append(slow, l.remove(from))
	}
	return slow
}

// reportSlow reports the outcome of a slow delivery as that of its dead letter, once that is recorded.
func (l *lanes) reportSlow(d *delivery, s step) {
	outcome := s.outcome
	switch s.next {
	case nextForget:
		return // it is claimed again when its lease has ended
	case nextRetry:
		outcome = d.parkedFor(reasonScheduled, d.destination.now().Add(s.wait))
	case nextRetryPaced:
		outcome = d.parkedFor(gate.ReasonHeld, d.destination.now().Add(s.wait))
	}
	select {
	case <-d.slow.Recorded:
	case <-l.ended:
		return
	}
	outcome.LetterID, outcome.Parked = d.slow.LetterID, false
	l.report(outcome)
}

// reportLane reports the first delivery of a lane with its outcome, and the others as waiting behind it. Claimed
// deliveries are still in the dead letters. The caller holds parking.
func (l *lanes) reportLane(deliveries []*delivery, outcome outbox.Outcome) {
	l.reportParked(deliveries[0], outcome)
	for _, d := range deliveries[1:] {
		if d.letter == nil {
			l.reportParked(d, d.behind())
		} else {
			d.giveBack()
		}
	}
}

// reportParked reports a delivery, and makes later events of its lane wait behind it. The caller holds parking.
func (l *lanes) reportParked(d *delivery, outcome outbox.Outcome) {
	if d.ordered {
		l.mu.Lock()
		l.parked.add(d.lane, 1)
		l.mu.Unlock()
	}
	outcome.Parked = true
	l.report(outcome)
}

// runLength returns how many followers to claim behind each head: the fewer lanes there are, the more, so that workers
// don't wait for the next claim.
func (l *lanes) runLength() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(max(followersAtOnce, headsAtOnce*(followersAtOnce+1)/max(1, len(l.parked.lanes))), longestRun)
}
