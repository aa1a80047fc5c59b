package account

import (
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Attempt is one request to an endpoint.
type Attempt struct {
	At         time.Time `json:"at"`
	Status     int       `json:"status,omitempty"`   // It is 0 without a response.
	Response   string    `json:"response,omitempty"` // Only the first bytes are kept.
	Location   string    `json:"location,omitempty"` // It is the target of a redirect.
	Error      string    `json:"error,omitempty"`
	DurationMS float64   `json:"duration_ms,omitempty"`
	InFlight   bool      `json:"in_flight,omitempty"` // It has no result yet.
}

func showAttempt(a outbox.Attempt) Attempt {
	return Attempt{
		At: a.At, Status: a.Status, Response: a.Answer, Location: a.Location, Error: publicError(a.Error),
		DurationMS: 1000 * a.Duration.Seconds(),
	}
}

// attemptInFlight stands for an attempt that is stored only when it is over.
func attemptInFlight(parked time.Time) Attempt {
	return Attempt{At: parked, Error: "sent, no response yet", InFlight: true}
}

// noAddress is the same for unknown and private hosts, so that a customer can't find out which internal names exist.
const noAddress = "the host has no public address"

// causes maps parts of errors to the texts that customers see. The first match counts.
var causes = []struct{ part, public string }{
	{"proxyconnect", "the request could not be sent; this is not the fault of your endpoint"},
	{"the token server answered", "the token server refused the request"},
	{"lookup ", noAddress},
	{"not a public address", noAddress},
	{"denied_networks", noAddress},
	{"time-out", "the request timed out"},
	{"timeout", "the request timed out"},
	{"connection refused", "the connection was refused"},
	{"certificate has expired", "the TLS certificate has expired"},
	{"x509:", "the TLS certificate is not valid"},
	{"tls:", "the TLS handshake failed"},
	{"is longer than", "the response was too long"}, // Only stored attempts have this error.
	{"connection reset", "the connection was closed early"},
	{"EOF", "the connection was closed early"},
}

// publicError returns the cause of a failed request. The error itself names addresses of the relay, its name server
// and its proxy.
func publicError(text string) string {
	if text == "" {
		return ""
	}
	if cause, isOfToken := strings.CutPrefix(text, webhook.NoTokenPrefix); isOfToken {
		return "we got no OAuth token: " + publicError(cause)
	}
	for _, cause := range causes {
		if strings.Contains(text, cause.part) {
			return cause.public
		}
	}
	return "the request failed"
}
