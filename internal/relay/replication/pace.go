package replication

import "time"

// pace detects when events arrive so fast that the reader should rest before each read, so that one read returns
// many messages. Without the rest, every message wakes the reader. A server on the same machine or CPU then waits
// for the reader and the goroutines that it wakes, and at a few thousand events per second it falls behind for
// good.
type pace struct {
	since  time.Time // when the counting began
	events int       // since then
	fast   bool
}

const (
	paceInterval = 10 * time.Millisecond // The rate is measured over this time.
	fastEvents   = 10                    // per paceInterval
	streamRest   = time.Millisecond      // the maximum delay that resting adds to an event
	// streamQuiet is how many bytes may arrive during a rest without waking the process. The value fits a socket's initial
	// buffer. With a larger value Linux would grow the buffer once and never again, which slows a distant server.
	streamQuiet = 32 << 10
)

// count counts an event.
func (p *pace) count(now time.Time) {
	p.events++
	if now.Sub(p.since) < paceInterval {
		return
	}
	// The first event after an idle period ends the resting, because the measured rate is low.
	p.fast = float64(p.events)/now.Sub(p.since).Seconds() >= fastEvents/paceInterval.Seconds()
	p.since, p.events = now, 0
}

// rest returns how long to rest before the next read.
func (p *pace) rest() time.Duration {
	if p.fast {
		return streamRest
	}
	return 0
}
