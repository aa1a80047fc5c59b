package status

import (
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/tempo"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
)

// LivePartner is a partner of the inbox as one process sees it.
type LivePartner struct {
	Name string `json:"name"`
	Delay
	DownSince time.Time `json:"handler_down_since,omitzero"`
	Throttled bool      `json:"throttled,omitempty"` // The handler has asked for fewer events.
	IsMoving  bool      `json:"moving,omitempty"`    // The partner is behind, but events were handled lately.
	IsBlocked bool      `json:"blocked,omitempty"`   // The oldest event waits for the retry of an earlier one.

	// VerifiedAt is the last request that has passed verification, since the start of the process.
	VerifiedAt time.Time `json:"verified_at,omitzero"`
	Mismatches
}

// Mismatches counts the requests after the last verified one that had the fields of the partner's signature, and
// failed verification.
type Mismatches struct {
	Mismatched      int       `json:"mismatched,omitempty"`
	MismatchedSince time.Time `json:"mismatched_since,omitzero"`
	// ExpectedBy is when a verified request is overdue, by the partner's stored events; zero if it has none.
	ExpectedBy time.Time `json:"expected_by,omitzero"`
}

// MinMismatches is the number of Mismatches from which a partner has probably changed its secret.
const MinMismatches = 3

// add adds the figures of another process.
func (p *LivePartner) add(other LivePartner) {
	p.Delay.add(other.Delay)
	p.DownSince, p.VerifiedAt = later(p.DownSince, other.DownSince), later(p.VerifiedAt, other.VerifiedAt)
	p.Throttled, p.IsBlocked = p.Throttled || other.Throttled, p.IsBlocked || other.IsBlocked
	p.IsMoving = p.IsMoving || other.IsMoving
	if other.Mismatched > p.Mismatched {
		p.Mismatches = other.Mismatches
	}
}

func inboxFinding(level Level, sentence, next string) Finding {
	return Finding{
		Level: level, Sentence: sentence, Step: StepInbox, NextStep: next, Command: "cdc-relay inbox list --state pending",
	}
}

func (p LivePartner) lateness() Trouble {
	cause, next := unknownCause, "Check that a process handles the inbox, and read its log"
	switch {
	case !p.DownSince.IsZero():
		cause, next = "its handler is down", "Start or repair the handler; the events follow by themselves"
	case p.Throttled:
		cause, next = "its handler asks for fewer events", "Raise the handler's rate limit"
	case p.IsBlocked:
		cause, next = "events wait behind a failed event of their entity", "Read the handler's error, and fix it"
	case p.IsMoving:
		cause, next = "events arrive faster than they are handled", "Raise inbox.processing.workers, or speed up the handler"
	}
	t := p.trouble(alert.Key{Kind: alert.LatePartner, Subject: p.Name},
		inboxFinding(Warning, fmt.Sprintf("The webhooks of %s are %s behind: %s", p.Name, p.Behind, cause), next))
	t.CoveredBy = []alert.Key{{Kind: alert.HandlerDown, Subject: p.Name}}
	return t
}

func (p LivePartner) outage(now time.Time) Trouble {
	if p.DownSince.IsZero() {
		return Trouble{}
	}
	down := now.Sub(p.DownSince)
	return newTrouble(alert.Key{Kind: alert.HandlerDown, Subject: p.Name}, StageIf(down >= tempo.Scale(outageAfter)),
		inboxFinding(Critical, fmt.Sprintf("The inbox handler of %s has been down for %s", p.Name, FormatAge(down)),
			"Start or repair the handler; the events follow by themselves"))
}

// refusals is the trouble that all requests of a partner fail verification.
//
// A stranger can send wrongly signed requests too, but can't keep the partner's own from arriving. So the alert also
// needs a silence that is unusual for this partner. Only a verified request ends the alert.
func (p LivePartner) refusals(now time.Time) Trouble {
	key := alert.Key{Kind: alert.Unverified, Subject: p.Name}
	if p.Mismatched < MinMismatches || p.VerifiedAt.After(p.MismatchedSince) {
		if p.VerifiedAt.IsZero() {
			return newTrouble(key, Possible, Finding{})
		}
		return Trouble{}
	}
	f := Finding{
		Level: Warning, Step: StepInbox, NextStep: "If the partner has a new secret, add it, then ask for the events again",
		Sentence: fmt.Sprintf("The last %s webhooks for %s have all failed verification",
			FormatCount(int64(p.Mismatched)), p.Name),
	}
	if p.ExpectedBy.IsZero() || now.Before(p.ExpectedBy) || now.Sub(p.MismatchedSince) < tempo.Scale(outageAfter) {
		return newTrouble(key, Present, f)
	}
	f.Level = Critical
	return newTrouble(key, Due, f)
}
