package dispatcher

import "iter"

// readyLanes are lanes that wait for a request. Tenants take turns, and so do a tenant's letters and its live events.
// Within each of these groups, the lane that has been ready longest goes first. The zero value is empty.
type readyLanes struct {
	groups map[groupKey]*group
	order  ring[*group] // No group is empty.
	count  int
	spare  *group // saves a destination that keeps up two allocations for each event
}

type groupKey struct {
	tenant  string
	letters bool
}

type group struct {
	key   groupKey
	lanes ring[*lane]
}

// Len returns the number of lanes.
func (r *readyLanes) Len() int { return r.count }

// Front returns the lane whose turn it is. There must be one.
func (r *readyLanes) Front() *lane { return r.order.Front().lanes.Front() }

// Push adds a lane to the group of its first delivery.
func (r *readyLanes) Push(ready *lane) {
	first := ready.queue.Front()
	key := groupKey{first.event.Tenant, first.kind.HasLetter()}
	g := r.groups[key]
	if g == nil {
		g = r.addGroup(key)
	}
	g.lanes.Push(ready)
	r.count++
}

func (r *readyLanes) addGroup(key groupKey) *group {
	if r.groups == nil {
		r.groups = make(map[groupKey]*group)
	}
	g := r.spare
	if g == nil {
		g = &group{}
	}
	g.key, r.groups[key], r.spare = key, g, nil
	r.order.Push(g)
	return g
}

// Pop removes and returns the Front. The next group then has its turn.
func (r *readyLanes) Pop() *lane {
	g := r.order.Pop()
	taken := g.lanes.Pop()
	r.count--
	r.requeue(g)
	return taken
}

func (r *readyLanes) requeue(g *group) {
	if g.lanes.Len() > 0 {
		r.order.Push(g)
		return
	}
	delete(r.groups, g.key)
	r.spare = g
}

// removeFunc removes the lanes for which remove returns true. The others keep their order.
func (r *readyLanes) removeFunc(remove func(*lane) bool) {
	for range r.order.Len() {
		g := r.order.Pop()
		for range g.lanes.Len() {
			next := g.lanes.Pop()
			if remove(next) {
				r.count--
			} else {
				g.lanes.Push(next)
			}
		}
		r.requeue(g)
	}
}

func (r *readyLanes) all() iter.Seq[*lane] {
	return func(yield func(*lane) bool) {
		for _, g := range r.groups {
			for i := range g.lanes.Len() {
				if !yield(g.lanes.At(i)) {
					return
				}
			}
		}
	}
}
