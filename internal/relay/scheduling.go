package relay

import (
	"runtime"
	"runtime/metrics"
	"time"
)

// ownRate returns about how many requests a second the process can send. Each takes a processor 100 µs, with its
// event's other work; see docs/performance.md.
func ownRate() float64 { return 10_000 * float64(runtime.GOMAXPROCS(0)) }

// schedulingMeter measures how long goroutines wait for a processor. That wait is a part of every response time, but
// not the receiver's. The zero value is ready, and one goroutine uses it.
type schedulingMeter struct {
	waits, seconds             float64 // totals at the last reading
	recentWaits, recentSeconds float64 // Each reading takes a quarter off the earlier ones.
}

// delay returns the mean wait during the last few readings.
func (m *schedulingMeter) delay() time.Duration {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	histogram := sample[0].Value.Float64Histogram()
	var waits, seconds float64
	for i, count := range histogram.Counts {
		waits += float64(count)
		seconds += float64(count) * max(0, histogram.Buckets[i])
	}
	m.recentWaits = 0.75*m.recentWaits + waits - m.waits
	m.recentSeconds = 0.75*m.recentSeconds + seconds - m.seconds
	m.waits, m.seconds = waits, seconds
	return time.Duration(m.recentSeconds / max(1, m.recentWaits) * float64(time.Second))
}
