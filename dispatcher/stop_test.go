package dispatcher_test

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// timedSender takes a fixed time for each request, and notes when requests begin. It fails those that take hangTime.
type timedSender struct {
	mu    sync.Mutex
	takes time.Duration
	began []time.Time
}

const hangTime = 10 * time.Second

func (s *timedSender) Send(ctx context.Context, _ sender.Round) (sender.Result, error) {
	s.mu.Lock()
	takes := s.takes
	s.began = append(s.began, time.Now())
	s.mu.Unlock()
	pass(ctx, takes)
	if takes == hangTime {
		return sender.Result{Attempts: []outbox.Attempt{{Duration: takes, Failure: outbox.TimedOut}}}, nil
	}
	attempts := []outbox.Attempt{{Status: 200, Duration: takes}}
	return sender.Result{Verdict: outbox.Verdict{Delivered: true}, Attempts: attempts}, nil
}

func (s *timedSender) requests() []time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.began
}

// longestIdle returns the longest time between two requests, up to a time.
func (s *timedSender) longestIdle(until time.Time) (longest time.Duration) {
	for i, next := range append(s.began[1:], until) {
		longest = max(longest, next.Sub(s.began[i])-s.takes)
	}
	return longest
}

// stop stops a simulation as a deploy does, and returns how long that took.
func (s *simulation) stop(t *testing.T, hasStandby bool) time.Duration {
	began := time.Now()
	s.HandOver(t.Context(), func() bool { return hasStandby })
	s.Stop()
	close(s.events)
	s.running.Wait()
	return time.Since(began)
}

func oneAtATime(name string, s *timedSender) dispatcher.Destination {
	d := to(name, s)
	d.Concurrency, d.RoundTime = 1, hangTime
	return d
}

func TestG6StopBesideASlowDestinationHoldsOthersForASecond(t *testing.T) {
	t.Parallel()
	const quickly = 50 * ms
	for _, takes := range []time.Duration{300 * ms, 9 * second, hangTime} {
		virtual(t, fmt.Sprint(takes), func(t *testing.T) {
			quick, slow := &timedSender{takes: quickly}, &timedSender{takes: ms}
			s := simulate(t, oneAtATime("quick", quick), oneAtATime("slow", slow))
			s.commit(20, 0, nil)
			<-time.After(second)
			slow.mu.Lock()
			slow.takes = takes // Its earlier answers are no guide.
			slow.mu.Unlock()
			s.commit(1000, 0, nil)
			synctest.Wait()
			took := s.stop(t, true)
			idle := quick.longestIdle(time.Now())
			if took < takes || took > takes+2*quickly || idle > second+quickly || len(slow.began) != 21 {
				t.Errorf("the stop took %s with %d slow requests, and the other destination was idle for %s",
					took, len(slow.began)-20, idle)
			}
		})
	}
}

func TestG6StopServesAHealthyDestinationWhoseRequestsTakeOverASecond(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		healthy, hanging := &timedSender{takes: 1200 * ms}, &timedSender{takes: hangTime}
		s := simulate(t, oneAtATime("healthy", healthy), oneAtATime("hanging", hanging))
		s.commit(100, 0, nil)
		synctest.Wait()
		atMost(t, "seconds of the stop", s.stop(t, true).Seconds(), (hangTime + healthy.takes).Seconds())
		atMost(t, "idle seconds", healthy.longestIdle(time.Now()).Seconds(), 1)
	})
}

func TestG6StopStartsNothingMoreAtADestinationThatHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		earlier := oneAtATime("earlier", &timedSender{takes: hangTime})
		later := oneAtATime("later", &timedSender{takes: hangTime})
		later.Match.EventTypes = []string{"later"}
		s := simulate(t, earlier, later)
		s.commit(10, 0, nil)
		<-time.After(5 * second)
		s.commit(10, 0, func(int) string { return "later" })
		synctest.Wait()
		atMost(t, "seconds of the stop", s.stop(t, true).Seconds(), hangTime.Seconds()+0.1)
	})
}

func TestG5StopLastsAtMostTwoRequests(t *testing.T) {
	t.Parallel()
	const endpoints, takes = 150, 4 * second
	for hasStandby, requests := range map[bool]float64{true: 2, false: 1} {
		virtual(t, fmt.Sprint("standby: ", hasStandby), func(t *testing.T) {
			var all []dispatcher.Destination
			for n := range endpoints {
				all = append(all, oneAtATime(fmt.Sprint(n), &timedSender{takes: takes}))
				all[n].Match.EventTypes = []string{fmt.Sprint(n)}
			}
			s := simulate(t, all...)
			var committing sync.WaitGroup
			committing.Go(func() { s.commit(endpoints, 200*ms, strconv.Itoa) })
			<-time.After(5 * second)
			began := time.Now()
			s.HandOver(t.Context(), func() bool { return hasStandby })
			committing.Wait()
			var ended time.Time
			for _, d := range all {
				for _, at := range d.Sender.(*timedSender).requests() {
					ended = latest(ended, at.Add(takes))
				}
			}
			atMost(t, "length of the stop in requests", ratio(ended.Sub(began), takes), requests)
		})
	}
}

func TestG5UnevenStopWithoutTheLogRepeatsNothing(t *testing.T) {
	t.Parallel()
	for _, together := range []int{1, 3000} {
		virtual(t, fmt.Sprint(together, " in a transaction"), func(t *testing.T) {
			f := try(t, &workload{
				receivers: []receiverSpec{{name: "quick", takes: 5 * ms}, {name: "slow", takes: 400 * ms}},
				series:    []series{{events: 3000, together: together}}, noLog: true, restartAt: 5 * second,
			})
			atMost(t, "repeats", float64(f.repeats), 0)
			atMost(t, "seconds of the stop", f.stopTook.Seconds(), 1)
		})
	}
}

func TestG5UnevenStopWithoutTheLogParksWhatWaitsBesideALane(t *testing.T) {
	t.Parallel()
	for restartAt := 3 * second; restartAt < 7*second; restartAt += 500 * ms {
		virtual(t, fmt.Sprint(restartAt), func(t *testing.T) {
			steady := series{every: 50 * ms, events: 200, aggregates: 1, firstTakes: 2900 * ms}
			atMost(t, "repeats", float64(try(t, &workload{
				receivers: sharedReceiver(20 * ms), series: []series{steady, {every: 50 * ms, events: 200}},
				noLog: true, restartAt: restartAt,
			}).repeats), 0)
		})
	}
}
