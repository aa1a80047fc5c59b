package dispatcher

import (
	"testing"
	"time"
)

// At a rate limit the workers send for only a small part of the time, so even a faded stall can outweigh that.
func TestBottleneckIsTheDatabaseOnlyWhileWorkersStall(t *testing.T) {
	t.Parallel()
	stalling, limited := effort{rounds: 100, sending: 0.2, stalled: 60}, effort{rounds: 100, sending: 0.2}
	var m effortMeter
	for i, second := range []struct {
		effort effort
		want   bottleneck
	}{
		{stalling, atDatabase},
		{limited, atDatabase},
		{stalling, atDatabase},
		{limited, atDatabase},
		{limited, atReceiver},
	} {
		m.sinceLast = second.effort
		if got := m.advance(time.Second, 0); got != second.want {
			t.Errorf("after %d s the bottleneck is %d, want %d", i+1, got, second.want)
		}
	}
}
