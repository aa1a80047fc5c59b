package dispatcher

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cdc-relay/cdc-relay/dispatcher/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// TestStopReturnsClaimed: what was claimed from the dead letters and not worked on is due at once
// for the next process, the first of each lane with what follows it.
func TestStopReturnsClaimed(t *testing.T) {
	t.Parallel()
	started, release := make(chan struct{}), make(chan struct{})
	var reported []string
	l := newLanes(flow.Settings{Ceiling: 1}, newWorkerPool(1), func(*delivery) step {
		close(started)
		<-release
		return step{}
	}, func(o outbox.Outcome) {
		if o.Result == outbox.Scheduled && !o.Parking.NextAttempt.IsZero() && o.LetterID > 0 {
			reported = append(reported, o.Event.ID)
		}
	})
	l.push(testDelivery("busy", 1))
	<-started
	var claimed []*delivery
	for i, lane := range []string{"a", "a", "b"} {
		d := testDelivery(lane, i+2)
		d.kind, d.letter = outbox.KindClaimed, &deadletter.Letter{ID: int64(i + 1)}
		claimed = append(claimed, d)
	}
	l.pushClaimed(claimed)
	l.push(testDelivery("stream", 5))
	l.stop()
	close(release)
	l.workers.Close()
	l.returnClaimed()
	if diff := cmp.Diff([]string{"a-2", "b-4"}, reported); diff != "" {
		t.Error(diff)
	}
}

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
