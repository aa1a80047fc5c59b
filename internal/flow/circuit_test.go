package flow

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func TestShareOfFailuresOpensOnlyForFailingReceiver(t *testing.T) {
	const quick, hanging = 10 * time.Millisecond, 31 * time.Second
	always := func(int) bool { return true }
	for name, c := range map[string]struct {
		workers                int
		fails                  func(round int) bool
		failure, success, idle time.Duration
		opens                  bool
	}{
		"refuses":                    {64, always, quick, 0, 0, true},
		"hangs":                      {64, always, hanging, 0, 0, true},
		"hangs with one worker":      {1, always, hanging, 0, 0, true},
		"hangs with a short timeout": {4, always, 6 * time.Second, 0, 0, true},
		"hangs after many successes": {8, func(n int) bool { return n > 500 }, hanging, quick, 0, true},
		"hangs for most events":      {64, func(n int) bool { return n%5 > 0 }, hanging, quick, 0, true},
		"hangs for a few events":     {64, func(n int) bool { return n%100 == 0 }, hanging, time.Second, 0, false},
		"fails seldom":               {1, always, quick, 0, time.Second, false},
		"fails a quarter at once":    {100, func(n int) bool { return n%4 == 0 }, quick, 3 * time.Second, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				breaker := circuit{Breaker: Breaker{FailureShare: 0.5, MinRounds: 20, Window: 10 * time.Second, Pause: time.Hour}}
				var mu sync.Mutex
				var workers sync.WaitGroup
				rounds, inFlight := 0, 0
				pass := func(d time.Duration) {
					mu.Unlock()
					<-time.After(d)
					mu.Lock()
				}
				for range c.workers {
					workers.Go(func() {
						mu.Lock()
						defer mu.Unlock()
						for rounds++; rounds <= 600; rounds++ {
							ticket, took, result := Ticket{began: time.Now()}, c.success, Accepted
							if c.fails(rounds) {
								took, result = c.failure, Refused
							}
							inFlight++
							pass(took)
							inFlight--
							breaker.end(time.Now(), &ticket, result, inFlight)
							pass(c.idle)
						}
					})
				}
				workers.Wait()
				if breaker.open != c.opens {
					t.Errorf("the circuit opened: %t, want %t", breaker.open, c.opens)
				}
			})
		})
	}
}

// admitted returns the ticket of a request that must be admitted.
func admitted(t *testing.T, c *Controller, now time.Time, r Request) *Ticket {
	t.Helper()
	ticket := &Ticket{Request: r}
	if d := c.Admit(now, ticket); d.Action != Start {
		t.Fatalf("%+v is not admitted after %s: %+v", r, now.Sub(start), d)
	}
	return ticket
}

func TestFailureFromBeforeRecoveryIsIgnored(t *testing.T) {
	breaker := Breaker{FailureShare: 0.5, MinRounds: 2, Window: time.Minute, Pause: time.Second}
	c := New(Settings{Ceiling: 8, Breaker: breaker})
	late := admitted(t, c, start, Request{})
	c.Done(start, admitted(t, c, start, Request{}), Attempt{Result: Refused})
	now := start.Add(2 * time.Second)
	if got := c.Circuit(now); got != "half-open" {
		t.Fatalf("the circuit is %s after its pause", got)
	}
	c.Done(now, admitted(t, c, now, Request{}), Attempt{Result: Accepted})
	c.Done(now, late, Attempt{Result: Refused})
	c.Done(now, admitted(t, c, now, Request{}), Attempt{Result: Refused})
	if got := c.Circuit(now); got != "closed" {
		t.Errorf("the circuit is %s after one new failure", got)
	}
}

func TestFailedExtraRoundsDoNotCountTowardsTheShare(t *testing.T) {
	for isExtra, want := range map[bool]Circuit{false: CircuitOpen, true: CircuitClosed} {
		breaker := Breaker{FailureShare: 0.5, MinRounds: 2, Window: time.Minute, Pause: time.Hour}
		c := New(Settings{Ceiling: 8, Breaker: breaker})
		for range 2 {
			c.Done(start, admitted(t, c, start, Request{IsExtra: isExtra}), Attempt{Result: Refused})
		}
		if got := c.Circuit(start); got != want {
			t.Errorf("extra %t: the circuit is %s, want %s", isExtra, got, want)
		}
	}
}

var byEvents = Breaker{
	FailureShare: 0.5, MinRounds: 20, Window: 10 * time.Second, Pause: 30 * time.Second, FirstPause: 5 * time.Second,
	ByEvents: true,
}

func TestOnlyDifferentEventsShowThatADestinationIsDown(t *testing.T) {
	for name, c := range map[string]struct {
		result         Result
		rounds, events int
		every          time.Duration
		tried          bool // before the last success
		want           State
	}{
		"three unreachable, slowly":  {Unreachable, 3, 3, time.Hour, false, Down},
		"three unreachable, briefly": {Unreachable, 3, 3, time.Second, false, Healthy},
		"two unreachable, often":     {TimedOut, 50, 2, time.Minute, false, Healthy},
		"a few refused":              {Refused, 19, 19, time.Minute, false, Healthy},
		"many refused":               {Refused, 20, 20, time.Minute, false, Down},
		"many refused, briefly":      {Refused, 50, 50, time.Millisecond, false, Healthy},
		"retries of old failures":    {Overloaded, 50, 50, time.Second, true, Healthy},
	} {
		controller, now := New(Settings{Ceiling: 8, Breaker: byEvents}), start
		controller.Done(now, admitted(t, controller, now, Request{}), Attempt{Result: Accepted})
		for n := range c.rounds {
			now = now.Add(c.every)
			r := Request{Event: fmt.Sprint(n % c.events), Committed: start.Add(-time.Minute)}
			if c.tried {
				r.Failures = 1
			}
			controller.Done(now, admitted(t, controller, now, r), Attempt{Result: c.result})
		}
		if got := controller.Status(now).State; got != c.want {
			t.Errorf("%s: the destination is %s, want %s", name, got, c.want)
		}
	}
}

func TestProbesOfADestinationThatIsDown(t *testing.T) {
	c, now := New(Settings{Ceiling: 8, Breaker: byEvents}), start
	for n := range 20 {
		r := Request{Event: fmt.Sprint(n), Class: Class{Type: "bad"}}
		c.Done(now, admitted(t, c, now, r), Attempt{Result: Refused})
	}
	for _, seconds := range []time.Duration{5, 10, 20, 30, 30} {
		want := Decision{Defer, seconds * time.Second, Down}
		if got := c.Admit(now, &Ticket{Request: Request{Class: Class{Type: "bad"}}}); got != want {
			t.Fatalf("the decision is %+v, want %+v", got, want)
		}
		now = now.Add(want.After)
		c.Done(now, admitted(t, c, now, Request{Class: Class{Type: "bad"}}), Attempt{Result: Refused})
	}
	c.Pause(now, true)
	c.Pause(now, false)
	c.Done(now, admitted(t, c, now, Request{Class: Class{Type: "bad"}}), Attempt{Result: Refused})
	effect := c.Done(now, admitted(t, c, now, Request{Class: Class{Type: "other"}}), Attempt{Result: Accepted})
	if state := c.Status(now).State; !effect.OutageEnded || state != Healthy {
		t.Errorf("after an event of another type the destination is %s, and the effect %+v", state, effect)
	}
}

func TestFailedTrialDoesNotPostponeTheProbe(t *testing.T) {
	c := New(Settings{Ceiling: 8, Breaker: byEvents})
	for n := range 20 {
		c.Done(start, admitted(t, c, start, Request{Event: fmt.Sprint(n)}), Attempt{Result: Refused})
	}
	c.Done(start, admitted(t, c, start, Request{Trial: untried}), Attempt{Result: Refused})
	if got := c.Status(start).NextProbe.Sub(start); got != byEvents.FirstPause {
		t.Errorf("the probe is due after %s, want %s", got, byEvents.FirstPause)
	}
}
