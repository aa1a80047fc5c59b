package dispatcher

import (
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

// admission is the part of lanes that starts requests. A worker asks the controller about the lane whose turn it is,
// and sends that lane's first delivery.
type admission struct {
	flow       *flow.Controller
	timer      *time.Timer // fires when the controller admits again; nil if no delivery waits for that
	nextSample time.Time   // see sampleInterval
	lastTenant string      // of the last request

	client         workerClient
	tenant         *tenantWorkers
	ceiling        int // maximum workers
	running        int // workers, including requested ones
	starting       int // requested workers
	sendingReplays int // workers that send deliveries of replays
}

// requestWorker requests a worker if there is a delivery that it could start. The caller holds mu.
func (l *lanes) requestWorker() { l.requestWorkerWithin(l.flow.FreePlaces()) }

func (l *lanes) requestWorkerWithin(places int) {
	startable := min(l.ready.Len()+l.startableReplays(), places)
	if l.startsNothing() || l.timer != nil || l.running >= l.ceiling || l.starting >= startable || l.client.IsWaiting() {
		return
	}
	l.running++
	l.starting++
	l.workers.Request(&l.client, l.tenant)
}

// startsNothing reports whether a stop keeps deliveries from being admitted.
func (l *lanes) startsNothing() bool {
	return l.isClosed() || l.isHalted.Load() || l.isHandedOver.Load()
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
	if taken == nil {
		return nil
	}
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
			d.ticket, l.nextSample, l.lastTenant = ticket, time.Time{}, d.event.Tenant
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

// awaitTerm keeps deliveries in their lanes while the term is unconfirmed. If they waited only in their senders, the
// controller would go on admitting them, and all would start at once. The caller holds mu, which is released meanwhile.
func (l *lanes) awaitTerm() {
	if !l.isClosed() && l.ready.Len()+l.replays.Len() > 0 && !l.options.Term.IsConfirmed() {
		l.unlocked(func() { _ = l.options.Term.Await(l.open) }) // After stop, nothing is admitted.
	}
}

// choose returns the lane whose turn it is, or nil. If the controller wants to try another event than those that fail
// or hang, choose returns the lane that differs most from them, and by how much. The caller holds mu.
func (l *lanes) choose(from *readyLanes, now time.Time) (chosen *lane, trial flow.Novelty) {
	chosen = from.next(l.flow, now)
	if chosen == nil || !l.flow.WantsTrial(now) {
		return chosen, flow.Unfit
	}
	judge := func(of *lane) flow.Novelty { return l.flow.Novelty(now, of.queue.Front().request(now, 0)) }
	if now.Before(l.nextSample) {
		return chosen, judge(chosen)
	}
	// Among equals the tenant changes, or a broken one could get every trial of a long silence.
	isRepeat := func(of *lane) bool { return of.queue.Front().event.Tenant == l.lastTenant }
	for candidate := range from.sample() {
		novelty := judge(candidate)
		isEqual := novelty == trial && trial != flow.Unfit
		if novelty > trial || isEqual && isRepeat(chosen) && !isRepeat(candidate) {
			chosen, trial = candidate, novelty
		}
	}
	l.nextSample = now.Add(sampleInterval)
	return chosen, trial
}

// sampleInterval spaces the searches that start no trial. In an outage, each parked delivery would otherwise pay for
// one.
const sampleInterval = 100 * time.Millisecond

// offerTrial is called periodically. While all requests hang, no worker would ask the controller otherwise.
func (l *lanes) offerTrial() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.flow.WantsTrial(l.now()) {
		l.stopTimer()
		l.requestWorkerWithin(1)
	}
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
