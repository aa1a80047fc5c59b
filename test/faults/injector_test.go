package faults

import (
	"slices"
	"sync"
	"time"
)

// chooser decides whether a statement gets a fault. earlier are the faults that the run has had.
type chooser func(s statement, earlier []*injection) (k kind, ok bool)

// injector sees the statements of all connections of a run. It is safe for concurrent use.
type injector struct {
	choose chooser // nil to record the statements instead

	mu         sync.Mutex
	isArmed    bool
	injections []*injection
	recorded   []statement
	begins     map[statement]statement // by the first statement of the transaction
}

// arm starts the recording or the faults. A scenario calls it when its set-up is done.
func (in *injector) arm() { in.setArmed(true) }

func (in *injector) setArmed(isArmed bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.isArmed = isArmed
}

// see returns the fault for a statement, or nil. previous is the statement before it on its connection.
func (in *injector) see(s, previous statement) *injection {
	in.mu.Lock()
	defer in.mu.Unlock()
	if !in.isArmed {
		return nil
	}
	if in.choose == nil {
		in.record(s, previous)
		return nil
	}
	k, ok := in.choose(s, in.injections)
	if !ok {
		return nil
	}
	chosen := &injection{fault: fault{k, s}}
	in.injections = append(in.injections, chosen)
	return chosen
}

// record keeps one BEGIN for each kind of transaction, which it knows by the statement after the BEGIN. On a pool's
// connections, any statement can come before one.
func (in *injector) record(s, previous statement) {
	if previous.isBegin() {
		if in.begins == nil {
			in.begins = make(map[statement]statement)
		}
		in.begins[s] = previous
	}
	if !s.isBegin() && !slices.Contains(in.recorded, s) {
		in.recorded = append(in.recorded, s)
	}
}

// struck returns the faults that have taken effect, in their order.
func (in *injector) struck() []*injection {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(in.injections), func(i *injection) bool { return !i.hasStruck() })
}

// lastFaultAt returns the zero time before the first fault.
func (in *injector) lastFaultAt() (last time.Time) {
	for _, i := range in.struck() {
		if at := *i.struckAt.Load(); at.After(last) {
			last = at
		}
	}
	return last
}

func allOver(injections []*injection) bool {
	return !slices.ContainsFunc(injections, func(i *injection) bool { return !i.isOver.Load() })
}
