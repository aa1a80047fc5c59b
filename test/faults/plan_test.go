package faults

import (
	"maps"
	"slices"
	"sync"
)

// plan hands out the faults to runs that execute at the same time. It is safe for concurrent use.
//
// A run has faults of one kind. It takes each fault that no run has had when the statement comes by, up to perRun. So a
// statement that a fault has kept from one run is left for the next, and one that only follows a fault gets its faults
// too, as far as runs come across it.
type plan struct {
	selects func(fault) bool
	perRun  int

	mu      sync.Mutex
	lanes   []*lane
	begins  map[statement]statement // by the first statement of the transaction
	planned map[fault]bool
	taken   map[fault]bool
}

// lane is the sequence of runs of one scenario and kind.
type lane struct {
	scenario scenario
	kind     kind
	faults   []fault // at the statements that the scenario has recorded
	running  int
	misses   int // runs in a row that reached none of the faults
}

// maxMisses ends a lane whose remaining statements depend on timing.
const maxMisses = 2

func newPlan(selects func(fault) bool, perRun int) *plan {
	return &plan{
		selects: selects, perRun: perRun,
		begins: make(map[statement]statement), planned: make(map[fault]bool), taken: make(map[fault]bool),
	}
}

// add plans the faults at the statements that a run of a scenario has recorded.
func (p *plan) add(s scenario, recording *injector) {
	p.mu.Lock()
	defer p.mu.Unlock()
	statements := slices.Clone(recording.recorded)
	for first, begin := range recording.begins {
		if _, isKnown := p.begins[first]; !isKnown {
			p.begins[first] = begin
			statements = append(statements, begin)
		}
	}
	for _, k := range allKinds {
		l := &lane{scenario: s, kind: k}
		for _, at := range statements {
			if f := (fault{k, at}); k.appliesTo(at) && p.selects(f) && !slices.Contains(l.faults, f) {
				l.faults, p.planned[f] = append(l.faults, f), true
			}
		}
		p.lanes = append(p.lanes, l)
	}
}

// next returns the lane with the most faults that its running runs won't take, or nil if none has any.
func (p *plan) next(isEligible func(kind) bool) (best *lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	most := 0
	for _, l := range p.lanes {
		left := -l.running * p.perRun
		for _, f := range l.faults {
			if !p.taken[f] {
				left++
			}
		}
		if left > most && l.misses < maxMisses && isEligible(l.kind) {
			best, most = l, left
		}
	}
	if best != nil {
		best.running++
	}
	return best
}

// chooser returns the chooser for one run.
func (p *plan) chooser(k kind) chooser {
	return func(s statement, earlier []*injection) (kind, bool) {
		// A fault during a silence could end the process, and hide that the process never notices the silence.
		if len(earlier) >= p.perRun || !allOver(earlier) || !k.appliesTo(s) {
			return k, false
		}
		if s.isReplication() && countAtReplication(earlier) == maxAtReplication {
			return k, false
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		f := fault{k, s}
		if p.taken[f] || !p.planned[f] && (s.isBegin() || !p.selects(f)) {
			return k, false
		}
		p.taken[f] = true
		return k, true
	}
}

// maxAtReplication is the most faults of one run at replication connections. If three of them break in a row while
// ordinary connections work, a start takes that for a mistake in the set-up, and exits with code 2.
const maxAtReplication = 2

func countAtReplication(injections []*injection) (count int) {
	for _, i := range injections {
		if i.statement.isReplication() {
			count++
		}
	}
	return count
}

// finish takes back the faults of a run that have not struck.
func (p *plan) finish(l *lane, in *injector) {
	in.setArmed(false)
	p.mu.Lock()
	defer p.mu.Unlock()
	l.running--
	l.misses++
	for _, i := range in.injections {
		p.taken[i.fault] = i.hasStruck()
		if i.hasStruck() && p.planned[i.fault] {
			l.misses = 0
		}
	}
}

// unreached returns the planned faults that no run has had.
func (p *plan) unreached() []fault {
	return slices.DeleteFunc(slices.Collect(maps.Keys(p.planned)), func(f fault) bool { return p.taken[f] })
}
