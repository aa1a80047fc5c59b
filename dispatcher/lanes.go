package dispatcher

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/pace"
	"github.com/cdc-relay/cdc-relay/dispatcher/workers"
	"github.com/cdc-relay/cdc-relay/internal/batch"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/ring"
)

// lanes are the queues of one destination. Different lanes are sent side by side, as many as limit allows, and take
// turns, so that a long one can't starve a short one. A delivery takes this way:
//
//	push ──► enqueue ──► take ──► work ──► finish ──► report
//	   └──► behind what is parked ───────────────────►┘
type lanes struct {
	work    func(*delivery) step
	report  func(outbox.Outcome)
	workers *workers.Pool
	client  workers.Client
	ended   <-chan struct{} // closed when outcomes are no longer recorded

	// parking is held, before mu, from the decision to park something until it is reported, so that the outcomes of a
	// lane reach the settler in the lane's order: a later event must not be recorded, and claimed, before an earlier
	// one is stored. Reporting can wait for the settler, which itself needs mu.
	parking sync.Mutex

	mu        sync.Mutex
	stopped   bool
	byKey     map[string]*lane // the ordered ones
	ready     ring.Queue[*lane]
	replays   ring.Queue[*lane] // ready too, with a first delivery that a replay asked for
	sending   []*lane
	parked    parkedLanes
	queued    int // deliveries in the lanes, without replays
	bytes     int // of those
	slowBytes int // of the events in slow lanes

	tenant         *workers.Share
	limit          int // of workers
	running        int // workers, those on their way included
	starting       int // workers on their way
	sendingReplays int // workers that send what replays asked for

	pace    atomic.Pointer[pace.Limiter] // nil until the receiver says "not now"
	timer   *time.Timer                  // fires when the pace allows a delivery; nil while nothing waits for it
	batches batch.Limits                 // of the sender: what shares a request begins at once
	sharing sharing
}

func newLanes(limit int, of *workers.Pool, work func(*delivery) step, report func(outbox.Outcome)) *lanes {
	l := &lanes{
		workers: of, tenant: of.Join(""), work: work, report: report, limit: limit, byKey: make(map[string]*lane),
		parked: newParkedLanes(),
	}
	l.client.Serve = l.serve
	return l
}

// push queues a delivery of the stream or of a replay behind the others of its lane, or parks it behind the parked
// ones. After stop it does nothing: what was never attempted comes again from the slot, or from the replay.
func (l *lanes) push(d *delivery) {
	if d.ordered {
		l.parking.Lock()
		defer l.parking.Unlock()
	}
	l.mu.Lock()
	parked := l.parked.holds(d)
	if !parked {
		l.enqueue(d)
	}
	l.mu.Unlock()
	if parked {
		l.reportParked(d, d.behind())
	}
}

// pushClaimed queues what was claimed from the dead letters, all of it at once: else the first of a lane could fail,
// and go back, before those behind it are there to go back with it. They would be sent before it.
func (l *lanes) pushClaimed(claimed []*delivery) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, d := range claimed {
		l.enqueue(d)
	}
}

// requestWorker requests a worker for each ready lane, as far as the limit allows. The caller holds mu.
func (l *lanes) requestWorker() {
	if l.stopped || l.timer != nil || l.running >= l.limit || l.starting >= l.ready.Len()+l.replays.Len() ||
		l.client.IsWaiting() {
		return
	}
	l.running++
	l.starting++
	l.workers.Request(&l.client, l.tenant)
}

// serve is a worker's turn: it sends what is ready until nothing is, or another destination waits for a worker.
func (l *lanes) serve() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.starting--
	for first := true; ; first = false {
		taken := l.take()
		if taken == nil {
			l.running--
			return
		}
		if first {
			l.requestWorker() // it came late if it had to wait, and others can be ready by now
		}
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
}

// load returns how much is queued or being sent.
func (l *lanes) load() (deliveries, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queued, l.bytes
}

// busy returns how many deliveries are being sent.
func (l *lanes) busy() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.sending)
}

// idle reports whether nothing is queued, sent or parked.
func (l *lanes) idle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.queued == 0 && len(l.sending) == 0 && len(l.parked.lanes) == 0
}

// configure sets how many lanes are sent side by side, whose share of the workers they use, and what shares a request.
func (l *lanes) configure(limit int, tenant string, batches batch.Limits) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limit, l.batches = limit, batches
	if l.tenant.Tenant != tenant {
		l.workers.Leave(l.tenant)
		l.tenant = l.workers.Join(tenant)
	}
	l.requestWorker()
}

// stop lets the deliveries that are being sent finish and starts no other.
func (l *lanes) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
}

// returnClaimed ends the leases of what was claimed from the dead letters and not sent, so that the next process need
// not wait for their end. It is called when no worker is left.
func (l *lanes) returnClaimed() {
	l.mu.Lock()
	var claimed []*delivery
	for _, queue := range []*ring.Queue[*lane]{&l.ready, &l.replays} {
		for queue.Len() > 0 {
			if d := queue.Pop().queue.Front(); d.letter != nil {
				claimed = append(claimed, d)
			}
		}
	}
	l.mu.Unlock()
	for _, d := range claimed {
		l.report(d.parkedFor("", d.destination.now())) // the reason stays
	}
}
