package dispatcher

import (
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/gate"
)

// This file finds the destinations that are so slow that their queues fill the window, which all destinations share.

const (
	// reasonBehind is for an event that was parked because its destination is too slow for the others.
	reasonBehind = "the destination is behind the others"
	// queueLimit is how long deliveries may wait in a destination's queue before it counts as slow.
	queueLimit = 2 * time.Second
	// muchFaster is the factor by which another destination must be faster. Parking costs more than delivering, so it
	// doesn't help if all destinations wait, as for a processor or behind a backlog.
	muchFaster = 4
	// usualDuration of an attempt is assumed until one was made.
	usualDuration = 100 * time.Millisecond
	// recheckAfter is the interval between two checks of a slow destination.
	recheckAfter = 100 * time.Millisecond
)

// queueTimes measure how fast a destination empties its queue, in nanoseconds.
type queueTimes struct {
	began   atomic.Int64 // when it last began to send something, or its queue was last empty
	waited  atomic.Int64 // how long that had been queued
	attempt atomic.Int64 // the mean duration of an attempt
}

// noteQueue starts the measurement again, because the queue was empty.
func (d *destination) noteQueue() {
	d.times.began.Store(d.now().UnixNano())
	d.times.waited.Store(0)
}

// noteBegin notes that a round begins, and returns how long its delivery was queued.
func (d *destination) noteBegin(delivery *delivery) time.Duration {
	now := d.now()
	d.times.began.Store(now.UnixNano())
	if delivery.letter == nil && !delivery.isReplay() {
		d.times.waited.Store(int64(now.Sub(delivery.queuedAt)))
	}
	return now.Sub(delivery.queuedAt)
}

// noteDuration adds an attempt to the moving average. A lost update does no harm.
func (d *destination) noteDuration(took time.Duration) {
	mean := d.times.attempt.Load()
	d.times.attempt.Store(mean + (int64(took)-mean)/64)
}

// stuck reports whether nothing was begun for too long.
func (d *destination) stuck() bool {
	return d.now().Sub(time.Unix(0, d.times.began.Load())) > queueLimit
}

// slow reports whether deliveries wait too long in the queue.
func (d *destination) slow() bool {
	return time.Duration(d.times.waited.Load()) > queueLimit || d.stuck()
}

// maxThroughput is how many deliveries a second it could make if it had them.
func (d *destination) maxThroughput() float64 {
	set := d.current.Load()
	most := float64(set.Concurrency) / time.Duration(max(1, d.times.attempt.Load())).Seconds()
	if set.RateLimit > 0 {
		return min(most, set.RateLimit)
	}
	return most
}

// behind reports whether a destination should yield the window. others is the throughput that the fastest other
// destination could reach.
func (d *destination) behind(queued int, others float64) bool {
	if d.stuck() {
		return others > 0
	}
	return d.slow() && others > muchFaster*float64(queued)/time.Duration(d.times.waited.Load()).Seconds()
}

// maxThroughput is the highest among the destinations whose gates are open. With idle, only those with spare
// concurrency count.
func maxThroughput(destinations []*destination, except *destination, idle bool) (most float64) {
	for _, d := range destinations {
		set := d.current.Load()
		if d == except || set.removed || set.gate.Readiness(0) != gate.Open || d.maxThroughput() <= most {
			continue
		}
		if queued, _ := d.lanes.load(); !idle || queued < set.Concurrency {
			most = d.maxThroughput()
		}
	}
	return most
}

// crowds reports whether a destination that is too slow for its events holds so much of the window that others have
// nothing to do, or soon will not have. Then its events are parked at once, and the window is free for the others.
func (d *Dispatcher) crowds(slow *destination) bool {
	if slow.inPlace || !slow.slow() {
		return false
	}
	deliveries, bytes := slow.lanes.load()
	if 2*deliveries < d.options.WindowEvents && 2*bytes < d.options.WindowBytes {
		return false
	}
	now := d.options.Now()
	if now.Sub(slow.cleared) < recheckAfter {
		return false
	}
	nearlyAll := 4*deliveries >= 3*d.options.WindowEvents || 4*bytes >= 3*d.options.WindowBytes
	if slow.behind(deliveries, maxThroughput(d.registry.list(), slow, !nearlyAll)) {
		return true
	}
	slow.cleared = now
	return false
}
