package schedule

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

func TestJitterOfAQuickHandlerLowersNoLimit(t *testing.T) {
	t.Parallel()
	const defaultWorkers = 16
	var c capacity
	c.configure(Route{IsHTTP: true, Timeout: 10 * time.Second}, defaultWorkers)
	now := time.Unix(1_700_000_000, 0)
	for round := range 20 {
		var places []*Place
		for c.flow.FreePlaces() > 0 {
			places = append(places, c.enter(now, Claimed{}, flow.Unfit))
		}
		took := time.Duration(1+round%4*len(places)) * time.Millisecond
		now = now.Add(took)
		for _, p := range places {
			p.NoteVerdict(took)
			p.leave(now)
		}
		if round > 4 && c.flow.FreePlaces() != defaultWorkers {
			t.Fatalf("after answers of %s, the limit is %d", took, c.flow.FreePlaces())
		}
	}
}
