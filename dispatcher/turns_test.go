package dispatcher_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// The tests of this file are about which delivery starts next.

func TestG6FailingTypeTakesTurnsWithTheOthers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := withDefaults(answering(func(e *outbox.Event) sender.Result {
			<-time.After(10 * ms)
			return map[string]sender.Result{"good": delivered(200), "bad": failed(500)}[e.EventType]
		}))
		d.Concurrency = 1
		s := simulate(t, d)
		s.commit(90, 0, func(int) string { return "bad" })
		s.commit(1, 0, func(int) string { return "good" })
		atMost(t, "requests before the good event", ratio(s.await(t, 1), 10*ms), 6)
	})
}

func TestG6TenantsTakeTurnsAgainWhenTheirTypeHasRecovered(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		requests, before := 0, 0
		d := withDefaults(answering(func(e *outbox.Event) sender.Result {
			<-time.After(10 * ms)
			requests++
			if e.Tenant == "calm" {
				before = requests - 1
			}
			if strings.HasPrefix(e.Tenant, "unlucky") {
				return failed(500)
			}
			return delivered(200)
		}))
		d.Concurrency = 1
		s := simulate(t, d)
		tenants := []string{"unlucky1", "unlucky2", "unlucky3", "other", "unlucky4"}
		tenants = append(append(tenants, slices.Repeat([]string{"importer"}, 80)...), "calm")
		for n, tenant := range tenants {
			eventType := cmp.Or(map[string]string{"other": "sent"}[tenant], "paid")
			s.emit(&outbox.Event{ID: fmt.Sprint(n), Tenant: tenant, EventType: eventType})
		}
		s.await(t, 82)
		atMost(t, "requests before the calm tenant's event", float64(before), 8)
	})
}

func TestG6BadEventBetweenItsAttemptsLeavesItsPlaceToAnother(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, withDefaults(&receiver{answer: func(round sender.Round) (sender.Result, error) {
			<-time.After(100 * ms)
			if round.Event.EventType == "good" {
				return delivered(200), nil
			}
			round.Control.AllowsRetry(failed(500).Attempts[0])
			<-time.After(700 * ms)
			return failed(500), nil
		}}))
		typed := func(name string) func(int) string { return func(int) string { return name } }
		s.commit(3, second, typed("bad"))
		<-time.After(second)
		s.commit(1, 0, typed("good"))
		<-time.After(3 * second)
		s.commit(8, 0, typed("bad"))
		<-time.After(50 * ms)
		s.commit(1, 0, typed("good"))
		atMost(t, "seconds that the good event takes", (s.await(t, 2) - 6*second).Seconds(), 0.4)
	})
}

func TestG6AnotherTenantIsTriedBehindAnOpenCircuit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, withDefaults(answering(func(e *outbox.Event) sender.Result {
			return map[string]sender.Result{"good": delivered(200), "": failed(503)}[e.Tenant]
		})))
		s.commit(100, second, nil)
		if circuit := s.Status()[0].Circuit; circuit != flow.CircuitOpen {
			t.Fatalf("the circuit is %s", circuit)
		}
		s.emit(&outbox.Event{ID: "good", EventType: "order.paid", Tenant: "good"})
		atMost(t, "seconds that the other tenant waits", (s.await(t, 1) - 99*second).Seconds(), 0)
	})
}

func TestG6ReplayLeavesRoomForTheStream(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, to("main", answering(func(e *outbox.Event) sender.Result {
			if e.EventType == "replayed" {
				pass(t.Context(), time.Minute)
			}
			return delivered(200)
		})))
		for n := range 10 {
			s.replayed <- outbox.ReplayRequest{Event: event(fmt.Sprint(n), "replayed", fmt.Sprint(n)), Recipient: "main"}
		}
		synctest.Wait()
		if busy := s.Status()[0].Busy; busy != 2 {
			t.Errorf("the replay uses %d of 4 requests", busy)
		}
		s.emit(event("behind a request", "", "0"))
		s.emit(event("behind a queued event", "", "9"))
		<-time.After(3 * second)
		atMost(t, "events that hold WAL", float64(len(s.window)), 0)
	})
}

// The window no longer counts an event that is parked during its attempt, but the request still has it.
func TestG7SlowAttemptsOutsideTheWindowAreBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, to("main", &timedSender{takes: time.Minute}))
		for n := range 4 {
			s.emit(&outbox.Event{ID: fmt.Sprint(n), Payload: make([]byte, 3<<20)})
		}
		<-time.After(5 * second)
		if left := len(s.window); left != 2 {
			t.Errorf("%d of 4 events of 3 MB are still in the window", left)
		}
	})
}
