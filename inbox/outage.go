package inbox

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Only an event's own failures use up its attempts. If the HTTP handler is down, the attempt doesn't count. The event
// stays pending, so it keeps its place among the events of its entity.

const (
	// maxSpared is how long an event loses no attempts to outages, from the first attempt that an outage has prevented.
	// Afterwards the schedule applies. Destinations have the same bound.
	maxSpared = 25 * time.Hour
	// minOutageEvents is the number of different unanswered events that show an outage.
	minOutageEvents = 3

	// An event waits for as long as its outage has lasted, within these limits.
	minOutageWait = time.Second
	maxOutageWait = time.Minute
)

// symptom is the way in which a request has remained without an answer of the application.
type symptom uint8

const (
	noConnection symptom = iota // The name lookup, the dial, the proxy or the TLS handshake failed.
	gatewayError                // The status is 502, 503 or 504, which usually comes from a gateway.
	noResponse                  // The request timed out, or its connection broke.
)

// unansweredError is a failure of an HTTPHandler that an outage may have caused.
type unansweredError struct {
	symptom symptom
	err     error
}

func (e *unansweredError) Error() string { return e.err.Error() }
func (e *unansweredError) Unwrap() error { return e.err }

// pastFailures sums up an event's history since the last verdict or action of an operator. The history is stored, so
// maxSpared holds across restarts and processes.
type pastFailures struct {
	outageBegan time.Time // the first unreachable attempt, or the zero time
	lastOutcome string    // failed, unreachable, or "" if the event has had neither
	lastAt      time.Time
}

func summarizeFailures(history []Attempt) (past pastFailures) {
	for _, a := range history {
		switch a.What {
		case brokenOff, throttled: // These outcomes don't show whether an outage has ended.
		case failed, unreachable:
			past.lastOutcome = a.What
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

// evidence is what the processor knows about an unanswered request.
type evidence struct {
	symptom     symptom
	past        pastFailures
	lastVerdict time.Time // for any event of the partner
	unanswered  int       // different events of the partner since lastVerdict, including this event
}

// isSpared reports whether an unanswered attempt doesn't count, because the handler is down.
//
// Without a connection, the handler hasn't seen the event. The other symptoms can also be the event's fault, so the
// partner's other events decide. For example, an event makes the handler hang, and a gateway answers 504. The first 504
// is spared. If the handler then applies another event, the second 504 counts, and so on until the quarantine.
func (e evidence) isSpared(now time.Time) bool {
	switch {
	case !e.past.outageBegan.IsZero() && now.Sub(e.past.outageBegan) >= maxSpared:
		return false
	case e.symptom == noConnection, e.unanswered >= minOutageEvents:
		return true
	case e.past.lastOutcome != "" && e.lastVerdict.After(e.past.lastAt):
		return false
	}
	// No other event shows whose fault the failure is. A time-out then counts, unless it continues a known outage.
	return e.symptom == gatewayError || e.past.lastOutcome == unreachable
}

// handleFailure records an attempt that ended with an error. The attempt counts unless the handler is down.
func (p *Processor) handleFailure(ctx context.Context, c claim, cause error) {
	partnerIsFailing := p.health.failed(c.Partner)
	unanswered, isUnanswered := errors.AsType[*unansweredError](cause)
	if !isUnanswered {
		p.fail(ctx, c, cause)
		return
	}
	e := evidence{symptom: unanswered.symptom, past: p.readPastFailures(ctx, c)}
	e.lastVerdict, e.unanswered = p.health.gotNoAnswer(c.Partner, c.ID)
	now := p.o.Now()
	if !e.isSpared(now) {
		p.fail(ctx, c, cause)
		return
	}
	wait := minOutageWait
	if !e.past.outageBegan.IsZero() {
		wait = min(max(now.Sub(e.past.outageBegan), minOutageWait), maxOutageWait)
	}
	if partnerIsFailing {
		// The pause ends before this event is due again, so that a queue's other messages come first.
		p.health.pause(c.Partner, now.Add(max(wait/2, probeEvery)))
	}
	p.record(ctx, c, result{
		outcome: unreachable, reason: cause.Error(), set: retryUncounted, next: now.Add(wait),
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

// Unreachable counts, by partner, the pending events whose last attempt found their HTTP handler down.
func (m *Manager) Unreachable(ctx context.Context) (map[string]int, error) {
	return postgres.Map[string, int](ctx, m.db, "count inbound events that wait for their handler",
		`SELECT coalesce(i.partner_name, ''), count(*) FROM `+m.table+` i
		WHERE i.status = 'PENDING' AND i.history -> -1 ->> 'what' = $1 GROUP BY 1`, unreachable)
}
