package dispatcher

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

// TestClaimNoMoreThanIsTaken: what is claimed for a slow receiver is little enough to be sent before its lease ends.
func TestClaimNoMoreThanIsTaken(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		perSecond float64
		limit     int
		has       stock
		heads     int
	}{
		{0, 4, stock{}, 8},
		{10, 4, stock{}, 80},
		{10, 4, stock{letters: 20, lanes: 20}, 60},
		{10, 4, stock{letters: 40, lanes: 40}, 0},
		{10, 4, stock{letters: 80, lanes: 2}, 40},
		{0.01, 4, stock{}, 2},
		{0.01, 4, stock{letters: 1, lanes: 1}, 0},
		{10_000, 64, stock{letters: 100, lanes: 100}, headsAtOnce},
		{10_000, 64, stock{letters: 100, lanes: 100, bytes: loadedBytes}, 0},
		{10_000, 64, stock{letters: claimBelow, lanes: 100}, 0},
		{10_000, 1024, stock{letters: claimBelow, lanes: claimBelow}, headsAtOnce},
	} {
		if heads := headsWanted(c.has, flow.Status{Rate: c.perSecond, Limit: c.limit}, time.Minute); heads != c.heads {
			t.Errorf("%d heads, want %+v", heads, c)
		}
	}
}
