package status

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// failedEvents are the parked events and dead letters of a destination that have had an attempt.
type failedEvents struct {
	Failed       int64
	FailedTypes  []string // at most three
	FailedTenant string   // "" unless all have the same, and the destination is not that tenant's own
	FirstStored  *time.Time

	// These fields are about the latest event, and its last attempt.
	FailedID       string
	FailedAttempts int
	FailedStatus   int // 0 for none
	Failure        outbox.Failure
	FailedError    string
	FailedAt       *time.Time
}

// minBadEvents is the number of failed events from which their type or tenant is probably the cause.
const minBadEvents = 3

const throttleHint = "If the receiver's 429 concerns only single events, set throttle: event for this destination"

func (f failedEvents) haveFewTypes() bool {
	return f.Failed > 0 && len(f.FailedTypes) <= 2 && f.FailedTypes[0] != ""
}

func (f failedEvents) havePattern() bool {
	return f.Failed >= minBadEvents && (f.haveFewTypes() || f.FailedTenant != "")
}

// hasFailedLately is false if the receiver may be repaired by now.
func (f facts) hasFailedLately() bool {
	return f.Failed > 0 && (f.Saved.FailedAt.IsZero() || f.Now.Sub(f.Saved.FailedAt) <= time.Hour)
}

// refusesTypes reports whether the receiver has lately answered one or two event types with an error of its own.
func (f facts) refusesTypes() bool {
	if f.FailedStatus == http.StatusTooManyRequests || outbox.FailureOfStatus(f.FailedStatus) != outbox.Refused {
		return false
	}
	return f.hasFailedLately() && f.haveFewTypes() && f.FailedStatus >= http.StatusBadRequest &&
		(f.FailedStatus < http.StatusInternalServerError || f.Failed >= minBadEvents)
}

// acceptsOthers reports whether the receiver has accepted an event since the first of the failed ones was stored.
func (f facts) acceptsOthers() bool {
	return f.hasFailedLately() && f.Saved.SucceededAt.After(*f.FirstStored)
}

// mayThrottleEvents reports whether an event keeps getting 429 while others are accepted.
func (f facts) mayThrottleEvents() bool {
	return f.acceptsOthers() && f.FailedStatus == http.StatusTooManyRequests && f.FailedAttempts > 1
}

// badEvents returns a text such as "12 events of type export fail with a time-out". It quotes no error.
func (f failedEvents) badEvents() string {
	subject, verb := human.Count(f.Failed)+" events", "fail"
	if f.Failed == 1 {
		subject, verb = fmt.Sprintf("event %.100q", f.FailedID), "fails"
	}
	if f.haveFewTypes() {
		subject += " of type " + strings.Join(f.FailedTypes, " or ")
	}
	if f.FailedTenant != "" {
		subject += fmt.Sprintf(" of tenant %.100q", f.FailedTenant)
	}
	return fmt.Sprintf("%s %s with %s", subject, verb, f.lastFailure())
}

func (f failedEvents) lastFailure() string {
	switch {
	case f.FailedStatus != 0:
		return fmt.Sprint("HTTP ", f.FailedStatus)
	case f.Failure == outbox.TimedOut:
		return "a time-out"
	case f.Failure == outbox.Refused:
		return "a refusal of the broker"
	}
	return "an error"
}
