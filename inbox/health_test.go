package inbox

import (
	"slices"
	"testing"
	"time"
)

// TestFailingPartnerIsProbed by one event at a time.
func TestFailingPartnerIsProbed(t *testing.T) {
	t.Parallel()
	now := time.Unix(0, 0)
	h := newHealth(func() time.Time { return now })
	for range failingAfter - 1 {
		h.failed("hub")
	}
	if held, _ := h.split(); len(held) != 0 {
		t.Error("it is held too early")
	}
	h.failed("hub")
	if held, probes := h.split(); len(held) != 1 || len(probes) != 0 {
		t.Errorf("held %v, probes %v", held, probes)
	}
	now = now.Add(probeEvery)
	if _, probes := h.split(); len(probes) != 1 {
		t.Error("it isn't probed")
	}
	h.probing("hub")
	if _, probes := h.split(); len(probes) != 0 {
		t.Error("it is probed again at once")
	}
	h.succeeded("hub")
	if held, _ := h.split(); len(held) != 0 {
		t.Error("it is held though it is well")
	}
}

func TestProbesPreferNewEventsToFailedOnes(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	for _, e := range [][2]string{{"failed", ""}, {"older", ""}, {"newer", "order-1"}, {"behind newer", "order-1"}} {
		w.store(t, e[0], "order.paid", e[1], "{}")
	}
	w.Exec(t, `UPDATE webhook_inbox SET attempts = 1 WHERE partner_event_id = 'failed'`)
	w.o.Lease = time.Hour
	p, err := NewProcessor(w.o)
	if err != nil {
		t.Fatal(err)
	}
	for range failingAfter {
		p.health.failed("hub")
	}
	var probed []string
	for range 4 {
		w.advance(probeEvery)
		claims, err := p.claim(t.Context(), &shares{}, w.o.Workers)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range claims {
			probed = append(probed, c.EventID)
		}
	}
	if want := []string{"newer", "older", "failed"}; !slices.Equal(probed, want) {
		t.Errorf("the probes were %q, want %q", probed, want)
	}
}
