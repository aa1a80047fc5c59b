package lifecycle

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// The excuses are narrow only if the request just outside each of them is a violation.
func TestExcusesAreNarrow(t *testing.T) {
	now := time.Now()
	soon, later := now.Add(production.Transit/2), now.Add(2*production.Transit)
	failed := attempt{at: soon, health: failing}
	interrupted := func(ev *event, _ *delivery) { ev.interrupted = true }
	for _, c := range []struct {
		name     string
		prepare  func(*event, *delivery)
		attempts []attempt
		want     rule
	}{
		{"a request that had begun", func(_ *event, r *delivery) { r.discardedAt = now }, []attempt{failed}, ""},
		{
			"a second request after a discard", func(_ *event, r *delivery) { r.discardedAt = now },
			[]attempt{failed, failed},
			ruleDiscarded,
		},
		{
			"a late request after a discard", func(_ *event, r *delivery) { r.discardedAt = now },
			[]attempt{{at: later}},
			ruleDiscarded,
		},
		{
			"a replay of an erased event", func(ev *event, r *delivery) { ev.erasedAt, r.accepted = now, true },
			[]attempt{{at: later, replay: "replay"}},
			ruleErased,
		},
		{
			"a recovery of a cancelled event",
			func(ev *event, r *delivery) { ev.cancelled, r.recoverable = true, true },
			[]attempt{{replay: "recovery"}},
			ruleCancelled,
		},
		{
			"a recovery of a skipped event",
			func(ev *event, r *delivery) { ev.leftOut, r.recoverable = ruleSkipped, true },
			[]attempt{{replay: "recovery"}},
			"",
		},
		{"a duplicate after a crash", interrupted, []attempt{{at: now}, {at: later}}, ""},
		{"a duplicate from long before a crash", interrupted, []attempt{{}, {at: later}}, ruleDuplicate},
		{"a duplicate within a replay", interrupted, []attempt{{}, {replay: "replay"}, {replay: "replay"}}, ruleDuplicate},
		{
			"a duplicate of a settled event", func(ev *event, r *delivery) { ev.interrupted, r.settled = true, true },
			[]attempt{{}, {}},
			ruleDuplicate,
		},
		{"a duplicate in a replay", func(*event, *delivery) {}, []attempt{{}, {replay: "replay"}}, ""},
		{"a duplicate in a recovery", func(*event, *delivery) {}, []attempt{{}, {replay: "recovery"}}, ruleRecover},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, ev := &history{duplicates: make(map[string]string), recoveries: []string{"recovery"}}, &event{}
			h.add(ev)
			h.timeline.Note(production.Fault{Cost: production.Kill})
			c.prepare(ev, ev.delivery(audit))
			for _, a := range c.attempts {
				a.to = audit
				h.record(a)
			}
			var got rule
			if violations := h.allViolations(); len(violations) > 0 {
				got = violations[0].rule
			}
			if got != c.want {
				t.Errorf("the broken rule is %q, want %q", got, c.want)
			}
		})
	}
}

func TestBacklogGoesOnlyToEndpointsFromBeforeItWasRead(t *testing.T) {
	for name, c := range map[string]struct {
		risk             risk
		isAddedAfterRead bool
		violations       int
	}{
		"a backlog":                {late, false, 0},
		"a backlog that was read":  {late, true, 1},
		"an event from the stream": {safe, false, 1},
	} {
		h, ev := new(history), new(event)
		h.add(ev)
		var added state
		added.newCustomer(acme)
		ev.tenant, ev.risk, ev.wasRead = acme, c.risk, c.isAddedAfterRead
		for k := range kinds {
			added.stages[k] = streamed
		}
		h.expect(added, added)
		ev.wasRead = true
		h.record(attempt{to: added.destination(dynamic)})
		if got := h.allViolations(); len(got) != c.violations {
			t.Errorf("%s: the violations are %v, want %d", name, got, c.violations)
		}
	}
}
