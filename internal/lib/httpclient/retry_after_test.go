package httpclient_test

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/test/property"
)

func TestRetryAfterIsTheSameWaitInEachForm(t *testing.T) {
	now := time.Date(2026, 12, 19, 12, 0, 0, 0, time.UTC)
	property.Check(t, func(t *rapid.T) {
		seconds := rapid.IntRange(1, 1e7).Draw(t, "seconds")
		want := time.Duration(seconds) * time.Second
		theirs := now.Add(time.Duration(rapid.IntRange(-1e5, 1e5).Draw(t, "skew")) * time.Second)
		until := theirs.Add(want)
		local := until.In(time.FixedZone("", 900*rapid.IntRange(-48, 56).Draw(t, "zone")))
		for _, value := range []string{
			fmt.Sprint(seconds), fmt.Sprint(seconds-1, ".25"), fmt.Sprint(seconds, ", 1"), until.Format(http.TimeFormat),
			until.Format(time.ANSIC), local.Format(time.RFC1123Z), local.Format(time.RFC3339),
		} {
			header := http.Header{"Retry-After": {value}, "Date": {theirs.Format(http.TimeFormat)}}
			if got, valid := httpclient.RetryAfter(header, now); !valid || got != want {
				t.Fatalf("%v is a wait of %s, %t; want %s", header, got, valid, want)
			}
		}
	})
}
