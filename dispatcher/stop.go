package dispatcher

import (
	"context"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
)

// The next leader can begin only when no request is in flight, or it would repeat that request. A request that hangs
// must not make all destinations wait for that, so a stop can have several steps:
//
//	halt ── all requests end within a second, or there is no standby ──────────────┬─► Stop ──► finish
//	  └─ otherwise ──► serve the others until those requests have ended ──► halt ──┘
//
// For example, one endpoint hangs for its time-out of 10 s. The others wait for a second, and get events for nine more.
// Their last requests then end too, so a stop lasts at most two requests.

const (
	// stopPatience is how long a request may delay other destinations during a stop.
	stopPatience = time.Second
	// stopCheck is how often a stop looks at the requests in flight.
	stopCheck = 20 * time.Millisecond
)

// HandOver begins a stop. It ends inline retries, and returns when no request starts any more. It calls hasStandby if
// some requests are slow. HandOver is called once, beside Run, and returns early if ctx ends.
func (d *Dispatcher) HandOver(ctx context.Context, hasStandby func() bool) {
	began := d.now()
	d.endRetries()
	d.isHalted.Store(true)
	patient, cancel := context.WithTimeout(ctx, stopPatience)
	defer cancel()
	slow := sendingAmong(d.registry.list())
	for len(slow) > 0 && backoff.Sleep(patient, stopCheck) == nil {
		slow = sendingAmong(slow)
	}
	if len(slow) > 0 && hasStandby() {
		d.serveOthers(ctx, slow, began)
	}
}

// serveOthers starts requests again until those of the slow destinations have ended. A slow destination is served too
// once its own have ended, unless one has failed since the stop began.
func (d *Dispatcher) serveOthers(ctx context.Context, slow []*destination, began time.Time) {
	d.options.Log.Info().Msg("stopping: waiting for slow requests; the other destinations still get events")
	for _, known := range slow {
		known.lanes.isHandedOver.Store(true)
	}
	d.isHalted.Store(false)
	defer d.isHalted.Store(true)
	for _, known := range d.registry.list() {
		known.lanes.locked(known.lanes.requestWorker)
	}
	for backoff.Sleep(ctx, stopCheck) == nil {
		left := sendingAmong(slow)
		if len(left) == 0 {
			return
		}
		for _, known := range slow {
			if !slices.Contains(left, known) && known.health().FailedAt.Before(began) {
				known.lanes.isHandedOver.Store(false)
				known.lanes.locked(known.lanes.requestWorker)
			}
		}
		slow = left
	}
}

// sendingAmong returns the destinations that have a request in flight.
func sendingAmong(all []*destination) (sending []*destination) {
	for _, known := range all {
		if _, _, busy := known.lanes.status(); busy > 0 {
			sending = append(sending, known)
		}
	}
	return sending
}

// Stop announces that the channel of Run is about to be closed. Run then waits for neither window nor room, and
// drops the remaining events like queued ones. Stop may be called from any goroutine.
func (d *Dispatcher) Stop() {
	d.endRetries()
	d.isStopping.Store(true)
	d.mayDispatch.Send()
}

// finish lets the requests in flight end, and starts no other.
//
// The slot stays before the first queued delivery. Without the delivery log, the next leader would repeat all later
// events that were delivered. So the queued deliveries are then parked.
func (d *Dispatcher) finish() {
	d.close()
	destinations := d.registry.list()
	for _, known := range destinations {
		known.lanes.locked(known.lanes.stopTimer) // After the lock, no goroutine requests a worker any more.
	}
	d.evaluators.stop()
	d.workers.Close()
	if !d.options.WithoutLog || d.options.WaitInPlace {
		return
	}
	for _, known := range destinations {
		known.lanes.parkQueued()
		known.lanes.parkReturning()
	}
}
