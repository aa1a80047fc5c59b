package inbox

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/store/listing"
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
	noConnection  symptom = iota // The name lookup, the dial, the proxy or the TLS handshake failed.
	gatewayError                 // The status is 502, 503 or 504, which usually comes from a gateway.
	noResponse                   // The request timed out, or its connection broke.
	answeredError                // The service answered with another status, or a function returned an error.
)

// handlerError is a failure of a handler, which an outage may have caused.
type handlerError struct {
	symptom symptom
	kind    string // Failures are alike if their kinds are equal. It is noAnswer, a status, or the hash of an error.
	err     error
}

const noAnswer = "no answer"

func (e *handlerError) Error() string { return e.err.Error() }
func (e *handlerError) Unwrap() error { return e.err }

// kindOf returns "" unless err is a handlerError.
func kindOf(err error) string {
	if failure, ok := errors.AsType[*handlerError](err); ok {
		return failure.kind
	}
	return ""
}

// asHandlerError classifies the error of a function. The innermost error decides, since others often name the event.
func asHandlerError(err error) error {
	if err == nil || kindOf(err) != "" {
		return err
	}
	innermost := err
	for errors.Unwrap(innermost) != nil {
		innermost = errors.Unwrap(innermost)
	}
	return &handlerError{answeredError, digest([]byte(innermost.Error()))[:4], err}
}

// pastFailures sums up an event's history since the last verdict or action of an operator. The history is stored, so
// maxSpared holds across restarts and processes.
type pastFailures struct {
	outageBegan time.Time // the first unreachable attempt, or the zero time
	lastOutcome string    // failed, unreachable, or "" if the event has had neither
	lastKind    string
	lastAt      time.Time
}

func summarizeFailures(history []Attempt) (past pastFailures) {
	for _, a := range history {
		switch a.What {
		case brokenOff, throttled: // These outcomes don't show whether an outage has ended.
		case failed, unreachable:
			past.lastOutcome, past.lastKind = a.What, a.Kind
			past.lastAt, _ = time.Parse(time.RFC3339Nano, a.At) // Only another program writes an invalid time.
			if a.What == unreachable && past.outageBegan.IsZero() {
				past.outageBegan = past.lastAt
			}
		default:
			past = pastFailures{}
		}
	}
	return past
}

// evidence is what the processor knows about a failed call.
type evidence struct {
	symptom     symptom
	kind        string
	past        pastFailures
	lastVerdict time.Time // for any event of the partner
	alike       int       // entities of the partner with this kind of failure since lastVerdict, including this one
}

// hasWorkedSince reports whether the handler has worked for another event since this event's last failure.
func (e evidence) hasWorkedSince() bool {
	return e.past.lastOutcome != "" && e.lastVerdict.After(e.past.lastAt)
}

// isOwnFault reports whether the handler goes on refusing the event although it works. The retries of such events come
// due together, and must not pass for an outage.
func (e evidence) isOwnFault() bool {
	return e.symptom == answeredError && e.hasWorkedSince() &&
		(e.past.lastKind == e.kind || e.past.lastOutcome == unreachable)
}

// isSpared reports whether a failed attempt doesn't count, because the handler is down.
//
// Without a connection, the handler hasn't seen the event. The other symptoms can also be the event's fault, so the
// partner's other events decide. For example, an event makes the handler hang, and a gateway answers 504. The first 504
// is spared. If the handler then applies another event, the second 504 counts, and so on until the quarantine.
func (e evidence) isSpared(now time.Time) bool {
	switch {
	case !e.past.outageBegan.IsZero() && now.Sub(e.past.outageBegan) >= maxSpared, e.isOwnFault():
		return false
	case e.symptom == noConnection, e.alike >= minOutageEntities:
		return true
	case e.hasWorkedSince():
		return false
	}
	// No other event shows whose fault the failure is. It then counts, unless it continues a known outage.
	continues := e.past.lastOutcome == unreachable && (e.symptom == noResponse || e.past.lastKind == e.kind)
	return e.symptom == gatewayError || continues
}

// gatherEvidence records a failure, and returns what is known about it.
func (p *Processor) gatherEvidence(ctx context.Context, c claim, failure *handlerError) evidence {
	e := evidence{symptom: failure.symptom, kind: failure.kind, past: p.readPastFailures(ctx, c)}
	e.lastVerdict = p.health.lastVerdict(c.Partner)
	if e.isOwnFault() {
		return e
	}
	entity := cmp.Or(c.EntityKey, c.ID)
	e.alike = p.health.failedAlike(c.Partner, e.kind, entity)
	if c.Attempt > len(p.o.Schedule) && !e.isSpared(p.o.Now()) {
		// Other processes may have seen the other failures. That is worth a query before a quarantine.
		others, err := postgres.Get[int](ctx, p.o.Database, "count like failures", fmt.Sprintf(countAlike, p.table),
			c.Partner, e.kind, entity, e.lastVerdict)
		if err != nil {
			p.o.Log.Warn().Err(err).Str("event_id", c.ID).Msg("can't read the failures of other inbound events")
		}
		e.alike = max(e.alike, others+1)
	}
	return e
}

// countAlike counts the other entities among the oldest open events whose last attempt had a kind of failure.
const countAlike = `SELECT count(DISTINCT entity) FROM (
		SELECT i.partner_name, coalesce(i.entity_key, i.id::text) AS entity, i.history -> -1 AS last
		FROM %s i` + listing.InIndexOrder + ` WHERE ` + isOpenIndexed + ` ORDER BY i.seq LIMIT 1000) oldest
	WHERE partner_name = $1 AND entity <> $3
		AND CASE WHEN last ->> 'kind' = $2 THEN (last ->> 'at')::timestamptz > $4 END`

// handleFailure records an attempt that ended with an error. The attempt counts unless the handler is down.
func (p *Processor) handleFailure(ctx context.Context, c claim, cause error) {
	partnerIsFailing := p.health.failed(c.Partner)
	failure, isHandlers := errors.AsType[*handlerError](cause)
	if !isHandlers {
		p.fail(ctx, c, cause)
		return
	}
	e, now := p.gatherEvidence(ctx, c, failure), p.o.Now()
	if !e.isSpared(now) {
		p.fail(ctx, c, cause)
		return
	}
	wait := minOutageWait
	if !e.past.outageBegan.IsZero() {
		wait = min(max(now.Sub(e.past.outageBegan), minOutageWait), maxOutageWait)
	}
	switch {
	case partnerIsFailing && e.symptom == answeredError: // The handler may work for a new event.
		p.health.pause(c.Partner, now.Add(probeEvery))
	case partnerIsFailing:
		// The pause ends before this event is due again, so that a queue's other messages come first.
		p.health.pause(c.Partner, now.Add(max(wait/2, probeEvery)))
	}
	p.record(ctx, c, result{
		outcome: unreachable, reason: cause.Error(), kind: e.kind, set: retryUncounted, next: now.Add(wait),
		isRepeat: e.past.lastOutcome == unreachable,
	})
	p.o.Attempted(c.Event, failed) // Users' alerts on failed attempts must also fire during an outage.
}

// readPastFailures returns no failures if the history can't be read.
func (p *Processor) readPastFailures(ctx context.Context, c claim) pastFailures {
	stored, err := postgres.Get[[]byte](ctx, p.o.Database, "read the event's history",
		`SELECT history FROM `+p.table+` WHERE id = $1`, c.ID)
	if err != nil {
		p.o.Log.Warn().Err(err).Str("event_id", c.ID).Msg("can't read the earlier failures of an inbound event")
	}
	var history []Attempt
	_ = json.Unmarshal(stored, &history) // Unmarshal skips the values that another program has given other types.
	return summarizeFailures(history)
}

// Unreachable counts, by partner, the pending events whose last attempt found their handler down.
func (m *Manager) Unreachable(ctx context.Context) (map[string]int, error) {
	return postgres.Map[string, int](ctx, m.db, "count inbound events that wait for their handler",
		`SELECT coalesce(i.partner_name, ''), count(*) FROM `+m.table+` i
		WHERE i.status = 'PENDING' AND i.history -> -1 ->> 'what' = $1 GROUP BY 1`, unreachable)
}
