package inbox

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

func TestJitterOfAQuickHandlerLowersNoLimit(t *testing.T) {
	t.Parallel()
	var c capacity
	c.configure(route{isHTTP: true, timeout: defaultTimeout}, defaultWorkers)
	now := worldBegins
	for round := range 20 {
		var places []*place
		for c.flow.FreePlaces() > 0 {
			places = append(places, c.enter(now, &claim{}, flow.Unfit))
		}
		took := time.Duration(1+round%4*len(places)) * ms
		now = now.Add(took)
		for _, p := range places {
			p.noteCall(took, nil)
			p.leave(now)
		}
		if round > 4 && c.flow.FreePlaces() != defaultWorkers {
			t.Fatalf("after answers of %s, the limit is %d", took, c.flow.FreePlaces())
		}
	}
}
