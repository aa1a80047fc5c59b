package webhook

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// StatusRules define what a destination's status codes mean.
type StatusRules struct {
	Success       []Statuses    // count as delivered; the default is 2xx
	Permanent     []Statuses    // not retried; the default is 410
	MaxRetryAfter time.Duration // upper limit of a Retry-After; longer waits are shortened
}

// Statuses is a range of status codes.
type Statuses struct{ from, to int }

// ParseStatuses parses a code, as in 409, or a class of codes, as in 2xx.
func ParseStatuses(text string) (Statuses, error) {
	if class, ok := strings.CutSuffix(strings.ToLower(text), "xx"); ok && len(class) == 1 && class >= "1" && class <= "5" {
		first := int(class[0]-'0') * 100
		return Statuses{first, first + 99}, nil
	}
	code, err := strconv.Atoi(text)
	if err != nil || code < 100 || code > 599 {
		return Statuses{}, fmt.Errorf("is %q; write a status code such as 200, or a class such as 2xx", text)
	}
	return Statuses{code, code}, nil
}

func within(status int, all []Statuses, fallback Statuses) bool {
	if all == nil {
		return status >= fallback.from && status <= fallback.to
	}
	return slices.ContainsFunc(all, func(s Statuses) bool { return status >= s.from && status <= s.to })
}

const (
	// defaultRetryAfter is for a 429 without Retry-After.
	defaultRetryAfter = time.Second
	// minRetryAfter applies to a date that has already passed, since dates have no fractions of a second.
	minRetryAfter = 100 * time.Millisecond
)

// Judge returns what a response means for the delivery. The zero Verdict is a failed attempt.
func (a *StatusRules) Judge(status int, header http.Header, now time.Time) outbox.Verdict {
	switch {
	case within(status, a.Success, Statuses{200, 299}):
		return outbox.Verdict{Delivered: true}
	case a.isPermanent(status):
		return outbox.Verdict{Permanent: true}
	case status == http.StatusTooManyRequests, status == http.StatusServiceUnavailable:
		wait, valid := httpclient.RetryAfter(header, now)
		switch {
		case valid:
			return outbox.Verdict{RetryAfter: min(max(wait, minRetryAfter), a.MaxRetryAfter)}
		case status == http.StatusTooManyRequests:
			return outbox.Verdict{RetryAfter: min(defaultRetryAfter, a.MaxRetryAfter)}
		}
	}
	return outbox.Verdict{}
}

// isPermanent reports whether no attempt follows a status. A class such as 4xx doesn't include 429, which says nothing
// about the event.
func (a *StatusRules) isPermanent(status int) bool {
	if status == http.StatusTooManyRequests {
		return slices.Contains(a.Permanent, Statuses{status, status})
	}
	return within(status, a.Permanent, Statuses{http.StatusGone, http.StatusGone})
}
