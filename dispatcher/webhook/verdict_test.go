package webhook

import (
	"net/http"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestJudge goes through the table of answers row by row.
func TestJudge(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	date := func(d time.Duration) string { return now.Add(d).Format(http.TimeFormat) }
	cases := []struct {
		status     int
		retryAfter string
		want       outbox.Verdict
	}{
		{200, "", outbox.Verdict{Delivered: true}},
		{204, "", outbox.Verdict{Delivered: true}},
		{299, "", outbox.Verdict{Delivered: true}},
		{199, "", outbox.Verdict{}},
		{300, "", outbox.Verdict{}},
		{302, "", outbox.Verdict{}},
		{400, "", outbox.Verdict{}},
		{404, "", outbox.Verdict{}},
		{410, "", outbox.Verdict{Permanent: true}},
		{500, "", outbox.Verdict{}},
		{500, "7", outbox.Verdict{}}, // only 429 and 503 ask for it
		{0, "", outbox.Verdict{}},    // no answer

		{429, "", outbox.Verdict{RetryAfter: defaultRetryAfter}},
		{429, "7", outbox.Verdict{RetryAfter: 7 * time.Second}},
		{503, " 7 ", outbox.Verdict{RetryAfter: 7 * time.Second}},
		{429, "0", outbox.Verdict{RetryAfter: minRetryAfter}},
		{503, "0", outbox.Verdict{RetryAfter: minRetryAfter}},
		{429, "soon", outbox.Verdict{RetryAfter: defaultRetryAfter}},
		{503, "", outbox.Verdict{}},
		{503, "-7", outbox.Verdict{}},
		{503, "soon", outbox.Verdict{}},
		{503, "7.5", outbox.Verdict{RetryAfter: 8 * time.Second}},
		{429, "99999", outbox.Verdict{RetryAfter: time.Hour}},
		{429, "99999999999999999999999", outbox.Verdict{RetryAfter: time.Hour}},
		{503, date(90 * time.Second), outbox.Verdict{RetryAfter: 90 * time.Second}},
		{503, date(-time.Minute), outbox.Verdict{RetryAfter: minRetryAfter}},
		{503, date(48 * time.Hour), outbox.Verdict{RetryAfter: time.Hour}},
	}
	for _, c := range cases {
		header := http.Header{}
		if c.retryAfter != "" {
			header.Set("Retry-After", c.retryAfter)
		}
		if got := (&StatusRules{MaxRetryAfter: time.Hour}).Judge(c.status, header, now); got != c.want {
			t.Errorf("%d with Retry-After %q: %+v, want %+v", c.status, c.retryAfter, got, c.want)
		}
	}
}

// TestJudgeComparesRetryAfterWithDate: the receiver's clock is five minutes behind.
func TestJudgeComparesRetryAfterWithDate(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	theirs := now.Add(-5 * time.Minute)
	header := http.Header{
		"Date": {theirs.Format(http.TimeFormat)}, "Retry-After": {theirs.Add(7 * time.Second).Format(http.TimeFormat)},
	}
	got := (&StatusRules{MaxRetryAfter: time.Hour}).Judge(503, header, now)
	want := outbox.Verdict{RetryAfter: 7 * time.Second}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestJudgeAppliesTheRulesToAGatewaysStatus(t *testing.T) {
	t.Parallel()
	rules := StatusRules{Success: []Statuses{{524, 524}}, Permanent: []Statuses{{500, 599}}}
	for status, want := range map[int]outbox.Verdict{524: {Delivered: true}, 530: {Permanent: true}} {
		if got := rules.Judge(status, http.Header{}, time.Time{}); got != want {
			t.Errorf("%d: %+v, want %+v", status, got, want)
		}
	}
}

// TestJudgePermanentClassSparesRateLimit: 4xx gives up what the receiver refuses, but not what it
// has no time for, unless 429 is named.
func TestJudgePermanentClassSparesRateLimit(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		permanent string
		status    int
		want      bool
	}{{"4xx", 404, true}, {"4xx", 429, false}, {"429", 429, true}} {
		s, err := ParseStatuses(c.permanent)
		if err != nil {
			t.Fatal(err)
		}
		answers := StatusRules{Permanent: []Statuses{s}, MaxRetryAfter: time.Hour}
		if got := answers.Judge(c.status, http.Header{}, time.Time{}).Permanent; got != c.want {
			t.Errorf("%d with permanent: [ %s ]: %t, want %t", c.status, c.permanent, got, c.want)
		}
	}
}
