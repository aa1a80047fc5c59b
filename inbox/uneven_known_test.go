package inbox

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/seed"
)

func isExport(e Event) bool { return e.Type == "export" }

func TestG12UnevenLoneTimeoutLeavesTheLimitAlone(t *testing.T) {
	t.Parallel()
	burst := func(exports int) time.Duration {
		s := taking(4*second, 0).troubled(0, 2*minute, hangs, isExport)
		w := newWorld(t, seed.Random(t, 0), 1, shops(s))
		w.add(series{label: "calm", at: second, every: 10 * second, events: 2})
		if exports > 0 {
			w.add(series{label: "bad", eventType: "export", at: 30 * second, events: exports})
		}
		w.add(series{label: "burst", at: minute, events: 40})
		w.drain(2 * minute)
		return w.figuresOf("burst").longestWait
	}
	atMost(t, "time for a burst after one time-out", burst(1), burst(0)+second)
}

// besideExports has one shop send exports that exceed the time-out, while other shops send an order every other second.
func besideExports(t *testing.T, r *rand.Rand, s *service) *world {
	w := newWorld(t, r, 1, shops(s.troubled(0, minute, hangs, isExport)))
	w.add(series{label: "calm", at: second, every: 4 * second, events: 3, tenants: 20})
	w.add(series{label: "bad", tenant: "a", eventType: "export", at: 20 * second, events: 8})
	w.add(series{label: "orders", at: 21 * second, every: 2 * second, events: 15, tenants: 20})
	w.drain(minute)
	return w
}

func TestG6UnevenSlowHandlerGetsTrials(t *testing.T) {
	t.Parallel()
	const takes, days = 3 * second, 50
	random, waited := seed.Random(t, 0), 0
	for range days {
		for _, r := range besideExports(t, random, taking(takes, 0)).rows {
			if r.label == "orders" && r.ended-r.arrival >= takes+second {
				waited++
			}
		}
	}
	// The goal is none, and without trials all wait. But exports that hang look like the queue of a small handler, so
	// the orders wait whenever the exports fill the limit. Only MinConcurrency resolves that.
	atMost(t, "orders of 15 that have waited, on average", waited/days, 10)
}

func TestG6UnevenHangsTakeNoKnownPlaces(t *testing.T) {
	t.Parallel()
	s := taking(3*second, 0)
	s.known = defaultWorkers
	atMost(t, "an order's time", besideExports(t, seed.Random(t, 0), s).figuresOf("orders").longestWait, 3500*ms)
}

func TestG12UnevenFirstBurstGetsTheKnownPlaces(t *testing.T) {
	t.Parallel()
	for known, rounds := range map[int]time.Duration{12: 2, defaultWorkers: 2, 100: 2, 6: 4} {
		s := taking(5*second, 0)
		s.known = known
		w := newWorld(t, seed.Random(t, 0), 1, shops(s))
		w.add(series{label: "burst", at: second, events: 24})
		w.drain(2 * second)
		atMost(t, fmt.Sprint("time for the burst with ", known), w.figuresOf("burst").longestWait, rounds*5500*ms)
	}
}

func TestG12UnevenKnownPlacesFloodNoSmallHandler(t *testing.T) {
	t.Parallel()
	for _, workers := range []int{1, 2} {
		s := taking(4*second, workers)
		s.known = workers
		w := newWorld(t, seed.Random(t, 0), 1, shops(s))
		w.add(series{label: "burst", at: second, events: 60, tenants: 20})
		w.drain(2 * second)
		atMost(t, fmt.Sprint("events that ran twice with ", workers), w.figuresOf("burst").repeated, 6)
	}
}

// The handler works on after a time-out. Without the rest that follows one, the next request times out behind it. So
// does a trial, if one call takes half of the time-out.
func TestG5UnevenOneWorkerRestsAfterATimeout(t *testing.T) {
	t.Parallel()
	for _, takes := range []time.Duration{3 * second, 4 * second, 6 * second, 8 * second} {
		for _, tenants := range []int{0, 20} {
			w := newWorld(t, seed.Random(t, 0), 1, shops(taking(takes, 1)))
			w.add(series{label: "burst", at: second, events: 60, tenants: tenants})
			w.drain(2 * second)
			what := fmt.Sprintf("events of %s and %d tenants that ran twice", takes, tenants)
			atMost(t, what, w.figuresOf("burst").repeated, 4)
		}
	}
}
