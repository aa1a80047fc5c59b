package dispatcher_test

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// The tests of this file bound how long an innocent event waits under uneven load, and what that costs. The wait counts
// from when the event was free to go: it is due, its predecessor has arrived, and a relay could have read and parked
// everything before it.

func wantShortWaits(t *testing.T, f figures) {
	t.Helper()
	atMost(t, "seconds of the longest wait ("+f.longestOf+")", f.longestWait.Seconds(), 5)
}

// eachSeed runs a subtest in virtual time for each seed. To repeat one:
//
//	CDC_RELAY_WORKLOADS=1 CDC_RELAY_TEST_SEED=7 go test -v -run TestG6UnevenRandom ./dispatcher
func eachSeed(t *testing.T, test func(t *testing.T, seed uint64)) {
	workloads, err := strconv.ParseUint(cmp.Or(os.Getenv("CDC_RELAY_WORKLOADS"), "40"), 10, 64)
	if err != nil {
		t.Fatalf("CDC_RELAY_WORKLOADS: %v", err)
	}
	for n := seed.Value(t); n < seed.Value(t)+workloads; n++ {
		virtual(t, fmt.Sprint("seed ", n), func(t *testing.T) { test(t, n) })
	}
}

func TestG6UnevenRandomWorkloads(t *testing.T) {
	t.Parallel()
	eachSeed(t, func(t *testing.T, seed uint64) {
		w := randomWorkload(seed)
		f := try(t, w)
		mayWait, mayPark := 5.0, float64(f.parkedByStop["calm"]) // The next event of such a lane follows its letter.
		if w.hasBurstOf("busy2") {
			// Each of three bursts stops reading until it is late, which adds up to 5.5 s. Their letters then compete for
			// the store, and saturate a slow one.
			mayWait = map[time.Duration]float64{ms: 7, 5 * ms: 7, 20 * ms: 10}[w.roundTrip]
		}
		if w.hasDueFanOut() || w.hasFanOutAmongBursts() || w.fanOuts() > 1 {
			// The letters of the dozen endpoints saturate the store, and reading gets only a part of it. The calm events of
			// several seconds are then read at once, which makes their own lanes late.
			mayWait, mayPark = 10, 15
		}
		if w.restartAt > 0 && w.roundTrip >= 20*ms { // After a restart on a slow store, too, they are read at once.
			mayPark = max(mayPark, 15)
		}
		atMost(t, "seconds of the longest wait ("+f.longestOf+")", f.longestWait.Seconds(), mayWait)
		atMost(t, "events parked at the calm tenant's own receiver", float64(f.parkedAt["calm"]), mayPark)
		if t.Failed() {
			t.Logf("%+v", *w)
		}
	})
}

// In this workload, the letters of a dozen endpoints return while an import is parked.
func TestG6UnevenReturningBacklogsLeaveTheSettlerToReading(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { wantShortWaits(t, try(t, randomWorkload(771))) })
}

// In this workload, a hot aggregate has a quick receiver, while large events for a dozen endpoints saturate the store.
func TestG6UnevenHotAggregateBesideABusyStoreReleasesTheSlot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		atMost(t, "seconds of the longest wait", try(t, randomWorkload(17080409)).longestWait.Seconds(), 10)
	})
}

func ownReceivers(takes time.Duration) []receiverSpec {
	return []receiverSpec{{name: "a", tenant: "a", takes: takes}, {name: "b", tenant: "b", takes: takes}}
}

func sharedReceiver(takes time.Duration) []receiverSpec {
	return []receiverSpec{{name: "shared", takes: takes}}
}

func TestG6UnevenImportDelaysNoOtherTenant(t *testing.T) {
	t.Parallel()
	const events, takes = 20_000, 250 * ms
	for name, w := range map[string]*workload{
		"own receivers":                {receivers: ownReceivers(takes)},
		"shared receiver":              {receivers: sharedReceiver(takes)},
		"shared receiver, and restart": {receivers: sharedReceiver(takes), restartAt: 1500 * ms},
	} {
		virtual(t, name, func(t *testing.T) {
			w.series = append(bystander("b", time.Minute), series{tenant: "a", at: second, events: events, together: events})
			f := try(t, w)
			wantShortWaits(t, f)
			atMost(t, "time of the import / least", ratio(f.took-second, events*takes/64), 1.1)
			if !f.busyWith[dispatcher.BusyWith{Tenant: "a"}] {
				t.Errorf("the status has named %v, but not the importer", f.busyWith)
			}
		})
	}
}

func TestG6UnevenImportsInARowBecomeLateSooner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &workload{scale: 8, receivers: ownReceivers(3 * ms), series: bystander("b", 20*second)}
		for n := range time.Duration(4) {
			tenant := fmt.Sprint("importer", int(n))
			w.receivers = append(w.receivers, receiverSpec{name: tenant, tenant: tenant, takes: 250 * ms})
			w.series = append(w.series, series{tenant: tenant, at: second + n*ms, events: 1200, together: 1200})
		}
		// The first import is late after 2 s, and each further one after 1 s. The balancer looks twice a second.
		atMost(t, "seconds of the longest wait", try(t, w).longestWait.Seconds(), 2.5+3*1.5)
	})
}

func TestG6UnevenHotAggregateDelaysNoOther(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		receivers []receiverSpec
		bystander string
		events    int
	}{
		"holds the slot":                      {ownReceivers(100 * ms), "b", 1000},
		"holds the slot of the only receiver": {sharedReceiver(100 * ms), "a", 1000},
		"fills the window":                    {sharedReceiver(5 * ms), "a", 12_000},
	} {
		virtual(t, name, func(t *testing.T) {
			hot := []series{{tenant: "a", at: second, events: c.events, together: 100, aggregates: 1}}
			f := try(t, &workload{receivers: c.receivers, series: append(hot, bystander(c.bystander, time.Minute)...)})
			wantShortWaits(t, f)
			atMost(t, "time of the aggregate / least", ratio(f.took-second, time.Duration(c.events)*c.receivers[0].takes), 1.1)
			if !f.busyWith[dispatcher.BusyWith{Tenant: "a", Aggregate: "order/0-0"}] {
				t.Errorf("the status has named %v, but not the aggregate", f.busyWith)
			}
		})
	}
}

func TestG6UnevenHotAggregateThatAProcessSeesFirstDelaysNoOther(t *testing.T) {
	t.Parallel()
	for aggregates, takes := range map[int]time.Duration{1: 20 * ms, 2: 5 * ms, 50: 200 * ms} {
		virtual(t, fmt.Sprint(aggregates), func(t *testing.T) {
			hot := series{events: 2000, together: 100, aggregates: aggregates}
			other := series{at: 100 * ms, events: 1, innocent: true}
			f := try(t, &workload{scale: 8, receivers: sharedReceiver(takes), series: []series{hot, other}})
			atMost(t, "seconds of the longest wait", f.longestWait.Seconds(), 3)
		})
	}
}

func TestG6UnevenOneSlowResponseMakesNoLaneLong(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		hot := series{at: 400 * ms, events: 3000, together: 100, aggregates: 1, firstTakes: 99 * ms}
		f := try(t, &workload{scale: 8, receivers: sharedReceiver(ms), series: []series{hot}})
		atMost(t, "parked", float64(f.parked), 0)
	})
}

func TestG6UnevenLaneReturnsToTheDirectPath(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ every, roundTrip time.Duration }{{50 * ms, 10 * ms}, {10 * ms, ms}, {10 * ms, 100 * ms}} {
		virtual(t, fmt.Sprint(c), func(t *testing.T) {
			steady := series{every: c.every, events: int(time.Minute / c.every), aggregates: 1, firstTakes: 3500 * ms}
			f := try(t, &workload{receivers: sharedReceiver(3 * ms), series: []series{steady}, roundTrip: c.roundTrip})
			atMost(t, "seconds until the last event was parked", f.lastParked.Seconds(), 12)
		})
	}
}

// The events that wait for one lane's return hold the slot, and so the letters of all other lanes.
func TestG6UnevenLanesDontKeepEachOtherParked(t *testing.T) {
	t.Parallel()
	for roundTrip, takes := range map[time.Duration]time.Duration{40 * ms: 50 * ms, 100 * ms: 10 * ms} {
		virtual(t, fmt.Sprint(roundTrip), func(t *testing.T) {
			w := &workload{receivers: []receiverSpec{{name: "a", takes: takes}, {name: "b", takes: takes}}, roundTrip: roundTrip}
			for n := range time.Duration(20) {
				every := (100 + 5*n) * ms
				w.series = append(w.series, series{
					at: n * 230 * ms, every: every, events: int(time.Minute / every), aggregates: 1, firstTakes: 6 * second,
				})
			}
			atMost(t, "seconds until the last event was parked", try(t, w).lastParked.Seconds(), 50)
		})
	}
}

func TestG6UnevenLanesOfSeveralDestinationsDontKeepEachOtherParked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &workload{roundTrip: 100 * ms}
		for n := range time.Duration(10) {
			every, tenant := (100+5*n)*ms, fmt.Sprint(int(n))
			w.receivers = append(w.receivers, receiverSpec{name: tenant, tenant: tenant, takes: 10 * ms})
			w.series = append(w.series, series{
				tenant: tenant, at: n * 430 * ms, every: every, events: int(time.Minute / every), aggregates: 1,
				firstTakes: 6 * second,
			})
		}
		atMost(t, "seconds until the last event was parked", try(t, w).lastParked.Seconds(), 30)
	})
}

func TestG6UnevenParkingMustHelp(t *testing.T) {
	t.Parallel()
	backlog := func(tenants, aggregates int) (all []series) {
		for n := range tenants {
			all = append(all, series{tenant: string(rune('a' + n)), every: 1, events: 3000 / tenants, aggregates: aggregates})
		}
		return all
	}
	for name, w := range map[string]*workload{
		"only receiver":              {receivers: sharedReceiver(200 * ms), series: backlog(1, 0)},
		"only receiver, 70 lanes":    {receivers: sharedReceiver(200 * ms), series: backlog(1, 70)},
		"two tenants, evenly mixed":  {receivers: sharedReceiver(200 * ms), series: backlog(2, 0)},
		"four tenants, evenly mixed": {receivers: sharedReceiver(200 * ms), series: backlog(4, 0)},
		"many tenants, evenly mixed": {receivers: sharedReceiver(200 * ms), series: backlog(20, 0)},
		"all receivers are late":     {receivers: ownReceivers(200 * ms), series: backlog(2, 0)},
		"quick beside idle":          {receivers: ownReceivers(2 * ms), series: backlog(1, 0)},
		"slow store":                 {receivers: ownReceivers(2 * ms), series: backlog(1, 0), roundTrip: 200 * ms},
		"nothing waits":              {receivers: ownReceivers(200 * ms), series: []series{{tenant: "a", events: 800}}},
	} {
		virtual(t, name, func(t *testing.T) {
			w.scale = 8
			atMost(t, "parked", float64(try(t, w).parked), 0)
		})
	}
}

func TestG7UnevenRateLimitHoldsNoWALInVain(t *testing.T) {
	t.Parallel()
	for events, parks := range map[int]bool{25: false, 300: true} {
		virtual(t, fmt.Sprint(events), func(t *testing.T) {
			limited := []receiverSpec{{name: "limited", takes: ms, rateLimit: 0.5}}
			f := try(t, &workload{receivers: limited, series: []series{{events: events}}})
			if parks != (f.parked > 0) || f.lastParked > 5*second {
				t.Errorf("%d events were parked until %s; want any: %t", f.parked, f.lastParked, parks)
			}
		})
	}
}

func TestG7UnevenImportStopsBelowMaxRows(t *testing.T) {
	t.Parallel()
	const events, maxRows, takes = 6000, 2000, 100 * ms
	for _, c := range []struct{ together, aggregates, peak int }{
		{1, 0, maxRows - 1},
		{50, 100, maxRows - 1},
		{events, 0, maxRows - 1},
		{events, 100, events}, // These letters can leave only when their transaction has been read to its end.
	} {
		for _, restartAt := range []time.Duration{0, 10 * second} {
			virtual(t, fmt.Sprint(c, restartAt), func(t *testing.T) {
				f := try(t, &workload{
					scale: 8, maxRows: maxRows, restartAt: restartAt, receivers: ownReceivers(takes),
					series: []series{{tenant: "a", events: events, together: c.together, aggregates: c.aggregates}},
				})
				atMost(t, "parked at a time", float64(f.peakRows), float64(c.peak))
				atMost(t, "time of the import / least", ratio(f.took, events*takes/8), 1.1)
			})
		}
	}
}

func TestG6UnevenSlowReceiverMayFillParking(t *testing.T) {
	t.Parallel()
	virtual(t, "after ten minutes", func(t *testing.T) {
		wantShortWaits(t, try(t, &workload{scale: 64, maxRows: 300, receivers: ownReceivers(second), series: []series{
			{tenant: "a", events: 1500}, {tenant: "b", at: 11 * time.Minute, events: 1, innocent: true},
		}}))
	})
}

func TestG7UnevenFanOutIsBounded(t *testing.T) {
	t.Parallel()
	for name, restartAt := range map[string]time.Duration{"running": 0, "stopped at the bound": second} {
		virtual(t, name, func(t *testing.T) {
			w := &workload{scale: 32, restartAt: restartAt, series: []series{{events: 250}}}
			for n := range 50 {
				w.receivers = append(w.receivers, receiverSpec{name: fmt.Sprint(n), takes: 250 * ms})
			}
			f := try(t, w)
			atMost(t, "deliveries in memory", float64(f.peakQueued), float64(8*w.windowEvents()+len(w.receivers)))
			atMost(t, "parked", float64(f.parked), 0)
		})
	}
}

func TestUnevenBatchWaitsOnlyForEventsThatCanJoin(t *testing.T) {
	t.Parallel()
	const events = 500
	for aggregates, want := range map[int]struct{ seconds, requests float64 }{1: {8, events}, 3: {4, events}, 0: {3, 25}} {
		virtual(t, fmt.Sprint(aggregates, " aggregates"), func(t *testing.T) {
			limits := batch.Limits{MaxEvents: 25, MaxWait: second, MaxBytes: 1 << 20}
			f := try(t, &workload{
				receivers: []receiverSpec{{name: "limited", takes: 10 * ms, rateLimit: 200, batches: limits}},
				series:    []series{{events: events, together: events, aggregates: aggregates}},
			})
			atMost(t, "seconds", f.took.Seconds(), want.seconds)
			atMost(t, "requests", float64(f.requests), want.requests)
		})
	}
}

func TestG6UnevenRetriesKeepNoDestinationLimited(t *testing.T) {
	t.Parallel()
	virtual(t, "burst after an import", func(t *testing.T) {
		f := try(t, &workload{scale: 8, receivers: ownReceivers(600 * ms), series: []series{
			{tenant: "a", events: 1000},
			{tenant: "a", at: second, every: 490 * ms, events: 400, failsOnce: true},
			{tenant: "a", at: 3 * time.Minute, events: 20},
		}})
		atMost(t, "seconds until the last event was parked", f.lastParked.Seconds(), 150)
	})
}

func TestG6UnevenSlowDestinationDelaysNoOther(t *testing.T) {
	t.Parallel()
	for name, slow := range map[string]receiverSpec{
		"slow": {takes: 800 * ms}, "very slow": {takes: 3 * second}, "rate_limit": {takes: 3 * ms, rateLimit: 5},
	} {
		for _, every := range []time.Duration{0, 10 * ms} {
			virtual(t, fmt.Sprint(name, ", every ", every), func(t *testing.T) {
				receivers := []receiverSpec{slow, {name: "b", tenant: "b", takes: 3 * ms}}
				receivers[0].name, receivers[0].tenant = "a", "a"
				all := append(bystander("b", 30*second), series{tenant: "a", at: second, every: every, events: 2000})
				wantShortWaits(t, try(t, &workload{scale: 8, receivers: receivers, series: all}))
			})
		}
	}
}

func TestG6UnevenSeveralHotAggregatesDelayNoOther(t *testing.T) {
	t.Parallel()
	for _, aggregates := range []int{20, 60} {
		virtual(t, fmt.Sprint(aggregates), func(t *testing.T) {
			hot := series{tenant: "a", at: 3 * second, events: 14_000, together: 100, aggregates: aggregates}
			f := try(t, &workload{receivers: sharedReceiver(100 * ms), series: append(bystander("a", time.Minute), hot)})
			wantShortWaits(t, f)
		})
	}
}

// An import that parks as saturated can fill parking.max_rows, and get its endpoint disabled.
func TestG6UnevenRefusalsCountAsSlownessOnlyIfTheyLast(t *testing.T) {
	t.Parallel()
	const maxRows = 1000
	importer := func(during trouble) *workload {
		return &workload{
			scale: 8, maxRows: maxRows, series: []series{{tenant: "a", events: 4000}},
			receivers: []receiverSpec{
				{name: "a", tenant: "a", takes: 100 * ms, trouble: &during}, {name: "b", tenant: "b", takes: 3 * ms},
			},
		}
	}
	virtual(t, "for a second", func(t *testing.T) {
		f := try(t, importer(trouble{at: 5 * second, lasts: second, outage: http.StatusTooManyRequests}))
		atMost(t, "parked at a time", float64(f.peakRows), maxRows-1)
	})
	virtual(t, "at a rate limit", func(t *testing.T) {
		w := importer(trouble{lasts: time.Hour, accepts: 20, period: second})
		w.series = append(w.series, series{tenant: "b", at: 15 * second, events: 1, innocent: true})
		wantShortWaits(t, try(t, w))
	})
}
