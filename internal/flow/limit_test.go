package flow

import (
	"testing"
	"time"
)

// A busy relay sees slow answers from a quick receiver, and lowers its limit to one request. That one must not be a
// request that hangs while later ones are answered.
func TestOvertakenRequestBlocksNoOthers(t *testing.T) {
	t.Parallel()
	c, now := New(Settings{Ceiling: 64, Timeout: 10 * time.Second}), start
	admits := func(ticket *Ticket) bool { return c.FreePlaces() > 0 && c.Admit(now, ticket).Action == Start }
	answer := func(ticket *Ticket, took time.Duration) {
		now = now.Add(took)
		c.Done(now, ticket, Attempt{Result: Accepted, Took: took})
	}
	var hanging, quick Ticket
	admits(&hanging)
	admits(&quick)
	answer(&quick, time.Millisecond)
	for took := 20 * time.Millisecond; c.Limit() > 1; took *= 2 {
		var slow []*Ticket
		for ticket := new(Ticket); admits(ticket); ticket = new(Ticket) {
			slow = append(slow, ticket)
		}
		for _, ticket := range slow {
			answer(ticket, took)
		}
		if took > time.Minute {
			t.Fatalf("the limit stays at %d", c.Limit())
		}
	}
	if !admits(new(Ticket)) {
		t.Fatal("no request starts beside the one that all others have overtaken")
	}
	if admits(new(Ticket)) {
		t.Error("a second request starts, although the limit is 1")
	}
}

func TestLimitGrowsNoFurtherThanTheSendersProcessorsCanUse(t *testing.T) {
	t.Parallel()
	for took, want := range map[time.Duration]int{time.Millisecond: 64, 20 * time.Millisecond: 400, time.Second: 1024} {
		c, now := New(Settings{Ceiling: 1024, Timeout: time.Minute, OwnRate: 20_000}), start
		for range 20 {
			now = sendTogether(t, c, now, 1024, Attempt{Result: Accepted, Took: took})
		}
		if c.Limit() != want {
			t.Errorf("with answers after %s, the limit is %d, want %d", took, c.Limit(), want)
		}
	}
}

// sendTogether makes as many of some requests at once as the limit allows, and returns when they end.
func sendTogether(t *testing.T, c *Controller, now time.Time, requests int, a Attempt) time.Time {
	var all []*Ticket
	for range min(requests, c.Limit()) {
		all = append(all, mustAdmit(t, c, now, Request{}))
	}
	now = now.Add(a.Took)
	for _, ticket := range all {
		c.Done(now, ticket, a)
	}
	return now
}

func TestQuickErrorsDoNotMakeTheUsualResponsesSeemSlow(t *testing.T) {
	t.Parallel()
	usual := Attempt{Result: Accepted, Took: 1500 * time.Millisecond}
	for _, earlierRounds := range []int{0, 6} {
		c, now := New(Settings{Ceiling: 64, Timeout: 10 * time.Second}), start
		for range earlierRounds {
			now = sendTogether(t, c, now, 64, usual)
		}
		now = sendTogether(t, c, now, 64, Attempt{Result: Rejected, Took: time.Millisecond})
		before := c.Limit()
		if sendTogether(t, c, now, 8, usual); c.Limit() < before {
			t.Errorf("with %d rounds before the errors, the limit has fallen from %d to %d", earlierRounds, before, c.Limit())
		}
	}
}

// The opposite case: errors have raised the limit, and the receiver has one worker.
func TestQueueAfterQuickErrorsLowersTheLimit(t *testing.T) {
	t.Parallel()
	c, now := New(Settings{Ceiling: 64, Timeout: 10 * time.Second}), start
	for c.Limit() < 64 {
		now = sendTogether(t, c, now, 64, Attempt{Result: Rejected, Took: time.Millisecond})
	}
	var all []*Ticket
	for range 16 {
		all = append(all, mustAdmit(t, c, now, Request{}))
	}
	for _, ticket := range all {
		now = now.Add(250 * time.Millisecond)
		c.Done(now, ticket, Attempt{Result: Accepted, Took: now.Sub(ticket.began)})
	}
	if c.Limit() > initialLimit {
		t.Errorf("the limit is %d", c.Limit())
	}
}

func TestOnlyASuccessShowsThatAFullReceiverHasRoom(t *testing.T) {
	t.Parallel()
	for result, grows := range map[Result]bool{Accepted: true, Refused: false, Rejected: false} {
		l := limit{ceiling: 64, timeout: time.Minute, value: 2, baseline: time.Second, tooMany: 2}
		l.observe(&Ticket{load: 2, held: 2, sharing: 1}, Attempt{Result: result, Took: time.Millisecond}, 2)
		if grows != (l.requests() > 2) {
			t.Errorf("after the result %d, the limit is %d", result, l.requests())
		}
	}
}

func TestOnlyATimeoutBesideOtherRequestsLowersTheLimit(t *testing.T) {
	t.Parallel()
	usual, timedOut := Attempt{Result: Accepted, Took: 4 * time.Second}, Attempt{Result: TimedOut, Took: 10 * time.Second}
	for requests, isLowered := range map[int]bool{1: false, 4: true} {
		c := New(Settings{Ceiling: 64, Timeout: timedOut.Took})
		now := sendTogether(t, c, start, 1, usual)
		before := c.Limit()
		if sendTogether(t, c, now, requests, timedOut); c.Limit() < before != isLowered {
			t.Errorf("after %d time-outs at once, the limit has gone from %d to %d", requests, before, c.Limit())
		}
	}
}
