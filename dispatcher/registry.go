package dispatcher

import (
	"fmt"
	"slices"
	"sync"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// registry holds the static and the dynamic destinations. The dispatcher's own goroutine and a reload change it, and
// any goroutine may read it.
type registry struct {
	mu    sync.RWMutex
	all   []*destination          // replaced, never modified; removed destinations stay until they are done
	known map[string]*destination // The key is the recipient, because a name can be reused.
	index index
	rows  map[string]*destination // active dynamic destinations by name; only for the dispatcher's goroutine

	paused  outbox.Pauses                       // also of destinations that are not added yet
	changes map[string]outbox.DestinationChange // each row's last change, by name; only for the dispatcher's goroutine
	base    base                                // only for the dispatcher's goroutine
}

func newRegistry() *registry {
	empty := index{byType: make(lists[tenantType]), others: make(lists[string])}
	return &registry{
		known: make(map[string]*destination), index: empty, rows: make(map[string]*destination),
		changes: make(map[string]outbox.DestinationChange),
	}
}

// list returns all destinations. The caller must not change the slice.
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

// InboxTenant is the tenant of the destination that wakes the inbox's workers, so that this destination gets no other
// events. No dynamic destination can have this tenant.
const InboxTenant = "\x00inbox"

// candidates calls each with the destinations that may want an event. It finds them by tenant and event type, so that
// other destinations cost nothing.
func (r *registry) candidates(e *outbox.Event, each func(*destination)) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if e.Origin == outbox.FromInbox {
		r.index.of(InboxTenant, "", each)
		return
	}
	if e.IsUnreadable() { // The event has no type to look up.
		for _, d := range r.all {
			if set := d.current.Load(); !set.removed && (set.Tenant == "" || set.Tenant == e.Tenant) {
				each(d)
			}
		}
		return
	}
	eventType := glob.Normalize(e.EventType)
	r.index.of("", eventType, each)
	if e.Tenant != "" {
		r.index.of(e.Tenant, eventType, each)
	}
}

func (r *registry) add(d *destination) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all = append(r.all, d) // Lists that were returned before stay as they are.
	r.known[d.recipient] = d
	r.index.set(d, true)
	r.applyPause(d)
}

// setPaused pauses the destinations that are covered, and resumes all others.
func (r *registry) setPaused(paused outbox.Pauses) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paused.Equal(paused) {
		return
	}
	r.paused = paused
	for _, d := range r.all {
		r.applyPause(d)
	}
}

// applyPause pauses or resumes a destination. The caller holds mu.
func (r *registry) applyPause(d *destination) {
	set := d.current.Load()
	paused, changed := set.Paused || r.paused.Covers(d.recipient, set.Tenant), false
	d.lanes.control(func(c *flow.Controller) { changed = c.Pause(d.now(), paused) })
	if changed {
		d.options.Log.Warn().Str("destination", set.Name).Bool("paused", paused).Msg("destination paused or resumed")
	}
}

// change calls replace, which replaces a destination's settings, and updates the index.
func (r *registry) change(d *destination, replace func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.index.set(d, false)
	replace()
	r.applyPause(d)
	r.index.set(d, !d.current.Load().removed)
}

// sweep removes destinations that are retired and have no deliveries left.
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

// index finds destinations by tenant and event type. Destinations of the tenant "" receive the events of every tenant.
type index struct {
	byType lists[tenantType] // destinations that name their event types
	others lists[string]     // by tenant: destinations with globs, or for all types
}

type tenantType struct{ tenant, eventType string }

type lists[K comparable] map[K][]*destination

// set adds a destination to the list of a key, or removes it.
func (l lists[K]) set(key K, d *destination, listed bool) {
	if listed {
		l[key] = append(l[key], d)
		return
	}
	l[key] = slices.DeleteFunc(l[key], func(other *destination) bool { return other == d })
	if len(l[key]) == 0 {
		delete(l, key)
	}
}

// exactTypes returns the event types that a destination names; none if it has a glob, or receives every type.
func (d *Destination) exactTypes() (types []string) {
	for _, pattern := range d.Match.EventTypes {
		if glob.HasMeta(pattern) {
			return nil
		}
		types = append(types, glob.Normalize(pattern))
	}
	slices.Sort(types)
	return slices.Compact(types)
}

// set adds or removes a destination, by its current settings.
func (x index) set(d *destination, listed bool) {
	set := d.current.Load()
	types := set.exactTypes()
	if len(types) == 0 {
		x.others.set(set.Tenant, d, listed)
	}
	for _, name := range types {
		x.byType.set(tenantType{set.Tenant, name}, d, listed)
	}
}

func (x index) of(tenant, eventType string, each func(*destination)) {
	for _, d := range x.byType[tenantType{tenant, eventType}] {
		each(d)
	}
	for _, d := range x.others[tenant] {
		each(d)
	}
}

// Reload replaces the static destinations. A new destination gets events from now on. A removed destination gets no new
// events, but its queued events are delivered. If any destination is invalid, nothing changes. Dynamic destinations are
// built again.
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
	d.options.DeadLetters.SetBlocking(blocking)
	for i := range destinations {
		if _, err := d.put(&destinations[i], true); err != nil { // A new one may have been configured before.
			return err
		}
	}
	for _, known := range d.registry.list() {
		if set := known.current.Load(); !stay[set.Name] && !set.Dynamic {
			d.retire(known)
		}
	}
	d.registry.arrange(destinations)
	d.unknownVersion.Store(nil)
	d.reloaded.Send()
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

// put adds a destination, or replaces its settings. mayHaveLetters concerns a destination that is added.
func (d *Dispatcher) put(s *Destination, mayHaveLetters bool) (*destination, error) {
	known := d.registry.of(outbox.Recipient(s.Name, s.ID))
	if known != nil {
		if set := known.current.Load(); s.Dynamic && set.Sender == s.Sender && set.Name == s.Name && !set.removed {
			return known, nil // Nothing has changed.
		}
	}
	matcher, err := match.New(s.Match)
	if err != nil {
		return nil, fmt.Errorf("destination %s: match: %w", s.Name, err)
	}
	if known != nil {
		if s.Blocking && !known.current.Load().Blocking {
			known.invalidateLanes()
			d.hasStaleLanes.Store(true)
		}
		d.registry.change(known, func() { known.apply(s, matcher) })
		return known, nil
	}
	built := d.build(s)
	built.apply(s, matcher)
	if mayHaveLetters {
		built.invalidateLanes()
		defer d.hasStaleLanes.Store(true)
	}
	d.registry.add(built)
	return built, nil
}

// retire stops routing events to a destination.
func (d *Dispatcher) retire(known *destination) {
	d.registry.change(known, func() {
		set := *known.current.Load()
		set.removed = true
		known.current.Store(&set)
	})
}
