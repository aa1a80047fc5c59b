package outbox_test

import (
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

func TestLSNIsReadAndWrittenAsPostgresText(t *testing.T) {
	t.Parallel()
	const text, want = "16/B374D848", outbox.LSN(0x16b374d848)
	for _, source := range []any{text, []byte(text), uint64(want)} {
		var got outbox.LSN
		if err := got.Scan(source); err != nil || got != want {
			t.Errorf("Scan of a %T gives %s, %v", source, got, err)
		}
	}
	if got, err := want.Value(); err != nil || got != text {
		t.Errorf("Value returned %v, %v", got, err)
	}
	for _, source := range []any{nil, "", "16", "16/x"} {
		if new(outbox.LSN).Scan(source) == nil {
			t.Errorf("Scan accepts %#v", source)
		}
	}
}

func TestPositionFormatAndOrder(t *testing.T) {
	t.Parallel()
	p := outbox.Position{Commit: 0x16b374d848, Index: 12}
	if p.String() != "16/B374D848/12" {
		t.Errorf("String returned %s", p)
	}
	ordered := []outbox.Position{{}, {Commit: 1}, {Commit: 1, Index: 1}, {Commit: 2}}
	for i, a := range ordered {
		for j, b := range ordered {
			want := 0
			if i < j {
				want = -1
			} else if i > j {
				want = 1
			}
			if got := a.Compare(b); got != want {
				t.Errorf("%s against %s is %d, want %d", a, b, got, want)
			}
		}
	}
}

func lane(e *outbox.Event) string {
	key, _ := e.Lane()
	return key
}

func TestEventLaneSizeAndSettlement(t *testing.T) {
	t.Parallel()
	e := &outbox.Event{
		AggregateType: "order", AggregateID: "7", Payload: make([]byte, 100),
		Settled: []outbox.Settled{{Destination: "a"}, {Destination: "a", Parked: true}, {Destination: "b"}},
	}
	if _, ok := e.Lane(); ok {
		t.Error("an event without an aggregate has a lane")
	}
	e.HasAggregate = true
	if key, ok := e.Lane(); !ok || key != "order/7" {
		t.Errorf("Lane returned %s", key)
	}
	long := &outbox.Event{AggregateID: strings.Repeat("x", 5000), HasAggregate: true, Outbox: "o"}
	other := &outbox.Event{AggregateID: strings.Repeat("x", 5001), HasAggregate: true, Outbox: "o"}
	if a, b := lane(long), lane(other); a == b || a != lane(long) || len(a) > 100 {
		t.Errorf("lanes of long names are %.100s and %.100s", a, b)
	}
	if s, ok := e.SettledAt("a"); !ok || !s.Parked {
		t.Errorf("SettledAt(a) returned %+v", s)
	}
	if s, ok := e.SettledAt("b"); !ok || s.Parked {
		t.Errorf("SettledAt(b) returned %+v", s)
	}
	if _, ok := e.SettledAt("c"); ok {
		t.Error("the event is settled at c")
	}
	if e.Size() < 100 || e.SystemOr(3) != 3 {
		t.Errorf("size %d, system %d", e.Size(), e.SystemOr(3))
	}
	e.System = 2
	if e.SystemOr(3) != 2 {
		t.Error("SystemOr ignores the event's own system")
	}
	for kind, want := range map[outbox.PayloadKind]string{
		outbox.JSON:   "application/json",
		outbox.Binary: "application/octet-stream",
		outbox.Text:   "text/plain; charset=utf-8",
	} {
		if kind.ContentType() != want {
			t.Errorf("%d is sent as %s", kind, kind.ContentType())
		}
	}
	for fate, want := range map[outbox.Result]string{
		outbox.Unmatched:  "unmatched",
		outbox.Delivered:  "delivered",
		outbox.Scheduled:  "scheduled",
		outbox.Dead:       "dead",
		outbox.Repeated:   "repeated",
		outbox.Superseded: "superseded",
	} {
		if fate.String() != want {
			t.Errorf("%d is %s, want %s", fate, fate, want)
		}
	}
}
