package dispatcher_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// batchServer is a server that fails each request with a bad event.
type batchServer struct {
	*server
	fault    fault
	accepted atomic.Int64 // requests
}

// RoundTrip implements http.RoundTripper.
func (s *batchServer) RoundTrip(r *http.Request) (*http.Response, error) {
	if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte(`"bad"`)) {
		return s.fault.respond(r, 10*ms)
	}
	response, err := s.serve(r)
	if err == nil && response.StatusCode == http.StatusOK {
		s.accepted.Add(1)
	}
	return response, err
}

// inBatches returns a destination with batches of 100 and concurrency: 4.
func inBatches(s *batchServer) dispatcher.Destination {
	d := toClient("main", s, s.server, 400)
	d.Batches = batch.Limits{MaxEvents: 100, MaxWait: 50 * ms, MaxBytes: 1 << 20}
	d.Sender = webhook.NewBatchSender(d.Sender.(*webhook.Sender), d.Batches, max(1, d.Concurrency/d.Batches.MaxEvents))
	return d
}

func TestG12BacklogStaysInBatchesAfterAnOutage(t *testing.T) {
	t.Parallel()
	for _, lasts := range []time.Duration{5 * second, 70 * second, 7 * time.Minute} {
		virtual(t, fmt.Sprint(lasts), func(t *testing.T) {
			const events = 2000
			down, repair := failing(http.StatusBadGateway)
			down.takes = fixed(300 * ms)
			receiver := &batchServer{server: down}
			d := inBatches(receiver)
			d.Breaker = dispatcher.Breaker{} // Each event gets each of its rounds.
			s := simulate(t, d)
			s.commit(events, 0, nil)
			<-time.After(lasts)
			const rounds, inline = 3, 3
			atMost(t, "requests in the outage", float64(down.count()), 2*(rounds+inline)*events/100)
			repair()
			s.commit(1, 0, nil)
			atMost(t, "seconds to catch up", (s.await(t, events+1) - lasts).Seconds(), 5)
			atMost(t, "accepted requests", float64(receiver.accepted.Load()), 2*events/100)
		})
	}
}

func TestG6BadEventCostsItsBatchNoStepOfTheSchedule(t *testing.T) {
	t.Parallel()
	for _, f := range []fault{http.StatusBadGateway, hangs} {
		for _, attempts := range []int{1, 3} {
			virtual(t, fmt.Sprint(f, " ", attempts), func(t *testing.T) {
				d := inBatches(&batchServer{server: &server{takes: fixed(10 * ms)}, fault: f})
				d.Attempts, d.Schedule = attempts, []time.Duration{5 * time.Minute}
				s := simulate(t, d)
				var died []time.Duration
				s.observe(func(o outbox.Outcome) {
					if o.Result == outbox.Dead {
						died = append(died, time.Since(s.began).Truncate(time.Minute))
					}
					if o.Event.EventType == "later" && o.Tries > 1 {
						t.Errorf("event %s has failed with the retry of an earlier one", o.Event.ID)
					}
				})
				s.commit(100, 0, func(n int) string { return map[bool]string{true: "bad", false: "good"}[n == 50] })
				<-time.After(40 * second)
				const later = 6 * 60 * 30
				s.commit(later, second/30, func(int) string { return "later" })
				<-time.After(second)
				synctest.Wait()
				got := s.deliveredWithin(0, time.Hour)
				if got != 99+later || !slices.Equal(died, []time.Duration{5 * time.Minute}) {
					t.Fatalf("%d of %d are delivered, and events died after %v", got, 99+later, died)
				}
				last := slices.IndexFunc(s.delivered, func(o outbox.Outcome) bool { return o.DoneAt.Sub(s.began) > time.Minute })
				if slices.ContainsFunc(s.delivered[last:], func(o outbox.Outcome) bool { return o.Event.EventType == "good" }) {
					t.Error("good events have waited for the schedule of the bad one")
				}
			})
		}
	}
}

func TestG6EventThatAlwaysGets429LeavesItsBatch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d := inBatches(&batchServer{server: &server{takes: fixed(10 * ms)}, fault: http.StatusTooManyRequests})
		s := simulate(t, d)
		s.commit(10, 0, func(n int) string { return map[bool]string{true: "bad", false: "good"}[n == 5] })
		<-time.After(100 * ms)
		s.commit(180, 333*ms, nil)
		atMost(t, "seconds until the others are delivered", s.await(t, 9+180).Seconds(), 61)
	})
}
