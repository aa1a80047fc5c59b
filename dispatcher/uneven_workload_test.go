package dispatcher_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
)

// workload describes an installation, and the events that its application commits.
type workload struct {
	// scale divides the window, the concurrency and the speed of the store. With an eighth of the events, a workload of
	// scale 8 then takes as much virtual time as the whole.
	scale     int
	receivers []receiverSpec
	series    []series
	roundTrip time.Duration // of a call to the store
	maxRows   int           // 0 for the default
	noLog     bool          // The delivery log is off.
	mayDie    int           // good events
	restartAt time.Duration // of a clean restart; 0 for none
}

// receiverSpec describes a destination. Its receiver takes any number of requests at a time.
type receiverSpec struct {
	name      string
	tenant    string // "" for all
	takes     time.Duration
	rateLimit float64
	batches   batch.Limits
	// trouble is set for a receiver that can fail. It gets the real HTTP sender, and the default retries.
	trouble *trouble
}

// series is a number of similar events.
type series struct {
	tenant      string
	manyTenants bool          // Each event has a tenant of its own instead.
	types       []string      // that the events have in turn; nil for none
	fault       fault         // of each attempt; 0 for good events
	at, every   time.Duration // the first transaction, and the interval to the next
	events      int
	together    int // events of a transaction; 0 stands for 1
	aggregates  int // 0 gives each event its own
	size        int // of a payload
	delay       time.Duration
	failsOnce   bool
	firstTakes  time.Duration // the response time of the first event; 0 for the receiver's
	takesLonger time.Duration // than other events, at a receiver that can fail
	innocent    bool          // The events must not wait for those of other series.
}

const (
	second = time.Second
	// retryAfter is the first wait of the destinations' schedule.
	retryAfter = 3 * second
)

func (w *workload) windowEvents() int { return defaultWindow / w.scale }
func (w *workload) windowBytes() int  { return 32 << 20 / w.scale }
func (w *workload) concurrency() int  { return 64 / w.scale }

// writeTime is how long the store takes for a row: it writes 20,000 rows or 50 MB a second.
func (w *workload) writeTime(payload int) time.Duration {
	return time.Duration(w.scale) * (50*time.Microsecond + time.Duration(20*payload))
}

// hasDueFanOut reports whether a busy tenant's delayed events fall due together at more than two endpoints.
func (w *workload) hasDueFanOut() bool {
	return slices.ContainsFunc(w.series, func(s series) bool {
		isThird := func(r receiverSpec) bool { return r.name == s.tenant+"-2" }
		return s.delay > 0 && !s.innocent && slices.ContainsFunc(w.receivers, isThird)
	})
}

// hasFanOutAmongBursts reports whether a burst to more than two endpoints returns while others are parked: two, or one
// if the store is slow.
func (w *workload) hasFanOutAmongBursts() bool {
	return w.fanOuts() > 0 && (w.hasBurstOf("busy2") || w.hasBurstOf("busy1") && w.roundTrip >= 20*ms)
}

func (w *workload) hasBurstOf(tenant string) bool {
	return slices.ContainsFunc(w.series, func(s series) bool { return s.tenant == tenant })
}

// fanOuts counts the busy tenants with more than two endpoints.
func (w *workload) fanOuts() (n int) {
	for _, r := range w.receivers {
		if strings.HasSuffix(r.name, "-2") {
			n++
		}
	}
	return n
}

// bystander returns the light traffic of a tenant: live events, delayed ones, and some that fail once.
func bystander(tenant string, lasts time.Duration) []series {
	n := int(lasts / second)
	return []series{
		{tenant: tenant, every: 1010 * ms, events: n, aggregates: 3, innocent: true},
		{tenant: tenant, at: 1200 * ms, every: 7 * second, events: n / 7, delay: second, innocent: true},
		{tenant: tenant, at: 2300 * ms, every: 9 * second, events: n / 9, failsOnce: true, innocent: true},
	}
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }

// randomWorkload has up to three busy tenants beside a calm one, at their own receivers, at a shared one, or at both.
func randomWorkload(seed uint64) *workload {
	r := rand.New(rand.NewPCG(seed, 0))
	w := &workload{scale: 8, roundTrip: oneOf(r, ms, ms, 5*ms, 20*ms), noLog: r.IntN(2) == 0}
	if r.IntN(4) == 0 {
		w.restartAt = time.Duration(1000+r.IntN(20_000)) * ms
	}
	w.series = bystander("calm", 45*second)
	hasShared, hasOwn := r.IntN(2) == 0, r.IntN(2) == 0
	if hasShared {
		w.receivers = append(w.receivers, randomReceiver(r, "shared", ""))
	}
	if hasOwn = hasOwn || !hasShared; hasOwn {
		w.receivers = append(w.receivers, receiverSpec{name: "calm", tenant: "calm", takes: oneOf(r, 3*ms, 250*ms)})
	}
	for n := range oneOf(r, 1, 1, 2, 3) {
		tenant, fanOut := fmt.Sprint("busy", n), 0
		if hasOwn {
			fanOut = oneOf(r, 1, 1, 1, 1, 2, 12)
		}
		for i := range fanOut {
			w.receivers = append(w.receivers, randomReceiver(r, fmt.Sprint(tenant, "-", i), tenant))
		}
		burst := randomBurst(r, w, tenant)
		if fanOut > 2 {
			burst.events /= 3
		}
		w.series = append(w.series, burst)
		if burst.aggregates == 1 { // The tenant's other aggregates are innocent too.
			w.series = append(w.series, bystander(tenant, 20*second)...)
		}
	}
	return w
}

func randomReceiver(r *rand.Rand, name, tenant string) receiverSpec {
	spec := receiverSpec{name: name, tenant: tenant, takes: oneOf(r, 2*ms, 30*ms, 100*ms, 250*ms, 400*ms)}
	if r.IntN(4) == 0 {
		spec.rateLimit = oneOf(r, 30.0, 100)
	}
	if r.IntN(4) == 0 {
		spec.batches = batch.Limits{MaxEvents: 4, MaxWait: oneOf(r, 20*ms, 200*ms), MaxBytes: 1 << 20}
	}
	return spec
}

func randomBurst(r *rand.Rand, w *workload, tenant string) series {
	s := series{tenant: tenant, at: time.Duration(1000+r.IntN(10_000)) * ms}
	s.events = w.windowEvents()/4 + r.IntN(3*w.windowEvents())
	s.together = oneOf(r, 1, 100, s.events)
	s.every = time.Duration(s.together) * oneOf(r, 0, 0, ms, 4*ms)
	switch r.IntN(6) {
	case 0: // a hot aggregate
		s.events, s.aggregates = s.events/2, 1
	case 1: // an import with several events for each record
		s.aggregates = oneOf(r, 5, 50, 500)
	case 2: // large payloads
		s.events, s.size = s.events/8, oneOf(r, 20<<10, 100<<10)
	case 3: // events that fall due together
		s.every, s.delay = 0, 5*second
	}
	return s
}
