package e2e

import (
	"strings"
	"testing"
)

func TestReplayOfOneEvent(t *testing.T) {
	t.Parallel()
	b := setupRepairs(t, "")
	b.start(t)
	b.commitNumber(t, "x", 1)
	b.commitNumber(t, "x", 2)
	b.awaitConfirmed(t)
	b.wantExit(t, "replay --event 3", 2, "no delivery")
	b.wantExit(t, "replay --event 2 --since 1h", 2, "either")
	b.wantExit(t, "replay --event 2 --destination other --dry-run", 2, "other")
	b.wantExit(t, "replay --event 2 --dry-run", 0, "would be sent again to main")
	b.mustRun(t, "replay", "--event", "1")
	b.awaitLetters(t, "DELIVERED")
	b.wantAccepted(t, "1", "2", "1")
}

func TestCommandsThatChangeNothingSaySo(t *testing.T) {
	t.Parallel()
	b := setup(t, tableAndMessages)
	b.mustRun(t, "init")
	b.wantExit(t, "dlq discard nosuch", 0, "no table has event nosuch", "0 discarded")
	b.wantExit(t, "replay --destination maim --since 1h --detach", 0)
	b.wantExit(t, "replay list", 0, "FAILED", "did you mean main")
	b.wantExit(t, "replay --destination x* --since 1h", 0, "FAILED")

	b.mustRun(t, "destination", "pause", "main")
	b.start(t)
	b.insertMany(t, 1, 3)
	b.awaitLetters(t, "SCHEDULED SCHEDULED SCHEDULED")
	if out := b.wantExit(t, "dlq retry --destination main", 0, "3 parked events"); strings.Contains(out, "0 still") {
		t.Errorf("the retry denies that events are parked:\n%s", out)
	}
}
