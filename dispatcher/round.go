package dispatcher

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/dispatcher/share"
	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
	"github.com/cdc-relay/cdc-relay/internal/store/statistics"
)

// work makes one round of a delivery if the controller has admitted it, and returns the lane's next step.
func (d *destination) work(ctx context.Context, delivery *delivery) step {
	switch {
	case delivery.IsWithdrawn():
		return d.conclude(delivery, delivery.withdrawn())
	case delivery.crossesTenants():
		return d.conclude(delivery, delivery.dead("the event belongs to another tenant"))
	case delivery.awaitsDecision():
		return d.decideAgain(delivery)
	case delivery.defect != "":
		return d.conclude(delivery, delivery.dead(delivery.defect))
	case delivery.decision.Action == flow.Defer:
		return d.deferDelivery(delivery)
	case delivery.ticket == nil: // The lease is nearly over, so the delivery is claimed again.
		delivery.releaseClaim()
		return step{}
	}
	set := d.current.Load()
	delivery.isExtra = delivery.ticket.IsExtra
	beganInOutage := delivery.rounds > 0 && d.health().IsInOutage()
	result, err := d.send(ctx, set, delivery)
	if err != nil {
		return step{}
	}
	d.reviewRoute(ctx, delivery, &result)
	delivery.interrupted = delivery.interrupted || result.WasStopped && !delivery.IsWithdrawn()
	return d.judge(set, delivery, result, d.release(delivery, result, beganInOutage))
}

// deferDelivery parks a delivery without an attempt. If parking is turned off, the delivery waits in its lane instead.
// A pause parks the delivery even then, because a pause must not stop the other destinations.
func (d *destination) deferDelivery(delivery *delivery) step {
	reason, wait := outbox.ParkedCircuitOpen, delivery.decision.After
	switch delivery.decision.Cause {
	case flow.Paused:
		return d.conclude(delivery, delivery.parkedFor(outbox.ParkedPaused, d.now().Add(wait)))
	case flow.Throttled:
		reason = outbox.ParkedRetryAfter
	}
	return d.schedule(delivery, reason, wait, false)
}

// send makes the attempts of a round, within its span if there are traces.
func (d *destination) send(ctx context.Context, set *settings, delivery *delivery) (sender.Result, error) {
	round := sender.Round{Event: delivery.event, First: delivery.tries + 1, Attempts: 1, ReplayID: delivery.replayID}
	round.Withdrawal, round.Term, round.Retrying = delivery, d.options.Term, d.retrying
	if delivery.rounds == 0 {
		round.Attempts = max(1, set.Attempts-delivery.inline) // A reload can lower Attempts.
	}
	delivery.interrupted = false
	if set.Batches.MaxEvents == 0 {
		round.Control = delivery
	} else {
		round.Queued, round.Alone = set.Batches.MaxWait-delivery.ticket.BatchWait(), delivery.ticket.GoesAlone()
		round.IsRetry = delivery.rounds > 0 || delivery.isExtra
	}
	if d.options.Tracer == nil {
		return delivery.sender(set).Send(ctx, round)
	}
	ctx, span := d.traceRound(ctx, delivery)
	result, err := delivery.sender(set).Send(ctx, round)
	endRound(span, result, err)
	return result, err
}

// AllowsRetry implements sender.Control.
func (d *delivery) AllowsRetry(failed outbox.Attempt) bool {
	classified := classify(failed, outbox.Verdict{})
	attempt := healthOf(failed, classified)
	attempt.IsExtra = d.isExtra
	d.destination.observe(&attempt, func(c *flow.Controller, now time.Time) {
		mayFollow, isOwn := c.Retry(now, d.ticket, classified)
		d.interrupted, attempt.IsOwn = !mayFollow, isOwn
		if isOwn { // The round no longer counts towards the limit.
			d.destination.lanes.requestWorker()
		}
	})
	return !d.interrupted && !d.IsWithdrawn()
}

// aftermath is what the destination has learned from a round.
type aftermath struct {
	owner health.Owner // of the round's failure
	flow.Effect
	downSince time.Time
}

// release ends a round at the controller, and counts it. A request that began in an outage may time out after the
// receiver has returned, and is still no failure of the event.
func (d *destination) release(delivery *delivery, result sender.Result, beganInOutage bool) aftermath {
	var classified flow.Attempt
	var attempt *health.Attempt // stays nil if AllowsRetry has observed the last attempt
	var last health.Attempt
	if n := len(result.Attempts); n > 0 && !delivery.interrupted {
		result.Verdict.Permanent = result.Verdict.Permanent || result.Defect != ""
		classified = classify(result.Attempts[n-1], result.Verdict)
		last = healthOf(result.Attempts[n-1], classified)
		last.IsExtra = delivery.isExtra
		attempt = &last
	}
	var effect flow.Effect
	h := d.observe(attempt, func(c *flow.Controller, now time.Time) {
		effect = c.Done(now, delivery.ticket, classified)
		delivery.ticket, delivery.urgent = nil, false
		if effect.IsOwn {
			attempt.IsOwn = true
		}
	})
	if effect.OutageEnded {
		d.endOutage(effect.LastSuccess)
	}
	if len(result.Attempts) > 0 {
		d.logRound(h, result.Verdict.Delivered)
	}
	if len(result.Attempts) > 0 && last.CutOffBy == "" && d.options.Statistics != nil {
		round := statistics.Round{Recipient: d.recipient, Attempts: result.Attempts, Result: last.Result}
		d.options.Statistics.Record(round)
	}
	after := aftermath{owner: h.OwnerOf(last), Effect: effect, downSince: h.DownSince()}
	if last.IsUnreachable() && !h.IsDown() &&
		(beganInOutage || h.MayContinueOutage(delivery.event.DueAt(), delivery.lastWait())) {
		after.owner = health.Receiver
	}
	return after
}

// classify translates an attempt for the controller.
func classify(a outbox.Attempt, v outbox.Verdict) flow.Attempt {
	result := flow.Refused
	switch {
	case v.Delivered:
		result = flow.Accepted
	case v.Permanent:
		result = flow.Rejected
	case a.CutOffBy != "":
		result = flow.Unreachable
	case v.RetryAfter > 0:
		result = flow.NotNow
	case a.Failure == outbox.TimedOut:
		result = flow.TimedOut
	case a.Failure == outbox.Overloaded:
		result = flow.Overloaded
	case a.Failure == outbox.Unreachable:
		result = flow.Unreachable
	}
	return flow.Attempt{Result: result, Took: a.Duration, RetryAfter: v.RetryAfter}
}

// judge decides a delivery's next step after a round. The delivery is delivered, continues the round, waits for the
// next round of the schedule, or is dead.
func (d *destination) judge(set *settings, delivery *delivery, result sender.Result, after aftermath) step {
	if after.owner == health.Surroundings {
		return d.judgeCutOff(delivery, result.Attempts, after.downSince)
	}
	n := len(result.Attempts)
	delivery.tries += n
	if n > 0 {
		delivery.status, delivery.failedAt = result.Attempts[n-1].Status, d.now()
	}
	if result.Verdict.RetryAfter > 0 && result.Defect == "" && n > 0 {
		return d.judgeNotNow(set, delivery, result, after.Effect)
	}
	delivery.refused = time.Time{}
	if delivery.attempts == nil {
		delivery.attempts = result.Attempts
	} else {
		delivery.attempts = append(delivery.attempts, result.Attempts...)
	}
	hasFailed := !result.Verdict.Delivered && !delivery.IsWithdrawn()
	delivery.isSingledOut = hasFailed && result.WasShared && after.FailsBesideSuccesses && !result.Verdict.Permanent &&
		(delivery.rounds > 0 || delivery.isExtra)
	if delivery.isSingledOut { // The failure may be another event's, so it uses no step of the schedule.
		next := later(delivery.scheduledAt(), d.now())
		return step{next: nextRetry, outcome: delivery.parkedFor(outbox.ParkedForRetry, next)}
	}
	if delivery.isExtra && hasFailed {
		return d.returnToSchedule(delivery)
	}
	if delivery.interrupted {
		delivery.inline += n
		delivery.attempts[len(delivery.attempts)-1].InlineFailures = delivery.inline
		isBrief := set.InlineWait <= share.ShortWait && d.retrying.Err() == nil // After a stop, the next leader continues.
		return d.schedule(delivery, outbox.ParkedForRetry, set.InlineWait, isBrief)
	}
	delivery.rounds, delivery.inline = delivery.rounds+1, 0
	switch {
	case result.Verdict.Delivered:
		outcome := delivery.outcome()
		outcome.Result = outbox.Delivered
		return d.conclude(delivery, outcome)
	case delivery.IsWithdrawn():
		return d.conclude(delivery, delivery.withdrawn())
	case result.Defect != "":
		return d.conclude(delivery, delivery.dead(result.Defect))
	case result.Verdict.Permanent:
		reason := fmt.Sprintf("the receiver answered %d, which is not retried", delivery.status)
		return d.conclude(delivery, delivery.dead(reason))
	case after.owner == health.Receiver && set.Breaker.SparesEvents() && len(set.Schedule) > 0:
		// The waits still grow, but the schedule's last wait is repeated.
		delivery.rounds = min(delivery.rounds, len(set.Schedule))
	}
	if wait, again := set.Schedule.After(delivery.rounds); again {
		return d.schedule(delivery, outbox.ParkedForRetry, wait, false)
	}
	return d.conclude(delivery, delivery.dead("all attempts failed"))
}

// returnToSchedule handles an extra round that has failed, even permanently. Its attempts are recorded, and use up
// nothing. If the delivery's own time has come meanwhile, it is due at once.
func (d *destination) returnToSchedule(delivery *delivery) step {
	if delivery.hasOneRound() {
		return d.conclude(delivery, delivery.dead("the retry failed, and later events of its aggregate went on"))
	}
	if n := len(delivery.attempts); n > 0 {
		delivery.attempts[n-1].InlineFailures = delivery.inline
	}
	return d.conclude(delivery, delivery.parkedFor(outbox.ParkedForRetry, later(delivery.scheduledAt(), d.now())))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// maxCutOffWait bounds the wait of a delivery while the relay's proxy or resolver is unreachable.
const maxCutOffWait = time.Minute

// judgeCutOff handles a round whose last attempt didn't get past the relay's surroundings. That attempt is neither
// counted nor recorded, and the delivery waits for as long as the outage has lasted.
func (d *destination) judgeCutOff(delivery *delivery, made []outbox.Attempt, since time.Time) step {
	failed := made[:len(made)-1]
	delivery.tries += len(failed)
	delivery.attempts = append(delivery.attempts, failed...)
	if len(failed) > 0 && delivery.rounds == 0 {
		delivery.useInline(len(failed))
		delivery.attempts[len(delivery.attempts)-1].InlineFailures = delivery.inline
	}
	wait := min(max(d.now().Sub(since), time.Second), tempo.Scale(maxCutOffWait))
	return d.schedule(delivery, outbox.ParkedCutOff, wait, false)
}

// useInline counts failed attempts of the first round.
func (d *delivery) useInline(attempts int) {
	if !d.isExtra {
		d.inline += attempts
	}
}

// judgeNotNow handles a round that ended with 429, or 503 with a Retry-After. Such an answer uses up none of the
// event's attempts. Of a series of such answers, only the first and the last are recorded.
func (d *destination) judgeNotNow(set *settings, delivery *delivery, result sender.Result, effect flow.Effect) step {
	made := result.Attempts
	now, failed, answer := d.now(), made[:len(made)-1], made[len(made)-1]
	if delivery.rounds == 0 {
		delivery.useInline(len(failed))
	}
	delivery.attempts = append(delivery.attempts, failed...)
	switch lasted := now.Sub(later(delivery.refused, delivery.scheduledAt())); {
	case delivery.refused.IsZero(), len(failed) > 0:
		delivery.refused, answer.NotNowSince, answer.InlineFailures = now, now, delivery.inline
		delivery.attempts = append(delivery.attempts, answer)
	case lasted >= maxRateLimited:
		delivery.attempts = append(delivery.attempts, answer)
		reason := fmt.Sprintf("rate limited for %s", lasted.Round(time.Minute))
		return d.conclude(delivery, delivery.dead(reason))
	}
	if effect.IsOwn {
		wait := max(ownWait(delivery.tries), result.Verdict.RetryAfter)
		if set.ThrottlesEvents {
			wait = result.Verdict.RetryAfter + spreadWait(delivery.event.ID, delivery.tries, effect.AcceptsRefused)
		}
		return d.schedule(delivery, outbox.ParkedRetryAfter, wait, false)
	}
	next := d.schedule(delivery, outbox.ParkedRetryAfter, effect.Rest, effect.Rest <= set.InlineWait)
	next.wait = 0 // The controller holds back all deliveries of the destination.
	return next
}

// schedule schedules a delivery after a wait. The delivery stays in its lane if parking is turned off, or if the wait
// is brief and the delivery's lease allows it. Otherwise the delivery is parked.
func (d *destination) schedule(delivery *delivery, reason outbox.ParkReason, wait time.Duration, brief bool) step {
	outcome := delivery.parkedFor(reason, d.now().Add(wait))
	afterRound := outcome.Parking.NextAttempt.Add(d.current.Load().RoundTime)
	if delivery.staysInFlight() || brief && delivery.needsRequest(afterRound) {
		return step{next: nextRetry, wait: wait, outcome: outcome}
	}
	return d.conclude(delivery, outcome)
}

// conclude returns the step for a delivery that has an outcome.
func (d *destination) conclude(delivery *delivery, o outbox.Outcome) step {
	o.DoneAt, o.Reason = d.now(), sender.Printable([]byte(o.Reason))
	if set := d.current.Load(); o.Result == outbox.Scheduled && set.Dynamic && set.removed {
		o.Result, o.Reason = outbox.Dead, "the destination was removed or disabled"
	}
	d.logOutcome(o)
	// Later events wait until a dead letter is recorded. Otherwise, after a crash, the dead event would be sent again
	// after them.
	next := nextSettle
	switch {
	case o.Result == outbox.Scheduled, o.Result == outbox.Dead && delivery.ordered && d.current.Load().Blocking:
		next = nextPark
	case o.Result == outbox.Dead && delivery.ordered:
		next = nextBlock
	}
	return step{next: next, outcome: o}
}

func (d *destination) logOutcome(o outbox.Outcome) {
	entry := d.options.Log.Debug()
	if o.Result == outbox.Dead {
		entry = d.options.Log.Warn()
	}
	if !entry.Enabled() {
		return
	}
	entry.Str("destination", o.Destination).Str("event_id", o.Event.ID).Stringer("lsn", o.Event.Position).
		Int("attempts", o.Tries).Int("status", o.Status)
	if n := len(o.Attempts); n > 0 && o.Attempts[n-1].Error != "" {
		entry.Str("error", o.Attempts[n-1].Error)
	}
	if reason := cmp.Or(o.Reason, string(o.Parking.Reason)); reason != "" {
		entry.Str("reason", reason)
	}
	entry.Msg(o.Result.String())
}
