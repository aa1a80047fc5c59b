package share

import (
	"testing"
	"time"
)

// At a rate limit the workers send for only a small part of the time, so even a faded stall can outweigh that.
func TestBottleneckIsTheDatabaseOnlyWhileWorkersStall(t *testing.T) {
	t.Parallel()
	stalling, limited := work{rounds: 100, sending: 0.2, stalled: 60}, work{rounds: 100, sending: 0.2}
	var m Effort
	for i, second := range []struct {
		effort work
		want   Bottleneck
	}{
		{stalling, atDatabase},
		{limited, atDatabase},
		{stalling, atDatabase},
		{limited, atDatabase},
		{limited, atReceiver},
	} {
		m.sinceLast = second.effort
		if got := m.Advance(time.Second, 0); got != second.want {
			t.Errorf("after %d s the bottleneck is %d, want %d", i+1, got, second.want)
		}
	}
}

func TestBottleneckIsWhereRoundsSpendTheirTime(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		meter           Effort
		schedulingDelay time.Duration
		want            Bottleneck
	}{
		"250 ms on a busy machine":   {Effort{sinceLast: work{rounds: 512, sending: 128}}, 10 * ms, atReceiver},
		"20 ms on an idle machine":   {Effort{sinceLast: work{rounds: 6400, sending: 128}}, 0, atReceiver},
		"20 ms, mostly unscheduled":  {Effort{sinceLast: work{rounds: 6400, sending: 128}}, 5 * ms, atProcessors},
		"one lane, instant receiver": {Effort{sinceLast: work{rounds: 6000, sending: 2}}, 0, atProcessors},
		"instant, with a rate limit": {Effort{sinceLast: work{rounds: 200, sending: 0.05}}, 0, atReceiver},
		"slow settler":               {Effort{sinceLast: work{rounds: 2000, sending: 20, stalled: 99}}, 0, atDatabase},
		"stopped settler":            {Effort{stalledNow: 4}, 0, atDatabase},
		"hanging receiver":           {Effort{}, 10 * ms, atReceiver},
	} {
		if got := c.meter.Advance(averagedOver, c.schedulingDelay); got != c.want {
			t.Errorf("%s: the bottleneck is %d, want %d", name, got, c.want)
		}
	}
}
