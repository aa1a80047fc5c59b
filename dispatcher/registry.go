package dispatcher

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/textlist"
)

// registry holds the static and the dynamic destinations. The dispatcher's own goroutine and a reload change it, and
// any goroutine may read it.
type registry struct {
	mu    sync.RWMutex
	all   []*destination          // replaced, never changed; with removed ones that have something left
	known map[string]*destination // by recipient: a removed one and another can have the same name
	index index
	past  map[string]past         // by name, for events of a backlog; only for the dispatcher's goroutine
	rows  map[string]*destination // active dynamic ones by name; only for the dispatcher's goroutine
}

func newRegistry() *registry {
	return &registry{known: make(map[string]*destination), index: make(index), rows: make(map[string]*destination)}
}

// list returns all destinations. The caller must not change it.
func (r *registry) list() []*destination {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.all
}

// of returns the destination of a recipient, or nil.
func (r *registry) of(recipient string) *destination {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.known[recipient]
}

// InboxTenant is the tenant of the destination that wakes the inbox's workers, so that it gets nothing else. No dynamic
// destination can have it.
const InboxTenant = "\x00inbox"

// candidates calls each with the destinations that may want an event. It finds them by tenant and event type, so that
// others cost nothing.
func (r *registry) candidates(e *outbox.Event, each func(*destination)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if e.Origin == outbox.FromInbox {
		r.index.of(InboxTenant, "", each)
		return
	}
	eventType := textlist.Normal(e.EventType)
	r.index.of("", eventType, each)
	if e.Tenant != "" {
		r.index.of(e.Tenant, eventType, each)
	}
}

// add adds a new destination.
func (r *registry) add(d *destination) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, d) // lists that were returned before stay as they are
	r.known[d.recipient] = d
	r.index.add(d)
}

// change calls replace, which replaces a destination's settings, and updates the index.
func (r *registry) change(d *destination, replace func() error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index.remove(d)
	err := replace()
	r.index.add(d)
	return err
}

// sweep removes destinations that want no more events and have nothing left.
func (r *registry) sweep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	over := func(d *destination) bool { return d.current.Load().removed && d.done() }
	if !slices.ContainsFunc(r.all, over) {
		return
	}
	r.all = slices.DeleteFunc(slices.Clone(r.all), func(d *destination) bool {
		if !over(d) {
			return false
		}
		delete(r.known, d.recipient)
		d.lanes.workers.Leave(d.lanes.tenant)
		return true
	})
}

// index finds destinations by tenant and event type; "" is the tenant of those that want
// events of every tenant.
type index map[string]*tenant

// tenant is one tenant's destinations: those that name event types, by type, and those
// whose types are globs or all.
type tenant struct {
	byType map[string][]*destination
	others []*destination
}

// eventTypes returns the event types that a destination names; exact is false if it has a glob, or wants every type.
func (d *Destination) eventTypes() (types []string, exact bool) {
	for _, pattern := range d.Match.EventTypes {
		if strings.ContainsAny(pattern, `*?[]{}\,!`) {
			return nil, false
		}
		types = append(types, textlist.Normal(pattern))
	}
	slices.Sort(types)
	return slices.Compact(types), len(types) > 0
}

func (x index) add(d *destination) {
	set := d.current.Load()
	if set.removed {
		return
	}
	t := x[set.Tenant]
	if t == nil {
		t = &tenant{byType: make(map[string][]*destination)}
		x[set.Tenant] = t
	}
	types, exact := set.eventTypes()
	if !exact {
		t.others = append(t.others, d)
		return
	}
	for _, name := range types {
		t.byType[name] = append(t.byType[name], d)
	}
}

func (x index) remove(d *destination) {
	set := d.current.Load()
	t := x[set.Tenant]
	if t == nil {
		return
	}
	without := func(list []*destination) []*destination {
		return slices.DeleteFunc(list, func(other *destination) bool { return other == d })
	}
	t.others = without(t.others)
	types, _ := set.eventTypes()
	for _, name := range types {
		if t.byType[name] = without(t.byType[name]); len(t.byType[name]) == 0 {
			delete(t.byType, name)
		}
	}
	if len(t.others)+len(t.byType) == 0 {
		delete(x, set.Tenant)
	}
}

func (x index) of(tenant, eventType string, each func(*destination)) {
	t := x[tenant]
	if t == nil {
		return
	}
	for _, d := range t.byType[eventType] {
		each(d)
	}
	for _, d := range t.others {
		each(d)
	}
}

// Reload replaces the static destinations. A new one gets events from now on. A removed one gets no more, but what it
// has queued is delivered. If any of them is invalid, nothing changes.
func (d *Dispatcher) Reload(destinations []Destination) error {
	stay := make(map[string]bool)
	var blocking []string
	for _, s := range destinations {
		if _, err := match.New(s.Match); err != nil {
			return fmt.Errorf("destination %s: match: %w", s.Name, err)
		}
		stay[s.Name] = true
		if s.Blocking {
			blocking = append(blocking, s.Name)
		}
	}
	if d.parking != nil {
		d.options.DeadLetters.SetBlocking(blocking)
	}
	for i := range destinations {
		if err := d.put(&destinations[i]); err != nil {
			return err
		}
	}
	for _, known := range d.registry.list() {
		if set := known.current.Load(); !stay[set.Name] && !set.Row {
			d.retire(known)
		}
	}
	d.registry.arrange(destinations)
	return nil
}

// arrange puts the static destinations first, in the order of the config.
func (r *registry) arrange(destinations []Destination) {
	place := make(map[string]int, len(destinations))
	for i, s := range destinations {
		place[s.Name] = i - len(destinations)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = slices.Clone(r.all)
	slices.SortStableFunc(r.all, func(a, b *destination) int { return place[a.recipient] - place[b.recipient] })
}

// put adds a destination, or replaces its settings.
func (d *Dispatcher) put(s *Destination) error {
	if known := d.registry.of(outbox.Recipient(s.Name, s.ID)); known != nil {
		if set := known.current.Load(); s.Row && set.Sender == s.Sender && set.Name == s.Name && !set.removed {
			return nil // nothing has changed, so what its gate knows stays
		}
		return d.registry.change(known, func() error { return known.apply(s) })
	}
	built, err := d.build(s)
	if err == nil {
		d.registry.add(built)
	}
	return err
}

// retire makes a destination want no more events.
func (d *Dispatcher) retire(known *destination) {
	_ = d.registry.change(known, func() error { // which this can't fail
		set := *known.current.Load()
		set.removed = true
		known.current.Store(&set)
		return nil
	})
}
