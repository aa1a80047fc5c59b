package status

import (
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// EncodedTwice is the latest event whose payload is encoded twice, and that a filter or a transform has read.
type EncodedTwice struct {
	Destination string    `json:"destination"`
	EventID     string    `json:"event_id"`
	At          time.Time `json:"at"`
}

// encodedTwiceShownFor is how long status reports such an event. The reader applies the limit, so that the state of an
// idle process doesn't change.
const encodedTwiceShownFor = time.Hour

// findings returns a notice, which changes no exit code: the relay does what the config says.
func (e EncodedTwice) findings(now time.Time) []Finding {
	if e.At.IsZero() || now.Sub(e.At) > encodedTwiceShownFor {
		return nil
	}
	return []Finding{{
		Level: OK, Destination: e.Destination, NextStep: "In your application, " + outbox.EncodedTwiceHint,
		Sentence: fmt.Sprintf("The payload of event %.100q is encoded twice, so the filter or transform of %s saw a string "+
			"without fields %s ago", e.EventID, e.Destination, human.Age(max(0, now.Sub(e.At)))),
	}}
}
