package chaos

import (
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
)

// part is something that a lasting fault takes out of service.
type part int

const (
	nothing part = iota
	thePostgres
	theNetwork
	theReceiver
	theQueue
	theSuspendedRelay
)

// fault is a kind of failure.
type fault struct {
	name  string
	times int  // in each round
	needs part // It must be in service. A lasting fault takes it out of service.
	// begin injects the fault. If the fault lasts, it returns the function that ends it.
	begin   func() (end func())
	longest time.Duration // of a lasting fault; it lasts at least a quarter of that
}

// lasting is a fault that has begun and not ended.
type lasting struct {
	fault
	until time.Time
	end   func()
}

type faultCounts struct {
	total       int // Each may duplicate the events in flight.
	overlapping int
	byName      map[string]int
}

// playRound injects every kind of fault, in a random order and at random moments. A fault doesn't wait for the end of
// earlier ones, unless it needs the same part. All have ended when playRound returns, except silent connections.
func (w *world) playRound() {
	var round []fault
	for _, f := range w.kindsOfFault() {
		round = append(round, slices.Repeat([]fault{f}, f.times)...)
	}
	w.random.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
	// A restart ends the wait for a silent connection. So one comes last, and the relay has to notice it by itself.
	round = append(round, w.silence())
	for _, f := range round {
		next := time.Now().Add(time.Duration(200+w.random.IntN(1500)) * time.Millisecond)
		w.runUntil(func() bool {
			return time.Now().After(next) && !slices.ContainsFunc(w.lasting, func(l lasting) bool { return l.needs == f.needs })
		})
		w.inject(f)
	}
	w.runUntil(func() bool {
		_, pending := w.proxy.counts()
		return len(w.lasting) == 0 && !pending
	})
}

func (w *world) inject(f fault) {
	w.note("begin: %s", f.name)
	w.faults.total++
	w.faults.byName[f.name]++
	if len(w.lasting) > 0 {
		w.faults.overlapping++
	}
	if end := f.begin(); end != nil {
		length := f.longest/4 + time.Duration(w.random.Int64N(int64(f.longest*3/4)))
		w.lasting = append(w.lasting, lasting{f, time.Now().Add(length), end})
	}
}

// runUntil ends the faults whose time is over and keeps relays running, until a condition holds.
func (w *world) runUntil(condition func() bool) {
	await.Within(w.t, 5*time.Minute, "the next step of the round", func() bool {
		w.lasting = slices.DeleteFunc(w.lasting, func(l lasting) bool {
			if time.Now().Before(l.until) {
				return false
			}
			l.end()
			w.note("end: %s", l.name)
			return true
		})
		w.superviseRelays()
		return condition()
	})
}
