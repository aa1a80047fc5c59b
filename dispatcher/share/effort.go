package share

import "time"

// Bottleneck is where a destination's deliveries spend most of their time.
type Bottleneck uint8

const (
	atReceiver Bottleneck = iota // or at its rate limit
	atProcessors
	atDatabase
)

// Effort measures the work of a destination's workers. The zero value has seen none.
type Effort struct {
	sinceLast  work
	perSecond  work
	stalledNow int // workers
	sinceStall time.Duration
}

type work struct {
	rounds  float64
	sending float64 // seconds from the admission of a delivery to the end of its round
	stalled float64 // seconds in which workers waited for the settler or the term
}

const (
	// averagedOver is the time that Effort's means are about.
	averagedOver = 2 * time.Second
	// instantRound is the time that a round takes even if the receiver does nothing.
	instantRound = 500 * time.Microsecond
	// delaysOfRound is the length of a round in scheduling delays, if it waits only for processors. A round is scheduled
	// several times, and the runtime doesn't count the time until it notices a response. The figure is that of the instant
	// receiver in make bench -only uneven.
	delaysOfRound = 10
)

// AddRound counts a round that has ended.
func (e *Effort) AddRound(took time.Duration) {
	e.sinceLast.rounds++
	e.sinceLast.sending += took.Seconds()
}

// BeginStall notes that a worker may now wait for the database.
func (e *Effort) BeginStall() { e.stalledNow++ }

// EndStall follows BeginStall.
func (e *Effort) EndStall(took time.Duration) {
	e.stalledNow--
	e.sinceLast.stalled += took.Seconds()
}

// Throughput returns the recent rounds a second.
func (e *Effort) Throughput() float64 { return e.perSecond.rounds }

// Advance ends a period, and returns where the workers have spent most of their time lately. schedulingDelay is the
// mean wait of a goroutine for a processor.
func (e *Effort) Advance(period, schedulingDelay time.Duration) Bottleneck {
	last, mean := e.sinceLast, &e.perSecond
	e.sinceLast = work{}
	weight := min(1, period.Seconds()/averagedOver.Seconds())
	mean.rounds += weight * (last.rounds/period.Seconds() - mean.rounds)
	mean.sending += weight * (last.sending/period.Seconds() - mean.sending)
	mean.stalled += weight * (last.stalled/period.Seconds() - mean.stalled)
	e.sinceStall += period
	if last.stalled > 0 || e.stalledNow > 0 {
		e.sinceStall = 0
	} else if e.sinceStall >= averagedOver { // The mean would outweigh the few rounds of a rate limit for many seconds.
		mean.stalled = 0
	}
	inRelay := mean.rounds * (instantRound + delaysOfRound*schedulingDelay).Seconds()
	switch {
	case e.stalledNow > 0 && last.rounds == 0: // A wait counts only at its end.
		return atDatabase
	case mean.sending+mean.stalled < 0.5: // Most of the time no round is allowed, or none ends.
		return atReceiver
	case 2*inRelay > mean.sending:
		return atProcessors
	case mean.stalled > mean.sending:
		return atDatabase
	}
	return atReceiver
}
