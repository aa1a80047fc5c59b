package inbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Only an event's own failures use up its attempts. If the handler is down, the attempt doesn't count. The event
// stays pending, so it keeps its place among the events of its entity.

const (
	// maxSpared is how long an event loses no attempts to outages, from the first attempt that an outage has prevented.
	// Afterwards the schedule applies. Destinations have the same bound.
	maxSpared = 25 * time.Hour
	// minOutageEntities is the number of entities whose like failures show an outage. An event without an entity key
	// counts as one.
	minOutageEntities = 3

	// An event waits for as long as its outage has lasted, within these limits.
	minOutageWait = time.Second
	maxOutageWait = time.Minute
)

// symptom is the way in which a call of a handler has failed.
type symptom uint8

const (
	noConnection symptom = iota // The name lookup, the dial, the proxy or the TLS handshake failed.
	gatewayError                // The status is one such as 502, which usually comes from a gateway.
	noResponse                  // The request timed out, or its connection broke.
	contentError                // The status is 400, 422 or 500, or a function returned an error.
	otherStatus                 // The service answered with another status, such as 401 or 404.
)

// handlerError is a failure of a handler, which an outage may have caused.
type handlerError struct {
	symptom symptom
	// Failures are alike if their kinds are equal. A kind is noAnswer, a status, or the hash of an error.
	kind             string
	err              error
	isGatewayTimeout bool
	timeout          time.Duration // It is the time after which the request has timed out, or 0.
}

// isTimeout reports whether a handler may still be working on a request that has failed.
func isTimeout(err error) bool {
	failure, ok := errors.AsType[*handlerError](err)
	return ok && (failure.timeout > 0 || failure.isGatewayTimeout)
}

const noAnswer = "no answer"

func (e *handlerError) Error() string { return e.err.Error() }
func (e *handlerError) Unwrap() error { return e.err }

// asHandlerError classifies the error of a function. The innermost error decides, since others often name the event.
func asHandlerError(err error) error {
	if err == nil || errors.As(err, new(*handlerError)) {
		return err
	}
	innermost := err
	for errors.Unwrap(innermost) != nil {
		innermost = errors.Unwrap(innermost)
	}
	return &handlerError{symptom: contentError, kind: digest([]byte(innermost.Error()))[:4], err: err}
}

// pastFailures sums up an event's history since the last verdict or action of an operator. The history is stored, so
// maxSpared holds across restarts and processes.
type pastFailures struct {
	outageBegan time.Time // the first unreachable attempt, or the zero time
	lastOutcome string    // failed, unreachable, or "" if the event has had neither
	lastBegan   time.Time
	downSince   time.Time // the first of the unreachable attempts at the end of the history, or the zero time
	// noConnection describes the last failure.
	noConnection bool

	// These fields are about one kind of failure.
	firstBegan time.Time // zero if the event hasn't had the kind
	isInOutage bool      // An attempt after downSince had the kind.
	isOwnFault bool      // See evidence.isOwnFault.
}

func summarizeFailures(history []Attempt, kind string) (past pastFailures) {
	for _, a := range history {
		switch a.What {
		case brokenOff, throttled: // These outcomes don't show whether an outage has ended.
			continue
		case failed:
			past.downSince, past.isInOutage = time.Time{}, false
		case unreachable:
			// A success that began while this call hung shows that the handler works.
			past.downSince = cmp.Or(past.downSince, historyTime(cmp.Or(a.Began, a.At)))
			past.outageBegan = cmp.Or(past.outageBegan, historyTime(a.At))
		default:
			past = pastFailures{}
			continue
		}
		past.lastOutcome, past.lastBegan = a.What, historyTime(cmp.Or(a.Began, a.At))
		past.noConnection = a.NoConnection
		if a.Kind == kind {
			past.firstBegan = cmp.Or(past.firstBegan, past.lastBegan)
			past.isInOutage, past.isOwnFault = a.What == unreachable, past.isOwnFault || a.OwnFault
		}
	}
	return past
}

// failedCall is the failure that the processor has to judge.
type failedCall struct {
	handlerCall
	symptom  symptom
	past     pastFailures
	attempt  int
	schedule []time.Duration
	timeout  time.Duration // See handlerError.
}

// evidence is what the processor knows about a failed call. Its methods are pure.
type evidence struct {
	failedCall
	lastVerdict handlerCall // for any event of the partner
	// alike counts the partner's entities with this kind of failure after lastVerdict, without those of suspect events.
	alike     int
	isNewType bool // See recentCalls.alike.
}

// hasWorkedSince reports whether the handler has worked for another event after an attempt at this one began.
func (e evidence) hasWorkedSince(began time.Time) bool {
	return !began.IsZero() && e.lastVerdict.start.isAfter(callStart{began, e.start.seq})
}

// isOwnFault reports whether the event has failed alike before and after the handler worked for another event. The
// history keeps this result, because a quiet partner may send no further proof.
//
// An outage that is briefly interrupted looks the same. So nothing is proven if a gateway has answered, or if the other
// event had failed alike itself.
func (e evidence) isOwnFault() bool {
	if e.symptom == noConnection || e.symptom == gatewayError {
		return false
	}
	return e.past.isOwnFault || e.lastVerdict.kind != e.kind && e.hasWorkedSince(cmp.Or(e.past.firstBegan, e.start.at))
}

// mayBeRelapse reports whether the event would be quarantined only because another one has got over the same failure.
func (e evidence) mayBeRelapse() bool {
	return e.attempt > len(e.schedule) && e.lastVerdict.kind == e.kind
}

// isSuspect reports whether the failure says nothing about the handler. The retries of bad events come due together,
// and must not pass for an outage.
func (e evidence) isSuspect() bool {
	failsAgain := !e.past.firstBegan.IsZero() && e.hasWorkedSince(e.past.lastBegan) && !e.mayBeRelapse()
	return e.isOwnFault() || failsAgain && e.symptom != noConnection
}

// isBadType reports whether the handler fails only for a type that it probably doesn't know. If the type has worked
// before, a bad deploy is as likely.
func (e evidence) isBadType() bool { return e.symptom == contentError && e.isNewType }

// isSpared reports whether a failed attempt doesn't count, because the handler is down.
//
// Without a connection, the handler hasn't seen the event. The other symptoms can also be the event's fault, so the
// partner's other events decide. For example, three events get 400, which is an outage. The handler applies a fourth.
// From then on the three use their attempts, unless three further entities get 400.
func (e evidence) isSpared(now time.Time) bool {
	switch {
	case !e.past.outageBegan.IsZero() && now.Sub(e.past.outageBegan) >= maxSpared:
		return false
	case e.symptom == noConnection:
		return true
	case len(e.schedule) == 0 && e.symptom != gatewayError: // The user wants no second call.
		return false
	case e.alike >= minOutageEntities && !e.isBadType():
		return true
	case e.isOwnFault():
		return false
	case e.hasWorkedSince(e.past.lastBegan):
		return e.mayBeRelapse()
	}
	// No other event shows whose fault the failure is. It then counts, unless it continues a known outage.
	return e.symptom == gatewayError || e.past.isInOutage || e.symptom == noResponse && e.past.lastOutcome == unreachable
}

// gatherEvidence records a failure, and returns what is known about it. Other processes may have seen a verdict, or
// further failures. The failures are worth a query only before a quarantine.
func (h *health) gatherEvidence(ctx context.Context, f failedCall, stored storedCalls) evidence {
	partner := f.group.Partner
	if f.symptom != noConnection && h.now().Sub(h.lastVerdict(partner)) > minOutageWait {
		for _, c := range stored.appliedCalls(ctx, partner) {
			h.gotVerdict(partner, c)
		}
	}
	e := h.gotFailure(partner, f, nil)
	if f.attempt > len(f.schedule) && !e.isSpared(h.now()) {
		return h.gotFailure(partner, f, stored.failedCalls(ctx, partner, f.kind))
	}
	return e
}

// judge returns the outcome failed, or the outcome unreachable with the time of the next attempt.
func (h *health) judge(ctx context.Context, f failedCall, stored storedCalls) result {
	e, now := h.gatherEvidence(ctx, f, stored), h.now()
	r := result{outcome: failed, kind: e.kind, isOwnFault: e.isOwnFault(), isTimeout: e.timeout > 0}
	r.noConnection = e.symptom == noConnection
	if !e.isSpared(now) {
		h.failed(failure{group: e.group, eventType: e.eventType, isOwn: e.isOwnFault() || e.isBadType()})
		return r
	}
	lasted := now.Sub(cmp.Or(e.past.outageBegan, now))
	wait, pause := min(max(lasted, minOutageWait), maxOutageWait), probeEvery // The handler may work for a new event.
	if e.kind == noAnswer {
		// The pause ends before this event is due again, so that a queue's other messages come first.
		pause = max(wait/2, probeEvery)
	}
	h.failed(failure{group: e.group, eventType: e.eventType, pause: pause})
	if e.timeout > 0 {
		wait = e.waitAfterTimeout(lasted)
	}
	if wait > maxOutageWait {
		h.noteLongWait(e.group.Partner)
	}
	r.outcome, r.set, r.next = unreachable, retryUncounted, now.Add(wait)
	r.isRepeat = e.past.isInOutage && e.past.noConnection == r.noConnection
	return r
}

// waitAfterTimeout returns how long an event waits after a time-out that uses no attempt. The handler may only be too
// slow, and run the event each time, so the event must not return much sooner than by its schedule.
func (f failedCall) waitAfterTimeout(outage time.Duration) time.Duration {
	return max(min(max(outage, f.schedule[0]), f.schedule[len(f.schedule)-1]), f.timeout)
}

// endLongWaits lets the events that have timed out in a partner's outage follow as soon as after any other outage.
func (p *Processor) endLongWaits(ctx context.Context, partner string) {
	_, err := p.o.Database.Exec(ctx, `UPDATE `+p.table+` SET next_attempt_at = @next WHERE id = ANY (ARRAY(
		SELECT i.id FROM `+p.table+` i WHERE `+isOpenIndexed+` AND coalesce(i.partner_name = @partner
			AND i.next_attempt_at > @next AND i.history -> -1 ->> 'what' = @what, false) FOR UPDATE SKIP LOCKED))`,
		pgx.NamedArgs{"partner": partner, "next": p.o.Now().Add(maxOutageWait), "what": unreachable})
	if err != nil {
		p.o.Log.Warn().Err(err).Str("partner", partner).
			Msg("can't shorten the waits of inbound events that have timed out; they keep their schedule")
	}
}

// handleFailure records an attempt that ended with an error. The attempt counts unless the handler is down.
func (p *Processor) handleFailure(ctx context.Context, c claim, cause error) {
	r := result{outcome: failed}
	if known, isHandlers := errors.AsType[*handlerError](cause); isHandlers {
		r = p.health.judge(ctx, failedCall{
			handlerCall: c.asCall(known.kind), symptom: known.symptom, timeout: known.timeout,
			past: p.readPastFailures(ctx, c, known.kind), attempt: c.Attempt, schedule: p.o.Schedule,
		}, p)
	} else {
		p.health.failed(failure{group: c.group(), eventType: c.Type})
	}
	r.reason = cause.Error()
	if r.outcome == failed {
		p.fail(ctx, c, r)
		return
	}
	p.record(ctx, c, r)
	p.o.Attempted(c.Event, failed) // Users' alerts on failed attempts must also fire during an outage.
}

// readPastFailures returns no failures if the history can't be read.
func (p *Processor) readPastFailures(ctx context.Context, c claim, kind string) pastFailures {
	stored, err := postgres.Get[[]byte](ctx, p.o.Database, "read the event's history",
		`SELECT history FROM `+p.table+` WHERE id = $1`, c.ID)
	if err != nil {
		p.o.Log.Warn().Err(err).Str("event_id", c.ID).Msg("can't read the earlier failures of an inbound event")
	}
	var history []Attempt
	_ = json.Unmarshal(stored, &history) // Unmarshal skips the values that another program has given other types.
	return summarizeFailures(history, kind)
}
