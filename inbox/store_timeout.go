package inbox

import (
	"context"
	"time"
)

// The time to store a request grows with its size. With a fixed time, a large request would fail at every retry.
const (
	minStoreTimeout = 4 * time.Second  // Most partners give up after 5 to 10 seconds.
	maxStoreTimeout = 25 * time.Second // The listener allows a request a minute, of which the body can take 30 s.

	// An idle Postgres stores about 5 MB of JSON a second, or 1.5 MB of deeply nested arrays. A busy one is far slower.
	storedBytesPerSecond = 100_000
	bytesPerRow          = 200 // for the other columns and the indexes
)

// storeContext limits the time to store the events. It keeps a deadline of the request, but doesn't end when the
// partner disconnects: the events are verified, and some partners never send them again.
func (a arrival) storeContext(request context.Context) (context.Context, context.CancelFunc) {
	size := 0
	for _, e := range a.events {
		size += bytesPerRow + len(a.header) + max(len(e.payload), len(e.body))
	}
	timeout := min(minStoreTimeout+time.Duration(size/storedBytesPerSecond)*time.Second, maxStoreTimeout)
	if deadline, ok := request.Deadline(); ok {
		timeout = min(timeout, time.Until(deadline))
	}
	return context.WithTimeout(context.WithoutCancel(request), timeout)
}
