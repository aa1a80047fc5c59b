package deadletter_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestClaimLeavesRowsThatAreHeld behind an event that a replay has put before them: those that a worker has would be
// sent twice, and those behind a DEAD one too early.
func TestClaimLeavesRowsThatAreHeld(t *testing.T) {
	t.Parallel()
	b := setup(t, "a")
	replayed, first, second := b.outcome("x", "a", outbox.Scheduled), b.outcome("x", "a", outbox.Scheduled), b.outcome(
		"x", "a", outbox.Scheduled,
	)
	replayed.Parking.NextAttempt, second.Parking.NextAttempt = time.Time{}, time.Time{}
	b.record(t, first, second)
	b.now = b.now.Add(2 * time.Minute)
	b.wants(t, "before the replay", b.claim(t, everything), "b", "c")
	replayed.Kind, replayed.ReplayID = outbox.KindReplay, "r"
	b.record(t, replayed)
	b.wants(t, "while a worker has the others", b.claim(t, everything), "a")

	replayed, dead, waits := b.outcome("y", "a", outbox.Scheduled), b.outcome("y", "a", outbox.Dead), b.outcome(
		"y", "a", outbox.Scheduled,
	)
	replayed.Parking.NextAttempt, waits.Parking.NextAttempt = time.Time{}, time.Time{}
	b.record(t, dead, waits)
	b.wants(t, "behind a dead one that blocks", b.claim(t, everything))
	replayed.Kind, replayed.ReplayID = outbox.KindReplay, "r"
	b.record(t, replayed)
	b.wants(t, "while the dead one still blocks", b.claim(t, everything), "d")
}
