package dispatcher

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
)

// lanes are the queues of one destination. Different lanes are sent concurrently, as many as the controller admits.
// They take turns, so that neither a long lane nor a busy tenant can starve the others. The path of a delivery is:
//
//	push ──► enqueue ──► admit ──► work ──► finish ──► report
//	   └──► behind what is parked, or over the share ───►┘
type lanes struct {
	work    func(*delivery) step
	report  func(outbox.Outcome)
	now     func() time.Time
	shared  *shared
	workers *workerPool
	client  workerClient
	ended   <-chan struct{} // closed when outcomes are no longer recorded

	term         Term
	untilStopped context.Context // ends the waits for the term
	stopWaiting  context.CancelFunc
	isLeft       atomic.Bool // to the next leader; see stop.go

	// parking is held from the decision to park a delivery until the delivery is reported. A lane's outcomes then reach
	// the settler in order, so no event is recorded and claimed before an earlier event.
	//
	// mu can't be used for this, because reporting can wait for the settler, which needs mu. Lock parking before mu.
	parking longLock

	mu      sync.Mutex
	stopped bool
	flow    *flow.Controller
	health  health.Health
	timer   *time.Timer      // fires when the controller admits again; nil if no delivery waits for that
	byKey   map[string]*lane // the ordered lanes
	ready   readyLanes
	replays readyLanes // ready lanes whose first delivery belongs to a replay
	sending []*lane
	parked  parkedLanes
	// returning has the deliveries that wait beside their parked lanes; see returning.go.
	returning  map[string][]*delivery
	window     windowUse
	effort     effortMeter
	nextSample time.Time // see sampleRest

	// queued counts the lanes' deliveries from the stream and the dead letters, and queuedReplays those of replays.
	queued, queuedReplays int
	arrived, delivered    meter

	tenant         *workerShare
	ceiling        int // maximum workers
	running        int // workers, including requested ones
	starting       int // requested workers
	sendingReplays int // workers that send deliveries of replays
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

func newLanes(s flow.Settings, of *workerPool, work func(*delivery) step, report func(outbox.Outcome)) *lanes {
	l := &lanes{
		workers: of, tenant: of.Join(""), work: work, report: report, now: time.Now, flow: flow.New(s), ceiling: s.Ceiling,
		byKey: make(map[string]*lane), parked: newParkedLanes(), returning: make(map[string][]*delivery),
		window: windowUse{share: wholeWindow, byTenant: make(map[string]held)}, term: endless{},
		shared: newShared(share{}), parking: make(longLock, 1),
	}
	l.untilStopped, l.stopWaiting = context.WithCancel(context.Background())
	l.client.Serve = l.serve
	return l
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
	if l.stopped {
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
		l.byKey[d.lane] = fresh
	}
	l.advance(fresh)
	l.requestWorker()
}

// requestWorker requests a worker if there is a delivery that it could start. The caller holds mu.
func (l *lanes) requestWorker() { l.requestWorkerWithin(l.flow.Room()) }

func (l *lanes) requestWorkerWithin(room int) {
	startable := min(l.ready.Len()+l.startableReplays(), room)
	if l.startsNothing() || l.timer != nil || l.running >= l.ceiling || l.starting >= startable || l.client.IsWaiting() {
		return
	}
	l.running++
	l.starting++
	l.workers.Request(&l.client, l.tenant)
}

// startableReplays leaves half of the concurrency to the stream. The caller holds mu.
func (l *lanes) startableReplays() int {
	return max(0, min(l.replays.Len(), max(1, l.ceiling/2)-l.sendingReplays))
}

// serve runs on a worker. It sends until no delivery is admitted, or until another destination waits for a worker.
func (l *lanes) serve() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.starting--
	for taken := l.admit(); taken != nil; taken = l.admit() {
		l.requestWorker() // The limit may have risen.
		d := taken.queue.Front()
		l.mu.Unlock()
		s := l.work(d)
		l.mu.Lock()
		l.finish(taken, d, s)
		if l.workers.Contended() {
			l.running--
			l.requestWorker()
			return
		}
	}
	l.running--
}

// admit returns the next lane to send, or nil if none is ready or the controller says to wait. Replays come last. The
// caller holds mu.
func (l *lanes) admit() *lane {
	l.awaitTerm()
	from := &l.ready
	if from.Len() == 0 && l.startableReplays() > 0 {
		from = &l.replays
	}
	if l.startsNothing() || from.Len() == 0 {
		return nil
	}
	now := l.now()
	taken, trial := l.choose(from, now)
	d := taken.queue.Front()
	d.decision = flow.Decision{}
	if d.needsRequest(now) {
		ticket := &flow.Ticket{Request: d.request(now, from.Len()-1)}
		ticket.Trial = trial
		d.decision = l.flow.Admit(now, ticket)
		if d.decision.Action == flow.Wait {
			l.admitAfter(d.decision.After)
			return nil
		}
		if d.decision.Action == flow.Start {
			d.ticket, l.nextSample = ticket, time.Time{}
		}
		l.stopTimer()
	}
	from.take(taken)
	taken.becomeSending(now)
	l.sending = append(l.sending, taken)
	if d.isReplay() {
		l.sendingReplays++
	}
	return taken
}

// admitAfter requests a worker after wait. If wait is 0, it does nothing, and the end of a delivery requests the
// worker. The caller holds mu.
func (l *lanes) admitAfter(wait time.Duration) {
	if wait == 0 || l.timer != nil {
		return
	}
	l.timer = time.AfterFunc(wait, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.stopTimer()
		l.requestWorker()
	})
}

func (l *lanes) stopTimer() {
	if l.timer != nil {
		l.timer.Stop()
		l.timer = nil
	}
}

// finish moves a lane on after the work on its first delivery. The caller holds mu, which is released while an
// outcome is reported.
func (l *lanes) finish(from *lane, d *delivery, s step) {
	now := l.now()
	l.effort.sinceLast.rounds++
	l.effort.sinceLast.sending += now.Sub(from.since).Seconds()
	d.hasHadRound = d.rounds > 0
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
		l.window.slowBytes -= d.event.Size()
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
			l.unlocked(func() { l.parkRest(from) })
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

// unlocked releases mu while a worker does something that may wait for the database.
func (l *lanes) unlocked(do func()) {
	l.effort.stalledNow++
	l.mu.Unlock()
	began := time.Now()
	do()
	took := time.Since(began)
	l.mu.Lock()
	l.effort.stalledNow--
	l.effort.sinceLast.stalled += took.Seconds()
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
		l.window.add(d.event, n)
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

// control calls change with the controller, which may then admit more than before.
func (l *lanes) control(change func(*flow.Controller)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(l.flow)
	l.stopTimer()
	l.requestWorker()
}

// configure applies new settings, and sets the tenant whose share of the workers the lanes use.
func (l *lanes) configure(s flow.Settings, tenant string) {
	l.control(func(c *flow.Controller) {
		c.Configure(s)
		l.ceiling = s.Ceiling
		if l.tenant.Tenant != tenant {
			l.workers.Leave(l.tenant)
			l.tenant = l.workers.Join(tenant)
		}
	})
}

// status returns the state of the controller, and how many deliveries are queued and being sent. The state has a Bound
// only if deliveries wait.
func (l *lanes) status() (s flow.Status, queued, busy int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s = l.flow.Status(l.now())
	switch waits := l.ready.Len()+l.replays.Len() > 0; {
	case waits && l.client.IsWaiting():
		s.Bound = flow.ByWorkers
	case waits && l.starting == 0:
	case slices.ContainsFunc(l.sending, func(of *lane) bool { return of.queue.Len() > 1 }):
		s.Bound = flow.ByOrder
	default:
		s.Bound = ""
	}
	return s, l.queued, len(l.sending)
}

// idle reports whether nothing is queued, sent or parked.
func (l *lanes) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queued+l.queuedReplays == 0 && len(l.sending) == 0 && l.parked.isEmpty()
}
