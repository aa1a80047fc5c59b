package faults

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// figures sums up the runs that have passed. It is safe for concurrent use.
type figures struct {
	mu                          sync.Mutex
	runs, events, duplicates    int
	longestPause, longestInsert time.Duration
	slowest                     string // the name of the run with the longest pause
}

func (f *figures) add(r *run) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.runs++
	for _, e := range r.ledger.matching(func(e *event) bool { return e.accepted > 0 }) {
		f.events++
		f.duplicates += e.accepted - 1
	}
	if pause := r.longestPause(); pause > f.longestPause {
		f.longestPause, f.slowest = pause, r.t.Name()
	}
	f.longestInsert = max(f.longestInsert, r.longestInsert)
}

func (f *figures) String() string {
	return fmt.Sprintf("%d runs passed, with %d events and %d duplicates\n"+
		"the longest pause after a fault: %s, in %s\nthe application's longest wait: %s",
		f.runs, f.events, f.duplicates, f.longestPause.Round(100*time.Millisecond), f.slowest,
		f.longestInsert.Round(time.Millisecond))
}

// report counts the faults by kind, and lists those that were planned but not reached. All runs must have ended.
func (p *plan) report() string {
	type counts struct{ struck, unrecorded, unreached int }
	byKind := make(map[kind]*counts)
	for _, k := range allKinds {
		byKind[k] = &counts{}
	}
	statements := make(map[statement]bool)
	for f, hasStruck := range p.taken {
		if hasStruck {
			statements[f.statement] = true
			byKind[f.kind].struck++
			if !p.planned[f] {
				byKind[f.kind].unrecorded++
			}
		}
	}
	unreached := make(map[string][]string)
	for _, f := range p.unreached() {
		byKind[f.kind].unreached++
		unreached[f.statement.String()] = append(unreached[f.statement.String()], f.kind.name)
	}
	var text strings.Builder
	fmt.Fprintf(&text, "faults at %d statements\n%-16s %8s %24s %24s\n",
		len(statements), "kind", "faults", "of these, not recorded", "planned, not reached")
	for _, k := range allKinds {
		c := byKind[k]
		fmt.Fprintf(&text, "%-16s %8d %24d %24d\n", k.name, c.struck, c.unrecorded, c.unreached)
	}
	for _, at := range slices.Sorted(maps.Keys(unreached)) {
		fmt.Fprintf(&text, "not reached: %s at %s\n", strings.Join(slices.Sorted(slices.Values(unreached[at])), ", "), at)
	}
	return text.String()
}
