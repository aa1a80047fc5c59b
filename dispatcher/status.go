package dispatcher

import (
	"iter"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
)

// Status is the current state of a destination.
type Status struct {
	Name        string
	State       flow.State
	Circuit     flow.Circuit
	Paused      bool       // by an operator
	HeldUntil   time.Time  // end of the receiver's Retry-After; zero for none
	Queued      int        // deliveries, without replays
	Busy        int        // deliveries in flight, including replays
	Ceiling     int        // of deliveries in flight
	Limit       int        // the deliveries in flight that the controller allows now
	Bound       flow.Bound // "" if no delivery waits.
	SuggestAuto bool       // The default concurrency is the bound.
	RateLimit   float64    // requests a second; 0 for none
	Dynamic     bool       // defined by a row, not in the config
	NextProbe   time.Time  // when an open circuit allows the next attempt
	Health      health.Health
	Recipient   string
	HasTenant   bool
	OwesCatchUp bool // Parked events may be about to get an extra attempt.
	LateAfter   time.Duration
	BusyWith    BusyWith
	Progress
}

// EncodedTwice is an event in which a destination's expression or transform has found no fields, because its payload
// is encoded twice.
type EncodedTwice struct {
	Destination string
	EventID     string
	At          time.Time
}

// LastEncodedTwice returns the latest such event, or nil. It may be called from any goroutine.
func (d *Dispatcher) LastEncodedTwice() *EncodedTwice { return d.encodedTwice.Load() }

// MaxRoundTime returns how long a round of any destination can take. It may be called from any goroutine.
func (d *Dispatcher) MaxRoundTime() (longest time.Duration) {
	for _, destination := range d.registry.list() {
		longest = max(longest, destination.current.Load().RoundTime)
	}
	return longest
}

// Status returns the state of each destination. It may be called from any goroutine.
func (d *Dispatcher) Status() []Status { return slices.Collect(d.EachStatus()) }

// EachStatus is Status without the memory for thousands of destinations at once.
func (d *Dispatcher) EachStatus() iter.Seq[Status] {
	return func(yield func(Status) bool) {
		for _, known := range d.registry.list() {
			if set := known.current.Load(); !set.removed && !yield(known.status(set)) {
				return
			}
		}
	}
}

func (d *destination) status(set *settings) Status {
	s, queued, busy := d.lanes.status()
	return Status{
		Name: set.Name, State: s.State, Circuit: s.Circuit, Paused: s.State == flow.Paused, HeldUntil: s.HeldUntil,
		Queued: queued, Busy: busy, Ceiling: set.Concurrency, Limit: s.Limit, Bound: s.Bound,
		SuggestAuto: set.SuggestAuto && s.Bound == flow.ByConcurrency, RateLimit: set.RateLimit, Dynamic: set.Dynamic,
		NextProbe: s.NextProbe, Health: d.health(), Recipient: d.recipient, LateAfter: set.LateAfter,
		HasTenant: set.Tenant != "" && set.Tenant != InboxTenant, Progress: d.lanes.progress(),
		BusyWith: d.lanes.busyWith(), OwesCatchUp: d.owesCatchUp(),
	}
}
