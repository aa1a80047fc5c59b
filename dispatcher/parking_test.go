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
		perSecond        float64
		limit, pending   int
		claims           bool
		heads, followers int
	}{
		{0, 4, 0, true, 8, 3},
		{10, 4, 0, true, 80, 3},
		{10, 4, 20, true, 60, 3},
		{10, 4, 40, false, headsAtOnce, followersAtOnce},
		{0.01, 4, 0, true, 2, 3},
		{0.01, 4, 1, false, headsAtOnce, followersAtOnce},
		{10_000, 64, 100, true, headsAtOnce, followersAtOnce},
		{10_000, 64, claimBelow, false, headsAtOnce, followersAtOnce},
		{10_000, 1024, claimBelow, true, headsAtOnce, followersAtOnce},
	} {
		r := deadletter.Request{Heads: headsAtOnce, Followers: followersAtOnce, Lease: time.Minute}
		claims := limitClaim(&r, c.pending, flow.Status{Rate: c.perSecond, Limit: c.limit})
		if claims != c.claims || r.Heads != c.heads || r.Followers != c.followers {
			t.Errorf("claims: %t, %d heads with %d followers, want %+v", claims, r.Heads, r.Followers, c)
		}
	}
}
