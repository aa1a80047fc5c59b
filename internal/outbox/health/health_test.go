package health

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

func TestStateAndOwnerAfterAttempts(t *testing.T) {
	t.Parallel()
	type attempt struct {
		second int
		result flow.Result
		open   bool
	}
	const delivered, rejected, rateLimited = flow.Accepted, flow.Rejected, flow.NotNow
	const failed, unreachable, cutOff = flow.Refused, flow.Unreachable, flow.Unknown
	const day = 24 * 60 * 60
	for name, c := range map[string]struct {
		attempts     []attempt
		down, blamed bool
		owner        Owner
	}{
		"one time-out":        {[]attempt{{0, unreachable, false}}, false, true, Event},
		"unreachable for 30s": {[]attempt{{0, unreachable, false}, {30, unreachable, false}}, true, true, Receiver},
		"for 26 hours":        {[]attempt{{0, unreachable, false}, {day + 7200, unreachable, true}}, true, true, Event},
		"500 for an hour":     {[]attempt{{0, failed, false}, {3600, failed, false}}, false, true, Event},
		"500 for all events":  {[]attempt{{0, failed, false}, {10, failed, true}}, true, true, Event},
		"a success between": {
			[]attempt{{0, unreachable, true}, {20, delivered, false}, {40, unreachable, false}}, false, true, Event,
		},
		"success, circuit open": {[]attempt{{0, failed, true}, {1, delivered, true}}, true, false, Event},
		"a rate limit":          {[]attempt{{0, unreachable, true}, {40, rateLimited, false}}, false, true, Receiver},
		"cut off":               {[]attempt{{0, failed, false}, {1, cutOff, false}}, true, false, Surroundings},
		"cut off for a week":    {[]attempt{{0, cutOff, false}, {7 * day, cutOff, true}}, true, false, Surroundings},
		"cut off, then 410":     {[]attempt{{0, cutOff, false}, {1, rejected, false}}, false, true, Event},
	} {
		var h Health
		var last Attempt
		for _, a := range c.attempts {
			last = Attempt{Result: a.result, CircuitOpen: a.open}
			if a.result == cutOff {
				last.CutOffBy = outbox.Proxy
			}
			h.Note(time.Unix(int64(a.second), 0), last)
		}
		down, blamed, owner := h.IsDown(), !h.UnsuccessfulSince.IsZero(), h.OwnerOf(last)
		if down != c.down || blamed != c.blamed || owner != c.owner {
			t.Errorf("%s: down %t, blamed %t, owner %d; want %t, %t, %d", name, down, blamed, owner, c.down, c.blamed, c.owner)
		}
	}
}

// Automatic disabling measures the time from UnsuccessfulSince to FailedAt.
func TestExtraAttemptsNeitherBeginNorExtendAFailure(t *testing.T) {
	t.Parallel()
	var h Health
	for second, isExtra := range []bool{true, false, true} {
		h.Note(time.Unix(int64(second), 0), Attempt{Result: flow.Refused, IsExtra: isExtra})
	}
	if h.UnsuccessfulSince.Unix() != 1 || h.FailedAt.Unix() != 1 {
		t.Errorf("the failure lasts from %d to %d, want only second 1", h.UnsuccessfulSince.Unix(), h.FailedAt.Unix())
	}
}
