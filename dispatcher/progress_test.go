package dispatcher_test

import (
	"strconv"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// With the race detector, this test also shows that Status reads nothing that a worker writes during its round.
func TestStatusDuringDeliveries(t *testing.T) {
	t.Parallel()
	const events = 900
	d := open(t, t.Context(), to("main", &receiver{}))
	for n := range events {
		d.events <- outbox.Item{Event: event(strconv.Itoa(n), "", "")}
		for len(d.outcomes) <= n {
			d.Status()
		}
	}
	d.close(t)
	if oldest := d.Status()[0].Oldest; !oldest.IsZero() {
		t.Errorf("after all deliveries, one has waited since %s", oldest)
	}
}
