package dispatcher

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/flow"
)

// effort is the work of a destination's workers.
type effort struct {
	rounds  float64
	sending float64 // seconds from the admission of a delivery to the end of its round
	stalled float64 // seconds in which workers waited for the settler or the term
}

// effortMeter averages an effort over about shortWait. lanes.mu guards it.
type effortMeter struct {
	sinceLast  effort
	perSecond  effort
	stalledNow int // workers
	sinceStall time.Duration
}

const (
	// instantRound is the time that a round takes even if the receiver does nothing.
	instantRound = 500 * time.Microsecond
	// delaysOfRound is the length of a round in scheduling delays, if it waits only for processors. A round is scheduled
	// several times, and the runtime doesn't count the time until it notices a response. The figure is that of the instant
	// receiver in make bench -only uneven.
	delaysOfRound = 10
)

// advance ends a period, and returns where the workers have spent most of their time lately. schedulingDelay is the
// mean wait of a goroutine for a processor.
func (m *effortMeter) advance(period, schedulingDelay time.Duration) bottleneck {
	last, mean := m.sinceLast, &m.perSecond
	m.sinceLast = effort{}
	weight := min(1, period.Seconds()/shortWait.Seconds())
	mean.rounds += weight * (last.rounds/period.Seconds() - mean.rounds)
	mean.sending += weight * (last.sending/period.Seconds() - mean.sending)
	mean.stalled += weight * (last.stalled/period.Seconds() - mean.stalled)
	m.sinceStall += period
	if last.stalled > 0 || m.stalledNow > 0 {
		m.sinceStall = 0
	} else if m.sinceStall >= shortWait { // The mean would outweigh the few rounds of a rate limit for many seconds.
		mean.stalled = 0
	}

	inRelay := mean.rounds * (instantRound + delaysOfRound*schedulingDelay).Seconds()
	switch {
	case m.stalledNow > 0 && last.rounds == 0: // A wait counts only at its end.
		return atDatabase
	case mean.sending+mean.stalled < 0.5: // Most of the time no round is allowed, or none ends.
		return atReceiver
	case 2*inRelay > mean.sending:
		return atProcessors
	case mean.stalled > mean.sending:
		return atDatabase
	}
	return atReceiver
}

// measurement has the inputs of a load that a destination's lanes don't know.
type measurement struct {
	period, schedulingDelay time.Duration
	letters                 int  // in memory
	expectsLetters          bool // Due letters may wait for the slot.
	tenants                 int  // known tenants whose events the destination could get
}

// measure returns the load since the last call.
func (l *lanes) measure(m measurement) load {
	l.mu.Lock()
	defer l.mu.Unlock()
	now, w := l.now(), &l.window
	result := load{Status: l.flow.Status(now), deliveries: w.events}
	if l.health.IsDown() { // also without a circuit breaker
		result.State = flow.Down
	}
	result.queued, result.waited = l.maxWait(now)
	result.bottleneck = l.effort.advance(m.period, m.schedulingDelay)
	result.rate = l.effort.perSecond.rounds
	if 2*shortWait.Seconds()*max(result.Rate, result.rate) >= float64(l.shared.window.size.events) {
		result.waited = result.queued // Parking gains little at this speed, so the whole wait must be the receiver's.
	}
	if result.isLate() || m.letters > max(1, len(l.sending)) || m.expectsLetters {
		w.behindAt = now
	}
	if w.share.isLimited() {
		result.limitedFor, result.isExceeding = now.Sub(w.limitedAt), now.Sub(w.exceededAt) < shortWait
		result.isCatchingUp = result.isExceeding || now.Sub(w.behindAt) < shortWait
	}
	switch {
	case !result.isLate() && !result.isCatchingUp:
		w.owners = owners{}
	case l.queued > len(l.sending): // Between two claims, the last owners stay.
		w.owners = l.findOwners()
	}
	result.isUneven = w.owners.areFew(m.tenants, len(l.shared.known.aggregates.list()))
	return result
}

// maxWait returns the longest time that a delivery of the stream has waited in its lane for its request, and the same
// with its wait in the WAL. The caller holds mu.
func (l *lanes) maxWait(now time.Time) (inLane, withWAL time.Duration) {
	for of := range l.active() {
		first, until := of.queue.Front(), now
		if of.state == laneSending {
			until = of.since
		}
		if first.isInWindow() {
			inLane, withWAL = max(inLane, until.Sub(first.queuedAt)), max(withWAL, first.waited(until))
		}
	}
	return inLane, withWAL
}

// waited returns how long a delivery has waited. The wait in the WAL counts too, or each of several imports in a row
// would stop the stream for shortWait anew. But half of shortWait must be the destination's own.
func (d *delivery) waited(now time.Time) time.Duration {
	inWAL := max(0, d.queuedAt.Sub(cmp.Or(d.event.CommitTime, d.queuedAt)))
	return now.Sub(d.queuedAt) + min(inWAL, shortWait/2)
}

// active returns the lanes that are being sent, and the ready ones except those of replays. The caller holds mu.
func (l *lanes) active() iter.Seq[*lane] {
	return func(yield func(*lane) bool) {
		for _, of := range l.sending {
			if of.state == laneSending && !yield(of) {
				return
			}
		}
		l.ready.all()(yield)
	}
}

// owners are the tenants and the aggregates that have nearly all of a destination's backlog, the largest first. Each
// list is empty if the backlog is evenly mixed.
type owners struct {
	tenants, aggregates []string
}

const (
	// A tenant or an aggregate is heavy if it has more than this part of a backlog.
	heavyPart = 16
	// maxHeavyTenants is the number of tenants beyond which a backlog counts as evenly mixed.
	maxHeavyTenants = 3
)

// areFew reports whether events can follow that have nothing to do with the backlog.
func (o owners) areFew(knownTenants, knownAggregates int) bool {
	isPartOf := func(heavy []string, known int) bool { return len(heavy) > 0 && len(heavy) < known }
	return isPartOf(o.tenants, knownTenants) || isPartOf(o.aggregates, knownAggregates)
}

// findOwners looks at the deliveries in memory. The caller holds mu.
func (l *lanes) findOwners() owners {
	byTenant, byAggregate, total := make(map[string]int), make(map[string]int), 0
	for of := range l.active() {
		deliveries := of.queue.Len()
		total += deliveries
		byTenant[of.queue.Front().event.Tenant] += deliveries
		if deliveries > 1 {
			byAggregate[of.key] = deliveries
		}
	}
	found := owners{tenants: heavyAmong(byTenant, total), aggregates: heavyAmong(byAggregate, total)}
	if len(found.tenants) > maxHeavyTenants {
		found.tenants = nil
	}
	return found
}

// heavyAmong returns the heavy keys, if they have three quarters of the total together.
func heavyAmong(counts map[string]int, total int) (heavy []string) {
	together := 0
	for key, count := range counts {
		if heavyPart*count > total {
			heavy, together = append(heavy, key), together+count
		}
	}
	if 4*together < 3*total {
		return nil
	}
	slices.SortFunc(heavy, func(a, b string) int { return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b)) })
	return heavy
}

// BusyWith names the largest owner of a late destination's backlog. A field is empty if no tenant or aggregate stands
// out.
type BusyWith struct {
	Tenant    string
	Aggregate string // as TYPE/ID
}

// maxShownOwner bounds the bytes of a name, which is a part of each heartbeat.
const maxShownOwner = 200

func (l *lanes) busyWith() BusyWith {
	l.mu.Lock()
	defer l.mu.Unlock()
	largest := func(keys []string) string {
		if len(keys) == 0 {
			return ""
		}
		return Printable([]byte(keys[0][:min(len(keys[0]), maxShownOwner)]))
	}
	return BusyWith{Tenant: largest(l.window.owners.tenants), Aggregate: largest(l.window.owners.aggregates)}
}
