package dispatcher_test

import (
	"net/http"
	"strconv"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
)

// fault is how a request fails: an HTTP status, or one of the constants.
type fault int

const (
	hangs fault = iota + 1
	resets
)

func (f fault) String() string {
	if name, ok := map[fault]string{hangs: "hang", resets: "reset"}[f]; ok {
		return name
	}
	return strconv.Itoa(int(f))
}

// respond fails a request after a time.
func (f fault) respond(r *http.Request, takes time.Duration) (*http.Response, error) {
	if f == hangs {
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	pass(r.Context(), takes)
	if f == resets {
		return nil, syscall.ECONNRESET
	}
	return &http.Response{StatusCode: int(f), Body: http.NoBody}, nil
}

// trouble is the receiver's own failure, and so the opposite of bad events. With the zero value, only bad events fail.
type trouble struct {
	at, lasts time.Duration
	fades     time.Duration // after its end; later events must not notice it

	outage  fault // of every request
	accepts int   // requests in each period; the others get 429
	period  time.Duration
	workers int
	sheds   bool // see server

	failsLate bool // A bad event fails after the response time, and not at once.
}

func (t *trouble) hasBegun(start time.Time) bool {
	return t != nil && t.lasts > 0 && time.Since(start) >= t.at
}

// overlaps reports whether the trouble concerns an event that has waited from a time until now. t may be nil.
func (t *trouble) overlaps(start, free time.Time) bool {
	return t.hasBegun(start) && free.Before(start.Add(t.at+t.lasts+t.fades))
}

// troubledReceiver is a timedReceiver that fails for bad events, and for all during its trouble.
type troubledReceiver struct {
	*timedReceiver
	ample, troubled *server
	hanging         int // requests of bad events
}

func newTroubledReceiver(of *timedReceiver) *troubledReceiver {
	t := of.trouble
	r := &troubledReceiver{
		timedReceiver: of, ample: &server{takes: varying(of.takes, 0.1)},
		troubled: &server{takes: fixed(of.takes), workers: t.workers, sheds: t.sheds},
	}
	if t.accepts > 0 {
		r.troubled.status = perPeriod(t.accepts, t.period)
	}
	return r
}

func (r *troubledReceiver) destination() dispatcher.Destination {
	d := toClient(r.name, r, r.ample, r.concurrency())
	d.Tenant = r.tenant
	return d
}

// RoundTrip implements http.RoundTripper.
func (r *troubledReceiver) RoundTrip(request *http.Request) (response *http.Response, err error) {
	ctx := request.Context()
	e := r.events[request.Header.Get("Idempotency-Key")]
	x := r.expected[delivery{e.Position, r.name}]
	own := x.fault
	pass(ctx, time.Duration(1+(int(e.Position.Commit)+int(e.Position.Index))*7919%10007)) // see server
	inTrouble := r.trouble.hasBegun(r.began) && time.Since(r.began) < r.trouble.at+r.trouble.lasts
	r.locked(func() {
		r.requests++
		if inTrouble {
			r.inTrouble++
		}
		if own == hangs {
			r.hanging++
			r.peakHanging = max(r.peakHanging, r.hanging)
		}
		r.begin(e)
	})
	pass(ctx, x.takesLonger)
	switch {
	case inTrouble && r.trouble.outage != 0:
		response, err = r.trouble.outage.respond(request, ms)
	case own != 0 && r.trouble.failsLate:
		response, err = own.respond(request, r.takes)
	case own != 0:
		response, err = own.respond(request, ms)
	case inTrouble:
		response, err = r.troubled.serve(request)
	default:
		response, err = r.ample.serve(request)
	}
	r.locked(func() {
		r.troubled.change(func() { r.peakLoad = r.troubled.peak })
		if err == nil && response.StatusCode == http.StatusOK {
			r.answer(e)
			return
		}
		r.load--
		if own == hangs {
			r.hanging--
		}
		if own == 0 {
			r.wasted++
		}
	})
	return response, err
}
