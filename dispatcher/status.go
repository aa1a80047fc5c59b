package dispatcher

import "time"

// Status is the present state of a destination.
type Status struct {
	Name      string
	Circuit   string    // closed, open or half-open; off if there is no breaker
	Paused    bool      // by an operator
	HeldUntil time.Time // end of the receiver's Retry-After; zero for none
	Queued    int       // deliveries, without replays
	Busy      int       // of those and of replays, under way
	Limit     int       // the most that are under way at once
	RateLimit float64   // requests a second; 0 for none
	Row       bool      // it is dynamic: a row, not in the config
	NextProbe time.Time // when an open circuit allows the next attempt
	Health
}

// LongestRound returns how long a round of any destination can take. It may be called from any goroutine.
func (d *Dispatcher) LongestRound() (longest time.Duration) {
	for _, destination := range d.registry.list() {
		longest = max(longest, destination.current.Load().RoundTime)
	}
	return longest
}

// Status returns the state of each destination. It may be called from any goroutine.
func (d *Dispatcher) Status() []Status {
	all := d.registry.list()
	status := make([]Status, 0, len(all))
	for _, destination := range all {
		set := destination.current.Load()
		if set.removed {
			continue // a reload has taken it out
		}
		queued, _ := destination.lanes.load()
		status = append(status, Status{
			Name: set.Name, Circuit: set.gate.Circuit(), Paused: set.gate.IsPaused(), HeldUntil: set.gate.Held(),
			Queued: queued, Busy: destination.lanes.busy(), Limit: set.Concurrency, RateLimit: set.RateLimit, Row: set.Row,
			NextProbe: set.gate.NextProbe(), Health: destination.health.get(),
		})
	}
	return status
}
