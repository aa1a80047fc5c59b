package inbox

import (
	"fmt"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/inbox/internal/schedule"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// afterCalmMinute drains a backlog at a service whose earlier events have taken another time.
func afterCalmMinute(t *testing.T, s *service, earlier time.Duration, calm, backlog series) *world {
	later := s.answer
	s.answer = func(w *world, e Event) (time.Duration, string) {
		if w.now < minute {
			return earlier, works
		}
		return later(w, e)
	}
	w := newWorld(t, seed.Random(t, 0), 1, shops(s))
	w.rowTakes = second / schedule.Chunk / 50
	calm.label, calm.tenants, backlog.label, backlog.at = "calm", backlog.tenants, "backlog", minute
	w.add(calm)
	w.add(backlog)
	w.drain(minute + second)
	return w
}

func TestG12UnevenQuickAnswersLeaveNoLowLimitBehind(t *testing.T) {
	t.Parallel()
	const events = 3000
	for _, takes := range []time.Duration{700 * ms, 1500 * ms, 2 * second} {
		for _, tenants := range []int{0, 2} {
			for name, calm := range map[string]series{
				"idle": {events: 20, every: second},
				"busy": {at: minute - 3*second, events: 20, every: 150 * ms},
			} {
				t.Run(fmt.Sprintf("%s, then %s at %d tenants", name, takes, tenants), func(t *testing.T) {
					w := afterCalmMinute(t, taking(takes, 0), 200*ms, calm, series{events: events, tenants: tenants})
					atMost(t, "time for the backlog", w.figuresOf("backlog").longestWait, events*takes/defaultWorkers*10/9)
				})
			}
		}
	}
}

func TestG12UnevenSmallHandlerIsNotFloodedAfterOtherAnswers(t *testing.T) {
	t.Parallel()
	const events = 100
	for _, earlier := range []time.Duration{20 * ms, 8 * second} {
		for _, takes := range []time.Duration{300 * ms, second, 1500 * ms, 3 * second} {
			t.Run(fmt.Sprint(earlier, ", then ", takes), func(t *testing.T) {
				calm := series{events: 5, every: 10 * second}
				w := afterCalmMinute(t, taking(takes, 1), earlier, calm, series{events: events, tenants: 50})
				atMost(t, "events that ran twice", w.figuresOf("backlog").repeated, events/10)
			})
		}
	}
}
