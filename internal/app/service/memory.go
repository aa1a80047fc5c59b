package service

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
)

// boundMemory sets the memory limit after each garbage collection, unless GOMEMLIMIT is set. A timer would be too late:
// a burst of connections can outgrow the limit in milliseconds, and the collector then runs all the time.
var boundMemory = sync.OnceFunc(func() {
	if os.Getenv("GOMEMLIMIT") == "" {
		adjustMemoryLimit(struct{}{})
	}
})

// adjustMemoryLimit sets the limit to 111 MiB, or higher if the live heap needs room to grow, and schedules its next
// call. docs/performance.md has the memory that results.
func adjustMemoryLimit(struct{}) {
	const standard = 111 << 20
	runtime.AddCleanup(new(*byte), adjustMemoryLimit, struct{}{}) // The next collection finds this object unused.
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/heap:bytes"},
		// The limit covers these classes too. Without them it would leave the heap no room, and the collector would
		// run all the time: `make bench BENCH_FLAGS='-only rows'` shows that.
		{Name: "/memory/classes/heap/stacks:bytes"},
		{Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/metadata/other:bytes"},
		{Name: "/memory/classes/metadata/mspan/inuse:bytes"},
		{Name: "/memory/classes/other:bytes"},
		{Name: "/memory/classes/profiling/buckets:bytes"},
	}
	metrics.Read(samples)
	// A collection doesn't read bodies and payloads, so they need little room beyond their size.
	live, scanned := samples[0].Value.Uint64(), samples[1].Value.Uint64()
	needed := live + min(live, max(scanned, 32<<20))/2
	for _, overhead := range samples[2:] {
		needed += overhead.Value.Uint64()
	}
	debug.SetMemoryLimit(max(standard, int64(needed)))
}
