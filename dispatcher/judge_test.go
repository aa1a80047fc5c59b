package dispatcher

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

type verdict = outbox.Verdict

type policy struct {
	Schedule                      Schedule
	InlineWait                    time.Duration
	SparesEvents, ThrottlesEvents bool
}

type history struct {
	Rounds, Inline, Tries int
	RateLimitedSince      time.Time
	Attempts              []outbox.Attempt
	IsSingledOut          bool
}

type round struct {
	Attempts           []outbox.Attempt
	Verdict            verdict
	Defect             string
	Effect             flow.Effect
	Health             health.Health
	DueAt, ScheduledAt time.Time

	WasShared, WasInterrupted, IsWithdrawn, IsStopping, IsExtra, HasOneRound, BeganInOutage bool
}

func TestScheduleIsFollowed(t *testing.T)            { check(t, scheduleCases) }
func TestOutageUsesNoLastRound(t *testing.T)         { check(t, outageCases) }
func TestRateLimitUsesNoRound(t *testing.T)          { check(t, rateLimitCases) }
func TestExtraAndSharedRoundsUseNoStep(t *testing.T) { check(t, extraAndBatchCases) }

func check(t *testing.T, cases map[string]testCase) {
	t.Parallel()
	for name, c := range cases {
		p := policy{
			Schedule: Schedule{time.Minute, 5 * time.Minute, 15 * time.Minute}, InlineWait: time.Second, SparesEvents: true,
		}
		if c.policy != nil {
			c.policy(&p)
		}
		got, left := decide(p, c.history, c.round)
		if got != c.want {
			t.Errorf("%s: the decision is %q, want %q", name, got, c.want)
		}
		if got := describeHistory(left); got != c.left {
			t.Errorf("%s: the history is %q, want %q", name, got, c.left)
		}
	}
}

func decide(p policy, h history, r round) (string, history) {
	in := newEnvironment(Options{Now: func() time.Time { return now }})
	if r.IsStopping {
		in.endRetries()
	}
	d := &destination{environment: in, lanes: newLanes(in, flow.Settings{Ceiling: 1}, nil, nil)}
	set := &settings{Destination: &Destination{
		Schedule: p.Schedule, InlineWait: p.InlineWait, ThrottlesEvents: p.ThrottlesEvents,
		Breaker: Breaker{ByEvents: p.SparesEvents, FailureShare: 1},
	}}
	d.current.Store(set)
	d.lanes.health = r.Health
	judged := &delivery{
		event: &outbox.Event{ID: "1", CommitTime: r.DueAt}, destination: d, kind: outbox.KindClaimed, ticket: &flow.Ticket{},
		letter: &deadletter.Letter{Lease: now.Add(time.Hour), ScheduledAt: r.ScheduledAt, HasOneRound: r.HasOneRound},
		rounds: h.Rounds, inline: h.Inline, tries: h.Tries, refused: h.RateLimitedSince, attempts: slices.Clone(h.Attempts),
		isSingledOut: h.IsSingledOut, isExtra: r.IsExtra, interrupted: r.WasInterrupted,
	}
	judged.discarded.Store(r.IsWithdrawn)
	d.lanes.flow.Begin(now, judged.ticket)
	result := sender.Result{Attempts: r.Attempts, Verdict: r.Verdict, Defect: r.Defect, WasShared: r.WasShared}
	after := d.release(judged, result, r.BeganInOutage)
	after.Effect = r.Effect
	s := d.judge(set, judged, result, after)
	return describe(s, judged.isSingledOut, after.owner), history{
		Rounds: judged.rounds, Inline: judged.inline, Tries: judged.tries, RateLimitedSince: judged.refused,
		Attempts: judged.attempts, IsSingledOut: judged.isSingledOut,
	}
}

var owners = map[health.Owner]string{
	health.Event: "event", health.Receiver: "receiver", health.Surroundings: "surroundings",
}

func describe(s step, goesAlone bool, owner health.Owner) string {
	wait := fmt.Sprintf("%s in %s", s.outcome.Parking.Reason, s.outcome.Parking.NextAttempt.Sub(now))
	switch {
	case s.outcome.Result == outbox.Dead:
		return "dead: " + s.outcome.Reason + "; " + owners[owner]
	case s.outcome.Result != outbox.Scheduled:
		return s.outcome.Result.String()
	case goesAlone:
		return "alone at once, or else " + wait + "; " + owners[owner]
	case s.next == nextRetry && s.wait == 0:
		return wait + ", held in its lane; " + owners[owner]
	case s.next == nextRetry:
		return wait + ", in its lane; " + owners[owner]
	}
	return wait + ", parked; " + owners[owner]
}

func describeHistory(h history) string {
	var attempts []string
	for _, a := range h.Attempts {
		text := fmt.Sprint(a.Status)
		if a.InlineFailures > 0 {
			text += fmt.Sprint("/", a.InlineFailures)
		}
		if !a.NotNowSince.IsZero() {
			text += "*"
		}
		attempts = append(attempts, text)
	}
	text := fmt.Sprintf("rounds %d, inline %d, tries %d, %v", h.Rounds, h.Inline, h.Tries, attempts)
	if !h.RateLimitedSince.IsZero() {
		text += fmt.Sprint(", limited ", now.Sub(h.RateLimitedSince))
	}
	if h.IsSingledOut {
		text += ", singled out"
	}
	return text
}
