package webhook

import (
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// omitResponses removes the receiver's texts from the attempts of a batch with several events.
func omitResponses(attempts []outbox.Attempt, events int) {
	for i := range attempts {
		a := &attempts[i]
		if a.Answer != "" || a.Location != "" {
			a.Answer, a.Location = outbox.OmittedResponse(events), ""
		}
		if cause, quoted := cutResponse(a.Error); quoted {
			a.Error = cause + " " + outbox.OmittedResponse(events)
		}
	}
}

// cutResponse returns the text of an error without the malformed response that net/http quotes in it.
func cutResponse(text string) (cause string, quoted bool) {
	before, _, quoted := strings.Cut(text, "malformed ")
	if !quoted {
		return text, false
	}
	return before + "malformed response", true
}
