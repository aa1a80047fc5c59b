package dispatcher

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestBehind: a destination has its events parked for the others' sake only if it is much slower than
// they are: not when all wait for the same, and not when much comes at once after an hour of nothing.
func TestBehind(t *testing.T) {
	t.Parallel()
	var clock atomic.Int64
	clock.Store(int64(time.Hour))
	outcomes := make(chan outbox.Outcome, 100)
	d, err := New(Options{
		Destinations: []Destination{{Name: "one", Concurrency: 50}, {Name: "other", Concurrency: 50}}, Outcomes: outcomes,
		WindowEvents: 10_000, WindowBytes: 1 << 30, Now: func() time.Time { return time.Unix(0, clock.Load()) },
		Log: zerolog.Nop(),
	})
	if err != nil {
		t.Fatal(err)
	}
	d.ctx = t.Context() // as Run does
	one, other := d.registry.of("one"), d.registry.of("other")
	for _, c := range []struct {
		name         string
		waited, took time.Duration // of the one in its queue, and of the other for an attempt
		quiet        time.Duration // since the one last began any
		rate         float64       // that the other may take
		behind       bool
	}{
		{name: "both wait for a processor", waited: 5 * time.Second, took: 50 * time.Millisecond},
		{name: "the other is ten times faster", waited: 5 * time.Second, took: 5 * time.Millisecond, behind: true},
		{name: "it could be, but may not", waited: 5 * time.Second, took: 5 * time.Millisecond, rate: 100},
		{name: "it waits for no time worth speaking of", waited: time.Second, took: time.Microsecond},
		{
			name: "nothing of it begins any more", waited: time.Millisecond, quiet: time.Minute, took: 50 * time.Millisecond,
			behind: true,
		},
	} {
		if _, err := d.put(&Destination{Name: "other", Concurrency: 50, RateLimit: c.rate}); err != nil {
			t.Fatal(err)
		}
		one.times.waited.Store(int64(c.waited))
		one.times.began.Store(clock.Load() - int64(c.quiet))
		other.times.attempt.Store(int64(c.took))
		if got := one.behind(5000, maxThroughput(d.registry.list(), one, true)); got != c.behind {
			t.Errorf("%s: behind is %t", c.name, got)
		}
	}

	clock.Add(int64(time.Hour))
	one.lanes.push(one.deliver(&outbox.Event{ID: "first", Defect: "is not sent"}, one.current.Load()))
	if one.slow() {
		t.Error("what comes after an hour of nothing waits for an hour")
	}
	d.workers.Close()
}
