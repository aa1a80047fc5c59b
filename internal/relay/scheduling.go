package relay

import (
	"runtime/metrics"
	"time"
)

// schedulingMeter measures how long goroutines wait for a processor. That wait is a part of every response time, but
// not the receiver's. The zero value is ready, and one goroutine uses it.
type schedulingMeter struct {
	waits, seconds float64 // totals at the last reading
	mean           time.Duration
}

// minWaits is the number of the runtime's samples that give a usable mean.
const minWaits = 20

// delay returns the mean wait since the last reading.
func (m *schedulingMeter) delay() time.Duration {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	histogram := sample[0].Value.Float64Histogram()
	var waits, seconds float64
	for i, count := range histogram.Counts {
		waits += float64(count)
		seconds += float64(count) * max(0, histogram.Buckets[i])
	}
	if waits-m.waits >= minWaits {
		m.mean = time.Duration((seconds - m.seconds) / (waits - m.waits) * float64(time.Second))
		m.waits, m.seconds = waits, seconds
	}
	return m.mean
}
