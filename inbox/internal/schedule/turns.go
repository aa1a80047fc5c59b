package schedule

import (
	"cmp"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

// Partners take turns, and within a partner its tenants. Among those that may start an event, the one with the fewest
// attempts in progress gets the next worker.
//
// For example, shop a has 10,000 events and 15 attempts in progress. An order of shop b arrives. It gets the next
// worker that is free, because b has none. If a's attempts hang, that is the worker in reserve.

// turn is the right of a group to claim some events.
type turn struct {
	group *group
	count int
	// A probe or a trial is for the one event at this index of the group. Other turns are for its oldest events.
	at      int
	isProbe bool
	trial   flow.Novelty
}

func (t turn) isForOne() bool { return t.isProbe || t.trial != flow.Unfit }

func (t turn) candidates() []Candidate {
	if t.isForOne() {
		return t.group.events[t.at : t.at+1]
	}
	return t.group.events[:min(len(t.group.events), t.count+spares)]
}

// dropPassed drops the candidates that a claim has taken or passed over. Another search finds the latter when they can
// be claimed.
func (t turn) dropPassed(offered []int64, claims []Claimed) {
	if t.isForOne() {
		t.group.events = slices.Delete(t.group.events, t.at, t.at+1)
		return
	}
	passed := 0
	for missing := t.count; missing > 0 && passed < len(offered); passed++ {
		if slices.ContainsFunc(claims, func(c Claimed) bool { return c.Seq == offered[passed] }) {
			missing--
		}
	}
	t.group.events = t.group.events[passed:]
}

// deal is one distribution of the free workers. Its turns count as attempts in progress until it ends.
type deal struct {
	*Scheduler
	turns []turn
}

// giveTurns divides the free workers.
func (s *Scheduler) giveTurns() []turn {
	d := deal{Scheduler: s}
	for s.running < s.workers {
		next, found := d.next()
		if !found {
			break
		}
		handler := s.capacityOf(next.group.Partner)
		handler.planned++
		s.count(next.group, handler, 1)
		s.endTurn(next.group)
		if earlier := d.turnOf(next.group); earlier != nil {
			earlier.count++
		} else {
			d.turns = append(d.turns, next)
		}
	}
	for _, t := range d.turns {
		handler := s.capacityOf(t.group.Partner)
		handler.planned = 0
		s.count(t.group, handler, -t.count)
	}
	return d.turns
}

func (d *deal) turnOf(g *group) *turn {
	for i := range d.turns {
		if d.turns[i].group == g {
			return &d.turns[i]
		}
	}
	return nil
}

// next returns the turn for one worker.
func (d *deal) next() (best turn, found bool) {
	for _, p := range d.parties {
		if found && p.running >= best.group.party.running {
			continue
		}
		if t, ok := d.nextOf(p); ok {
			best, found = t, true
		}
	}
	return best, found
}

func (d *deal) nextOf(p *party) (best turn, found bool) {
	handler := d.capacityOf(p.Partner)
	switch permit := d.pauses.PermitOfPartner(p.Partner); {
	case permit.IsPaused:
		return turn{}, false
	case permit.IsProbe:
		return d.probeOfPartner(p.Partner, handler, permit)
	case handler.isFull(d.now(), p):
		return turn{}, false
	}
	kept := d.keptFrom(p, handler)
	for _, g := range p.groups {
		if found && g.running >= best.group.running || !d.hasWorkerFor(g, kept) {
			continue
		}
		if t, ok := d.turnFor(g, handler); ok {
			best, found = t, true
		}
		if found && best.group.running == 0 {
			break
		}
	}
	return best, found
}

// turnFor returns the next turn of a group, if its pauses and its handler allow one.
func (d *deal) turnFor(g *group, handler *capacity) (turn, bool) {
	earlier, t := d.turnOf(g), turn{group: g, count: 1}
	if len(g.events) == 0 || earlier != nil && (earlier.isForOne() || earlier.count == len(g.events)) {
		return t, false
	}
	switch permit := d.pauses.PermitOfGroup(g.GroupKey); {
	case permit.IsPaused:
		return t, false
	case permit.IsProbe:
		if !handler.hasPlaceFor(d.now(), g) {
			return t, false
		}
		t.at, t.isProbe = permit.chooseProbe(g.events), true
		return t, true
	case handler.hasPlaceFor(d.now(), g):
		return t, true
	}
	t.at, t.trial = handler.chooseTrial(d.now(), g)
	return t, t.trial != flow.Unfit
}

// probeOfPartner chooses one event among all tenants of a partner, if possible of a tenant that has not failed.
func (d *deal) probeOfPartner(partner string, handler *capacity, permit Permit) (best turn, found bool) {
	if slices.ContainsFunc(d.turns, func(t turn) bool { return t.group.Partner == partner }) {
		return best, false
	}
	var bestRank probeRank
	for _, p := range d.parties {
		if p.Partner != partner {
			continue
		}
		kept := d.keptFrom(p, handler)
		for _, g := range p.groups {
			own := d.pauses.PermitOfGroup(g.GroupKey)
			if len(g.events) == 0 || own.IsThrottled || !handler.hasPlaceFor(d.now(), g) || !d.hasWorkerFor(g, kept) {
				continue
			}
			if own.HasFailed && handler.freePlaces(d.now()) == 0 { // The place beyond the limit is for tenants that may work.
				continue
			}
			at := permit.chooseProbe(g.events)
			if rank := permit.rank(g.events[at], own.HasFailed); !found || rank.isBetterThan(bestRank) {
				best, bestRank, found = turn{group: g, count: 1, at: at, isProbe: true}, rank, true
			}
		}
	}
	return best, found
}

// An attempt that hangs can't give its worker back, so some workers stay in reserve even while nobody else waits: one
// for each idle handler, one for the handler's other partners, and one for the partner's other tenants. The reserve is
// at most a quarter of the workers.

// keptFrom returns the number of workers that are in reserve for others than a party.
func (d *deal) keptFrom(p *party, handler *capacity) int {
	if handler.running == 0 {
		return 0
	}
	kept := d.routes.Handlers()
	for _, h := range d.handlers {
		kept -= min(1, h.running)
	}
	if p.running > 0 && (p.IsReplay || d.routes.RouteOf(p.Partner).IsShared) {
		return max(0, kept) + 1
	}
	return max(0, kept)
}

// hasWorkerFor reports whether a worker is free beyond the reserve.
func (d *deal) hasWorkerFor(g *group, kept int) bool {
	quarter := d.workers / 4
	if g.running > 0 && g.Tenant != "" {
		kept++
	}
	switch {
	case g.running == 0: // The last worker of the reserve may be the one that was kept for this group.
		kept = min(kept, max(0, quarter-1))
	case !g.hasWorked && kept > 0: // Several tenants may begin to hang, one after the other.
		kept = quarter
	}
	return d.workers-d.running > min(kept, quarter)
}

// probeRank orders the candidates of a probe.
//
// The handler may fail for only some events. For example, the twenty oldest events have a type that crashes it. Probes
// in the order of arrival would repeat those events, and hold back all others. So the best probe is the newest untried
// event of a tenant and a type that have not failed. Among tried events, it is the one that has been due longest.
type probeRank struct {
	doubts int
	order  [2]int64
}

func (r probeRank) isBetterThan(other probeRank) bool {
	return cmp.Or(r.doubts-other.doubts, slices.Compare(r.order[:], other.order[:])) < 0
}

func (p Permit) rank(c Candidate, hasTenantFailed bool) probeRank {
	switch {
	case p.WantsOldest:
		return probeRank{order: [2]int64{c.Seq}}
	case !c.isUntried():
		return probeRank{doubts: 4, order: [2]int64{c.DueSince, c.Seq}}
	}
	r := probeRank{order: [2]int64{-c.Seq}}
	if hasTenantFailed {
		r.doubts += 2
	}
	if slices.Contains(p.FailedTypes, c.Type) {
		r.doubts++
	}
	return r
}

// chooseProbe returns the index of the best probe.
func (p Permit) chooseProbe(events []Candidate) (best int) {
	bestRank := p.rank(events[0], false)
	for i, c := range events {
		if rank := p.rank(c, false); rank.isBetterThan(bestRank) {
			best, bestRank = i, rank
		}
	}
	return best
}
