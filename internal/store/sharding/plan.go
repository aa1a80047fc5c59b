package sharding

import (
	"cmp"
	"slices"
)

// Process is a process that has sent a heartbeat lately.
type Process struct {
	ID     string
	Shards []int // the shards that the process owns or is about to take
}

// Slot is the state of a shard's slot.
type Slot struct {
	Number int
	Active bool // A process streams the slot.
}

// Plan has the next steps of one process.
type Plan struct {
	Take  []int // unowned shards
	Leave []int // shards to give up, so that processes with fewer shards can take them
}

// Next returns the plan of the process self. All processes decide by the same rule, from nearly the same view. If two
// still choose the same shard, that costs only a second, because a slot has only one stream.
func Next(self string, processes []Process, slots []Slot) (p Plan) {
	fair := fairNumbers(processes, len(slots))
	place := slices.IndexFunc(processes, func(p Process) bool { return p.ID == self })
	own := processes[place].Shards
	taken := make(map[int]bool)
	othersLack, first := false, 0
	for _, other := range processes {
		for _, n := range other.Shards {
			taken[n] = true
		}
		othersLack = othersLack || other.ID != self && len(other.Shards) < fair[other.ID]
		if other.ID < self {
			first += max(0, fair[other.ID]-len(other.Shards))
		}
	}
	missing := fair[self] - len(own)
	if missing < 0 && othersLack {
		p.Leave = []int{slices.Max(own)}
	}
	if missing <= 0 {
		return p
	}
	var free []int
	for _, s := range slots {
		if !taken[s.Number] && !s.Active {
			free = append(free, s.Number)
		}
	}
	// A process skips as many shards as those with lower ids lack. Its choice is thus the same whether or not it sees
	// theirs already.
	for i := range min(missing, len(free)) {
		p.Take = append(p.Take, free[(first+i)%len(free)])
	}
	return p
}

// fairNumbers returns how many shards each process should own. The remainder goes to the processes that own more than
// an equal part, or else to the lowest ids.
func fairNumbers(processes []Process, shards int) map[string]int {
	order, part := slices.Clone(processes), shards/len(processes)
	slices.SortFunc(order, func(a, b Process) int {
		return cmp.Or(cmp.Compare(max(part, len(b.Shards)), max(part, len(a.Shards))), cmp.Compare(a.ID, b.ID))
	})
	fair := make(map[string]int)
	for i, p := range order {
		fair[p.ID] = part
		if i < shards%len(order) {
			fair[p.ID]++
		}
	}
	return fair
}
