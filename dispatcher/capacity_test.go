package dispatcher_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/long"
)

// The tests of this file and of outage_test.go run the dispatcher and the HTTP sender against simulated receivers, in
// virtual time. With -v they print their figures.

const ms = time.Millisecond

// virtual runs a subtest in virtual time.
func virtual(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, test)
	})
}

func TestSmallReceiverIsKeptBusyAndNotFlooded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		workers        int
		takes          time.Duration
		spread         float64
		events, shards int
	}{
		{2, 500 * ms, 0, 400, 1},
		{2, 500 * ms, 0, 400, 2},
		{2, 500 * ms, 0, 1200, 4},
		{2, 500 * ms, 0.5, 400, 1},
		{2, 500 * ms, 1, 1000, 1},
		{1, 20 * ms, 0, 2000, 1},
		{1, time.Second, 0, 100, 1},
		{1, time.Second, 0, 300, 2},
		{1, 2 * time.Second, 0, 100, 1},
		{1, 4 * time.Second, 0, 200, 1},
		{3, 1500 * ms, 0.3, 300, 1},
		{4, 3 * time.Second, 0, 200, 1},
		{8, 100 * ms, 0.5, 4000, 1},
		{8, 3 * time.Second, 0, 400, 1},
		{16, 2 * time.Second, 0.3, 1000, 2},
		{40, time.Second, 0, 3000, 1},
	} {
		for _, ceiling := range []int{64, auto} {
			virtual(t, fmt.Sprint(c, ceiling), func(t *testing.T) {
				receiver, work := &server{workers: c.workers}, time.Duration(0)
				receiver.takes = func(r *rand.Rand, eventType string) time.Duration {
					takes := varying(c.takes, c.spread)(r, eventType)
					work += takes
					return takes
				}
				destination := toServer("small", receiver, ceiling/c.shards)
				var shards []*simulation
				for i := range c.shards {
					shard := simulate(t, destination)
					shard.last = outbox.LSN(i * c.events / c.shards) // Each event has its own id.
					shard.commit(c.events/c.shards, 0, nil)
					shards = append(shards, shard)
				}
				var took time.Duration
				for _, s := range shards {
					took = max(took, s.await(t, c.events/c.shards))
				}
				receiver.change(func() {
					atMost(t, "time / work", ratio(took, work/time.Duration(c.workers)), 1.15)
					atMost(t, "requests / event", ratio(receiver.requests, c.events), 1.02)
					t.Logf("peak: %d", receiver.peak)
				})
			})
		}
	}
}

func TestReceiverWithoutQueueIsNotFlooded(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		workers, events int
		takes           time.Duration
	}{{2, 400, 500 * ms}, {10, 5000, 100 * ms}, {40, 4000, time.Second}} {
		virtual(t, fmt.Sprint(c), func(t *testing.T) {
			receiver := &server{workers: c.workers, sheds: true, takes: varying(c.takes, 0.2)}
			s := simulate(t, toServer("shedding", receiver, auto))
			s.commit(c.events, 0, nil)
			most := c.events * 99 / 100 // an event that is shed three times waits for the schedule
			atMost(t, "time / work", ratio(s.await(t, most), c.takes*time.Duration(most/c.workers)), 1.15)
			s.await(t, c.events)
			receiver.change(func() { atMost(t, "requests / event", ratio(receiver.requests, c.events), 1.05) })
		})
	}
}

func TestOccasional503CostsLittle(t *testing.T) {
	t.Parallel()
	for percent, goal := range map[int]float64{1: 1.5, 5: 2.5} {
		virtual(t, fmt.Sprint(percent, "%"), func(t *testing.T) {
			receiver := &server{takes: varying(200*ms, 0.3)}
			receiver.status = func(string) int { return map[bool]int{true: 503}[receiver.random.IntN(100) < percent] }
			s := simulate(t, toServer("flaky", receiver, 64))
			s.commit(5000, 0, nil)
			atMost(t, "time / time without failures", ratio(s.await(t, 4900), 4900*200*ms/64), goal)
		})
	}
}

// The best fixed value for a receiver with capacity is the ceiling, at which the time follows from the work.
func TestReceiverWithCapacityGetsTheCeiling(t *testing.T) {
	long.Test(t)
	t.Parallel()
	oneIn := func(n int, slow time.Duration, others func(*rand.Rand, string) time.Duration) *server {
		return &server{takes: func(r *rand.Rand, eventType string) time.Duration {
			if r.IntN(n) == 0 {
				return slow
			}
			return min(others(r, eventType), 3*time.Second)
		}}
	}
	for name, c := range map[string]struct {
		receiver        *server
		events, ceiling int
	}{
		"200 ms":                {&server{takes: fixed(200 * ms)}, 50_000, auto},
		"200 ms, default":       {&server{takes: fixed(200 * ms)}, 5000, 64},
		"20 ms":                 {&server{takes: varying(20*ms, 0.3)}, 50_000, auto},
		"1 s":                   {&server{takes: varying(time.Second, 0.2)}, 50_000, auto},
		"5 s":                   {&server{takes: fixed(5 * time.Second)}, 4000, 64},
		"varying, some 3 s":     {oneIn(20, 3*time.Second, varying(200*ms, 1)), 100_000, auto},
		"varying, some at once": {oneIn(5, ms, varying(500*ms, 0.5)), 100_000, auto},
	} {
		virtual(t, name, func(t *testing.T) {
			takes, work, longest := c.receiver.takes, time.Duration(0), time.Duration(0)
			c.receiver.takes = func(r *rand.Rand, eventType string) time.Duration {
				took := takes(r, eventType)
				work, longest = work+took, max(longest, took)
				return took
			}
			s := simulate(t, toServer("large", c.receiver, c.ceiling))
			s.commit(c.events, 0, nil)
			took := s.await(t, c.events)
			c.receiver.change(func() {
				atMost(t, "time / best", ratio(took, work/time.Duration(c.ceiling)+longest/2), 1/0.8)
				atMost(t, "requests at a time / ceiling", ratio(c.receiver.peak, c.ceiling), 1)
			})
		})
	}
}

func TestLimitFollowsCapacity(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		many, few, perSecond int
		takes                time.Duration
	}{
		{50, 2, 20, 500 * ms},
		{50, 2, 50, 500 * ms},
		{50, 2, 100, 100 * ms},
		{20, 1, 8, time.Second},
		{200, 10, 60, time.Second},
	} {
		for _, ceiling := range []int{max(64, c.many), auto} {
			virtual(t, fmt.Sprint(c, ceiling), func(t *testing.T) {
				receiver := &server{workers: c.many, takes: varying(c.takes, 0.1)}
				s := simulate(t, toServer("changing", receiver, ceiling))
				time.AfterFunc(20*time.Second, func() { receiver.change(func() { receiver.workers = c.few }) })
				time.AfterFunc(80*time.Second, func() { receiver.change(func() { receiver.workers = c.many }) })
				events := 120 * c.perSecond
				s.commit(events, time.Second/time.Duration(c.perSecond), nil)
				s.await(t, events)
				capacity := c.few * int(30*time.Second/c.takes)
				atMost(t, "unused capacity from 30 s after the drop",
					1-ratio(s.deliveredWithin(50*time.Second, 80*time.Second), capacity), 0.15)
				atMost(t, "load / deliveries 20 s after the rise",
					ratio(10*c.perSecond, s.deliveredWithin(100*time.Second, 110*time.Second)), 1.05)
				receiver.change(func() { atMost(t, "requests / event", ratio(receiver.requests, events), 1.05) })
			})
		}
	}
}

func TestSlowerResponsesAreNotTakenForAQueue(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ before, after time.Duration }{
		{ms, 200 * ms}, {200 * ms, time.Second}, {50 * ms, 1500 * ms},
	} {
		virtual(t, fmt.Sprint(c), func(t *testing.T) {
			receiver := &server{takes: varying(c.before, 0.2)}
			s := simulate(t, toServer("slower", receiver, auto))
			time.AfterFunc(10*time.Second, func() { receiver.change(func() { receiver.takes = varying(c.after, 0.2) }) })
			s.commit(6000, 10*ms, nil)
			s.await(t, 6000)
			atMost(t, "p99 / response time 30 s later", ratio(s.p99("slower", 40*time.Second), c.after), 2)
		})
	}
}

func TestReceiverThatLimitsItsRateIsKeptBusy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		perSecond int
		takes     time.Duration
		goal      float64
	}{{10, 5 * ms, 1.11}, {10, 300 * ms, 1.2}, {2, 50 * ms, 1.11}, {50, 50 * ms, 1.2}} {
		virtual(t, fmt.Sprint(c), func(t *testing.T) {
			events := 100 * c.perSecond
			s := simulate(t, toServer("limited", &server{takes: fixed(c.takes), status: perSecond(c.perSecond)}, 64))
			s.commit(events, 0, nil)
			atMost(t, "time / least", ratio(s.await(t, events), 100*time.Second), c.goal)
		})
	}
}

func TestRateLimitLimitsWithoutRepeats(t *testing.T) {
	t.Parallel()
	for rate, events := range map[float64]int{0.01: 20, 0.3: 70, 5: 500, 2000: 10_000} {
		virtual(t, fmt.Sprint(rate), func(t *testing.T) {
			receiver := &server{takes: fixed(ms)}
			destination := toServer("slow", receiver, 64)
			destination.RateLimit = rate
			s := simulate(t, destination)
			s.commit(events, 0, nil)
			<-time.After(time.Second + ms/7)
			if got := s.Status()[0].Bound; got != flow.ByRateLimit {
				t.Errorf("the bound is %q", got)
			}
			least := float64(events-max(1, int(rate/10))) / rate
			if took := s.await(t, events).Seconds(); took < least || took > 1.02*least {
				t.Errorf("it took %.1f s, want %.1f", took, least)
			}
			receiver.change(func() { atMost(t, "requests / event", ratio(receiver.requests, events), 1) })
		})
	}
}

// A receiver that answers at once is bounded by its processors, and more connections would only cost memory.
func TestQuickReceiverGetsFewConnections(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		receiver := &server{workers: 2, takes: fixed(100 * time.Microsecond)}
		s := simulate(t, toServer("quick", receiver, auto))
		s.commit(20_000, 0, nil)
		atMost(t, "time / work", ratio(s.await(t, 20_000), time.Second), 1.01)
		receiver.change(func() { atMost(t, "requests at a time", float64(receiver.peak), 128) })
	})
}

func TestG6OnlyADestinationThatIsBehindIsParked(t *testing.T) {
	t.Parallel()
	slow := func() *server { return &server{takes: fixed(200 * ms)} }
	virtual(t, "equally slow", func(t *testing.T) {
		s := simulate(t, toServer("one", slow(), 64), toServer("other", slow(), 64))
		s.commit(10_000, 0, nil)
		s.await(t, 20_000)
		atMost(t, "parked", float64(s.parked), 0)
	})
	for name, receiver := range map[string]*server{"slow": slow(), "hanging": {takes: fixed(time.Hour)}} {
		virtual(t, name, func(t *testing.T) {
			s := simulate(t, toServer("quick", &server{takes: fixed(ms)}, 64), toServer(name, receiver, 4))
			s.commit(10_000, ms/2, nil)
			<-time.After(2 * time.Second) // The last deliveries that were queued are late by then.
			atMost(t, "p99 of the other in ms", ratio(s.p99("quick", 0), ms), 5)
			atMost(t, "events in the window", float64(len(s.window)), 100)
		})
	}
}

func TestStatusNamesTheBound(t *testing.T) {
	t.Parallel()
	for bound, c := range map[flow.Bound]struct {
		workers   int
		aggregate string
		limit     int
	}{flow.ByReceiver: {2, "", 4}, flow.ByConcurrency: {0, "", 64}, flow.ByOrder: {0, "one", 4}} {
		virtual(t, string(bound), func(t *testing.T) {
			destination := toServer("main", &server{workers: c.workers, takes: fixed(100 * ms)}, 64)
			destination.SuggestAuto = true
			s := simulate(t, destination)
			if got := s.Status()[0]; got.Bound != "" || got.State != flow.Healthy {
				t.Errorf("without events the status is %+v", got)
			}
			for n := range 1000 {
				s.window <- struct{}{}
				s.events <- outbox.Item{Event: event(fmt.Sprint(n), "x", c.aggregate)}
			}
			<-time.After(950 * ms)
			got := s.Status()[0]
			if got.Bound != bound || got.Limit != c.limit || got.SuggestAuto != (bound == flow.ByConcurrency) {
				t.Errorf("the status is %+v, want a limit of %d", got, c.limit)
			}
		})
	}
}
