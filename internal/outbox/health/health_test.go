package health

import (
	"testing"
	"time"
)

func TestStateAndOwnerAfterAttempts(t *testing.T) {
	t.Parallel()
	type attempt struct {
		second int
		ending Ending
		open   bool
	}
	const day = 24 * 60 * 60
	for name, c := range map[string]struct {
		attempts     []attempt
		down, blamed bool
		owner        Owner
	}{
		"one time-out":        {[]attempt{{0, Unreachable, false}}, false, true, Event},
		"unreachable for 30s": {[]attempt{{0, Unreachable, false}, {30, Unreachable, false}}, true, true, Receiver},
		"for 26 hours":        {[]attempt{{0, Unreachable, false}, {day + 7200, Unreachable, true}}, true, true, Event},
		"500 for an hour":     {[]attempt{{0, Failed, false}, {3600, Failed, false}}, false, true, Event},
		"500 for all events":  {[]attempt{{0, Failed, false}, {10, Failed, true}}, true, true, Event},
		"a success between": {
			[]attempt{{0, Unreachable, true}, {20, Delivered, false}, {40, Unreachable, false}}, false, true, Event,
		},
		"success, circuit open": {[]attempt{{0, Failed, true}, {1, Delivered, true}}, true, false, Event},
		"a rate limit":          {[]attempt{{0, Unreachable, true}, {40, RateLimited, false}}, false, true, Receiver},
		"cut off":               {[]attempt{{0, Failed, false}, {1, CutOff, false}}, true, false, Surroundings},
		"cut off for a week":    {[]attempt{{0, CutOff, false}, {7 * day, CutOff, true}}, true, false, Surroundings},
		"cut off, then 410":     {[]attempt{{0, CutOff, false}, {1, Rejected, false}}, false, true, Event},
	} {
		var h Health
		var last Ending
		for _, a := range c.attempts {
			last = a.ending
			h.Note(time.Unix(int64(a.second), 0), Attempt{Ending: a.ending, CircuitOpen: a.open})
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
		h.Note(time.Unix(int64(second), 0), Attempt{Ending: Failed, IsExtra: isExtra})
	}
	if h.UnsuccessfulSince.Unix() != 1 || h.FailedAt.Unix() != 1 {
		t.Errorf("the failure lasts from %d to %d, want only second 1", h.UnsuccessfulSince.Unix(), h.FailedAt.Unix())
	}
}
