package httpclient

import (
	"math"
	"net/http"
	"net/mail"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// delaySeconds matches seconds, which rate limiters often give with a fraction. A proxy may join several headers.
var delaySeconds = regexp.MustCompile(`^(\d+\.?\d*|\.\d+)\s*(?:,|$)`)

// RetryAfter returns the seconds of a Retry-After header, rounded up, or the time until its date. A date is compared
// with the response's own Date, since the receiver's clock may differ from this one.
// https://www.rfc-editor.org/rfc/rfc9110#field.retry-after
func RetryAfter(header http.Header, now time.Time) (wait time.Duration, valid bool) {
	value := strings.TrimSpace(header.Get("Retry-After"))
	if number := delaySeconds.FindStringSubmatch(value); number != nil {
		const maxSeconds = 1 << 31                      // A Duration can hold this.
		seconds, _ := strconv.ParseFloat(number[1], 64) // A number out of range becomes infinity.
		return time.Duration(min(math.Ceil(seconds), maxSeconds)) * time.Second, true
	}
	date, valid := parseDate(value)
	if answered, ok := parseDate(header.Get("Date")); ok {
		now = answered
	}
	return date.Sub(now), valid
}

// parseDate reads the dates of HTTP, and those that date libraries write instead.
func parseDate(text string) (time.Time, bool) {
	date, err := http.ParseTime(text)
	if err != nil {
		date, err = mail.ParseDate(text)
	}
	if err != nil {
		date, err = time.Parse(time.RFC3339, text)
	}
	return date, err == nil
}
