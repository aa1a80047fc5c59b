package eventbridge

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/brokers"
)

func TestDeletedBusIsNoticedAfterASecond(t *testing.T) {
	b := brokers.UseAmazon(t, "arn:aws:events:eu-west-1:123456789012:event-bus/orders", maxBytes)
	p, err := Open(b.URL(), brokers.Transport())
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		millisecond    int64
		missing, fails bool
	}{{0, false, false}, {999, true, false}, {1000, true, true}, {1001, true, true}, {1002, false, false}} {
		b.Missing.Store(step.missing)
		if err := p.(*Publisher).requireBus(t.Context(), time.UnixMilli(step.millisecond)); (err != nil) != step.fails {
			t.Errorf("%+v: got %v", step, err)
		}
	}
}
