package dispatcher

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// lanes are the queues of one destination. Different lanes are sent concurrently, as many as the controller admits.
// They take turns, so that neither a long lane nor a busy tenant can starve the others. The path of a delivery is:
//
//	push ──► enqueue ──► admit ──► work ──► finish ──► report
//	   └──► behind what is parked, or over the share ───►┘
//
// This file keeps the order. admission.go starts requests, overflow.go parks, and measure.go measures.
type lanes struct {
	*environment
	work   func(*delivery) step
	report func(outbox.Outcome)

	isHandedOver atomic.Bool // Start no request; the next leader sends the rest.

	// parking is held from the decision to park a delivery until the delivery is reported. A lane's outcomes then reach
	// the settler in order, so no event is recorded and claimed before an earlier event.
	//
	// mu can't be used for this, because reporting can wait for the settler, which needs mu. Lock parking before mu.
	parking longLock

	mu      sync.Mutex
	byKey   map[string]*lane // the ordered lanes
	ready   readyLanes
	replays readyLanes // ready lanes whose first delivery belongs to a replay
	sending []*lane
	// queued counts the lanes' deliveries from the stream and the dead letters, and queuedReplays those of replays.
	queued, queuedReplays int

	admission
	overflow
	measures
}

// longLock is a mutex whose holder may wait for the database. Unlike a sync.Mutex, it lets the virtual time of a test
// pass meanwhile.
type longLock chan struct{}

func (l longLock) Lock()   { l <- struct{}{} }
func (l longLock) Unlock() { <-l }

// step is the result of working on a delivery. It decides the next state of the lane.
type step struct {
	next    next
	outcome outbox.Outcome // with nextRetry, reported only if the lane was parked meanwhile
	wait    time.Duration  // for nextRetry
}

type next uint8

const (
	nextForget next = iota // The outcome is unknown, so the event is streamed or claimed again.
	nextSettle             // The delivery has ended, and the lane's next delivery is ready.
	nextBlock              // The delivery has ended, and the lane waits until the outcome is recorded.
	nextPark               // The delivery is parked, with the deliveries behind it.
	nextRetry              // The delivery stays in its lane and is sent again.
)

func newLanes(in *environment, s flow.Settings, work func(*delivery) step, report func(outbox.Outcome)) *lanes {
	l := &lanes{environment: in, work: work, report: report, parking: make(longLock, 1)}
	l.admission = admission{flow: flow.New(s), tenant: in.workers.Join(""), ceiling: s.Ceiling}
	l.client.Serve = l.serve
	return l
}

// locked calls do with mu held.
func (l *lanes) locked(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

// unlocked releases mu while a worker does something that may wait for the database.
func (l *lanes) unlocked(do func()) {
	l.effort.BeginStall()
	l.mu.Unlock()
	began := time.Now()
	do()
	took := time.Since(began)
	l.mu.Lock()
	l.effort.EndStall(took)
}

// push queues a delivery of the stream or of a replay behind the others of its lane, or parks it. After stop it does
// nothing, because the slot or the replay sends an unsettled event again.
func (l *lanes) push(d *delivery) {
	l.parkTaken(func() []parkedRun {
		if d.isInWindow() {
			l.arrived.count++
		}
		return l.place(d)
	})
}

// pushClaimed queues claimed deliveries under one lock. Otherwise a lane's first delivery could fail and be parked
// before its followers are queued, and the followers would overtake it.
func (l *lanes) pushClaimed(claimed []*delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range claimed {
		l.enqueue(d)
	}
}

// enqueue puts a delivery into its lane. The caller holds mu.
func (l *lanes) enqueue(d *delivery) {
	if l.isClosed() {
		return
	}
	l.count(d, 1)
	if known := l.byKey[d.lane]; d.ordered && known != nil {
		known.queue.Push(d)
		return
	}
	fresh := newLane(d)
	fresh.queue.Push(d)
	if d.ordered {
		if l.byKey == nil {
			l.byKey = make(map[string]*lane)
		}
		l.byKey[d.lane] = fresh
	}
	l.advance(fresh)
	l.requestWorker()
}

// finish moves a lane on after the work on its first delivery. The caller holds mu, which is released while an
// outcome is reported.
func (l *lanes) finish(from *lane, d *delivery, s step) {
	now := l.now()
	l.effort.AddRound(now.Sub(from.since))
	d.hasUsedRound = d.UsedRounds > 0
	if d.ticket != nil { // The round ended without a result.
		l.flow.Done(now, d.ticket, flow.Attempt{})
		d.ticket = nil
	}
	if d.isReplay() {
		l.sendingReplays--
	}
	at, last := slices.Index(l.sending, from), len(l.sending)-1
	l.sending[at], l.sending[last] = l.sending[last], nil
	l.sending = l.sending[:last]
	switch {
	case from.state == laneSlow:
		l.slowBytes -= d.event.Size()
		l.unlocked(func() { l.reportSlow(d, s) })
	case s.next == nextForget:
		l.pop(from)
		for from.queue.Len() > 0 && from.queue.Front().kind.HasLetter() {
			l.pop(from).releaseClaim() // A follower must not overtake the forgotten delivery.
		}
		l.advance(from)
	case s.next == nextSettle:
		from.passClaim(&s)
		hasOtherWork := l.ready.Len() > max(fewLanes, l.flow.Limit()) && len(l.returning[from.key]) == 0
		s.outcome.Parking.HasReserve = s.outcome.Parking.NextLetter != 0 || hasOtherWork
		l.unlocked(func() { l.report(s.outcome) }) // before the lane's next request
		l.pop(from)
		if l.isLate(from, now, l.roomLeft()) {
			l.unlocked(func() { l.parkBetweenRequests(from) })
		} else {
			l.advance(from)
		}
	case s.next == nextBlock:
		from.passClaim(&s)
		l.pop(from)
		from.becomeBlocked()
		l.unlocked(func() { l.report(s.outcome) })
	case s.next == nextPark:
		l.unlocked(func() { l.park(from, s.outcome) })
	case s.wait == 0:
		l.advance(from)
	default:
		from.becomeWaiting()
		time.AfterFunc(s.wait, func() { l.resume(from) })
	}
}

// advance queues a lane for a worker, or makes it idle if it is empty. The caller holds mu.
func (l *lanes) advance(of *lane) {
	if of.queue.Len() == 0 {
		of.becomeIdle()
		l.forget(of)
		return
	}
	of.becomeReady()
	if of.queue.Front().isReplay() {
		l.replays.Push(of)
	} else {
		l.ready.Push(of)
	}
}

// forget removes a lane, and returns its deliveries. The caller holds mu.
func (l *lanes) forget(of *lane) (deliveries []*delivery) {
	for of.queue.Len() > 0 {
		deliveries = append(deliveries, l.pop(of))
	}
	if of.ordered {
		delete(l.byKey, of.key)
	}
	return deliveries
}

// pop removes the first delivery of a lane. The caller holds mu.
func (l *lanes) pop(of *lane) *delivery {
	d := of.queue.Pop()
	l.count(d, -1)
	return d
}

// count adds a delivery to the totals, or with -1 subtracts it. The caller holds mu.
func (l *lanes) count(d *delivery, n int) {
	if d.isReplay() {
		l.queuedReplays += n
	} else {
		l.queued += n
	}
	if d.isInWindow() {
		l.usage.Add(d.event, n)
	}
}

// resume makes a lane ready after its first delivery has waited. After stop, a ready lane is not sent.
func (l *lanes) resume(waiting *lane) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.advance(waiting)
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

// cut forgets the claimed deliveries behind the first delivery of a lane.
func (l *lanes) cut(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	of := l.byKey[key]
	if of == nil {
		return
	}
	for i := range of.queue.Len() {
		d := of.queue.Pop()
		if i == 0 || !d.kind.HasLetter() {
			of.queue.Push(d)
			continue
		}
		l.count(d, -1)
		d.releaseClaim()
	}
}

// idle reports whether nothing is queued, sent or parked.
func (l *lanes) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queued+l.queuedReplays == 0 && len(l.sending) == 0 && l.parked.IsEmpty()
}
