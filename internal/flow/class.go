package flow

import (
	"maps"
	"slices"
	"time"
)

// Class stands for the events that a receiver probably treats alike.
type Class struct{ Tenant, AggregateType, Type string }

// withoutTenant stands for a type at all tenants.
func (c Class) withoutTenant() Class { return Class{AggregateType: c.AggregateType, Type: c.Type} }

// failingClasses has the classes that have failed since their last success. A type that fails at all tenants may have
// only one event of each, so it also has an entry without a tenant, in which each tenant counts as one event.
type failingClasses map[Class]classFailures

type classFailures struct {
	last     time.Time
	events   []string // the first few ids
	hangs    int      // requests that have had their place for minPatience
	relapses int      // failures that have followed a success of another class
}

const maxClasses = 64

func (f classFailures) areMany() bool { return len(f.events) >= minOutageEvents }

// relapses returns how often a class with several failed events has failed again after another's success.
func (f failingClasses) relapses(c Class) (most int) {
	for _, known := range [...]classFailures{f[c], f[c.withoutTenant()]} {
		if known.areMany() {
			most = max(most, known.relapses)
		}
	}
	return most
}

// add counts a failure of an event.
func (f failingClasses) add(c Class, event string, now, lastSuccess time.Time) {
	if len(f) >= maxClasses {
		maps.DeleteFunc(f, func(_ Class, known classFailures) bool { return !known.areMany() })
	}
	if len(f) >= maxClasses {
		clear(f)
	}
	known, isKnown := f[c]
	if isKnown && !known.last.After(lastSuccess) {
		known.relapses++
	}
	if !known.areMany() && !slices.Contains(known.events, event) {
		known.events = append(known.events, event)
	}
	known.last = now
	f[c] = known
	if c.Tenant != "" {
		f.add(c.withoutTenant(), c.Tenant, now, lastSuccess)
	}
}

func (f failingClasses) addHanging(c Class) {
	for _, key := range slices.Compact([]Class{c, c.withoutTenant()}) {
		known := f[key]
		known.hangs++
		f[key] = known
	}
}

func (f failingClasses) remove(c Class) {
	delete(f, c)
	delete(f, c.withoutTenant())
}
