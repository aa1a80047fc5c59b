package deadletter

import (
	"strings"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// parkReasons maps each code to its value in the column reason, and to the text for users if that differs.
//
// Never change a stored value: rows and indexes have it, and the previous release compares it while it runs beside this
// one.
var parkReasons = []struct {
	code          outbox.ParkReason
	stored, shown string
}{
	{outbox.ParkedForRetry, "waits for its next attempt", ""},
	{outbox.ParkedCircuitOpen, "the circuit breaker is open", ""},
	{outbox.ParkedPaused, "the destination is paused", ""},
	{outbox.ParkedRetryAfter, "the receiver asked to be left alone", "waiting for Retry-After"},
	{outbox.ParkedInOrder, "behind an earlier event of its aggregate", ""},
	{
		outbox.ParkedSlowAttempt, "its attempt takes long, and the slot doesn't wait for it",
		"parked during a slow attempt",
	},
	{outbox.ParkedLagging, "the destination is behind the others", ""},
	{
		outbox.ParkedSaturated, "the receiver takes fewer events than there are",
		"events arrive faster than the receiver accepts them",
	},
	{outbox.ParkedCutOff, "the relay can't reach its proxy or resolver", ""},
	{outbox.ParkedDelayed, "delayed by deliver_at", ""},
	{outbox.ParkedDefective, "will become a dead letter: ", ""}, // The defect follows.
}

// reasonRemoved is the stored reason of a letter whose destination was removed before it had an id.
const reasonRemoved = "the destination was removed"

// encodeCode returns the stored value of a code, or "" for no code.
func encodeCode(code outbox.ParkReason) string {
	for _, r := range parkReasons {
		if r.code == code {
			return r.stored
		}
	}
	return ""
}

// encodeReason returns the value of the column reason for an outcome.
func encodeReason(o outbox.Outcome) string {
	if stateOf(o) != Scheduled {
		return o.Reason
	}
	return encodeCode(o.Parking.Reason) + o.Reason
}

// decodeReason splits the stored reason of a parked event into its code and its defect. Both are empty for free text.
func decodeReason(stored string) (code outbox.ParkReason, defect string) {
	if defect, found := strings.CutPrefix(stored, encodeCode(outbox.ParkedDefective)); found {
		return outbox.ParkedDefective, defect
	}
	for _, r := range parkReasons {
		if r.stored == stored {
			return r.code, ""
		}
	}
	return "", ""
}

// storedCode scans the column reason into its code.
type storedCode outbox.ParkReason

// ScanText implements pgtype.TextScanner.
func (c *storedCode) ScanText(stored pgtype.Text) error {
	code, _ := decodeReason(stored.String)
	*c = storedCode(code)
	return nil
}

// SlowAttemptSQL is the condition under which dead letter d was parked during an attempt that may still continue.
var SlowAttemptSQL = `(d.state = 'SCHEDULED' AND d.next_attempt_at > now()
	AND d.reason = ` + catalog.Literal(encodeCode(outbox.ParkedSlowAttempt)) + `)`

// UndecidedSQL is the condition under which the match expression has failed for dead letter d, and has not decided
// since. It is not known whether the destination may get the event.
var UndecidedSQL = `(starts_with(d.reason, ` + catalog.Literal(outbox.UndecidedPrefix) + `) OR starts_with(d.reason, ` +
	catalog.Literal(encodeCode(outbox.ParkedDefective)+outbox.UndecidedPrefix) + `))`

// LaggingSQL and SaturatedSQL are values of the column reason.
var (
	LaggingSQL   = catalog.Literal(encodeCode(outbox.ParkedLagging))
	SaturatedSQL = catalog.Literal(encodeCode(outbox.ParkedSaturated))
)

// awaitsVersion has the values of the column reason for a letter whose payload version is unknown.
var awaitsVersion = [...]string{
	catalog.Literal(encodeCode(outbox.ParkedDefective) + outbox.UnknownVersion),
	catalog.Literal(encodeCode(outbox.ParkedDefective) + outbox.UndecidedPrefix + outbox.UnknownVersion),
}

const awaitsVersionShown = `'the config lacks its payload version'`

// AwaitsVersionSQL is the list of these values.
var AwaitsVersionSQL = "(" + strings.Join(awaitsVersion[:], ", ") + ")"

// ReasonSQL is the expression for the reason of dead letter d, as users read and search it.
var ReasonSQL = reasonSQL()

func reasonSQL() string {
	expression := "CASE d.reason"
	for _, r := range parkReasons {
		if r.shown != "" {
			expression += " WHEN " + catalog.Literal(r.stored) + " THEN " + catalog.Literal(r.shown)
		}
	}
	expression += " WHEN " + awaitsVersion[0] + " THEN " + awaitsVersionShown
	expression += " WHEN " + awaitsVersion[1] + " THEN " + awaitsVersionShown
	return expression + " ELSE d.reason END"
}
