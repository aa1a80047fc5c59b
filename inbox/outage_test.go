package inbox

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/ports"
)

// The behaviours of a flakyService, besides a status code such as "503".
const (
	works      = "200"
	refuses    = "refuses connections"
	hangs      = "hangs"
	disconnect = "closes the connection"
)

// flakyService is an HTTP handler that the test can break, for all events or for those whose id begins with "poison".
type flakyService struct {
	address string
	server  *http.Server // nil while the service refuses connections

	mu                sync.Mutex
	behaviour, poison string
	applied           []string
}

// newFlakyService makes a new service the handler of the fixture.
func newFlakyService(t *testing.T, w *processorFixture, behaviour, poison string) *flakyService {
	t.Helper()
	s := &flakyService{address: ports.Free(t), poison: poison}
	s.set(t, behaviour)
	t.Cleanup(func() { s.set(t, refuses) })
	o := HTTPHandlerOptions{URL: "http://" + s.address, Secrets: []string{"whsec_c2VjcmV0"}, Transport: &http.Transport{}}
	if behaviour == hangs || poison == hangs {
		o.Timeout = time.Second
	}
	handler, err := NewHTTPHandler(o)
	if err != nil {
		t.Fatal(err)
	}
	w.o.Handler = handler
	return s
}

func (s *flakyService) set(t *testing.T, behaviour string) {
	t.Helper()
	s.mu.Lock()
	s.behaviour = behaviour
	s.mu.Unlock()
	switch {
	case behaviour == refuses && s.server != nil:
		s.server.Close()
		s.server = nil
		if err := ports.AwaitClosed(s.address); err != nil {
			t.Fatal(err)
		}
	case behaviour != refuses && s.server == nil:
		socket, err := new(net.ListenConfig).Listen(t.Context(), "tcp", s.address)
		if err != nil {
			t.Fatal(err)
		}
		s.server = &http.Server{Handler: s}
		s.server.SetKeepAlivesEnabled(false)
		go s.server.Serve(socket)
	}
}

func (s *flakyService) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	id := r.Header.Get("Cdc-Relay-Event-Id")
	s.mu.Lock()
	behaviour := s.behaviour
	if strings.HasPrefix(id, "poison") {
		behaviour = s.poison
	}
	if behaviour == works {
		s.applied = append(s.applied, id)
	}
	s.mu.Unlock()
	switch behaviour {
	case hangs:
		<-r.Context().Done()
	case disconnect:
		panic(http.ErrAbortHandler)
	}
	if code, err := strconv.Atoi(behaviour); err == nil {
		w.WriteHeader(code)
	}
}

// wantEvents checks the status and the counted attempts of the events that meet a condition, in the order of arrival.
func (w *processorFixture) wantEvents(t *testing.T, condition, want string) {
	t.Helper()
	got := database.One[string](t, w.Database, `SELECT string_agg(status || ' ' || attempts, ', ' ORDER BY seq)
		FROM webhook_inbox WHERE `+condition)
	if got != want {
		t.Fatalf("the events with %s are %q, want %q", condition, got, want)
	}
}

func (w *processorFixture) count(t *testing.T, condition string) int {
	t.Helper()
	return database.One[int](t, w.Database, `SELECT count(*) FROM webhook_inbox WHERE `+condition)
}

func TestOutageUsesNoAttemptsAndKeepsTheOrder(t *testing.T) {
	t.Parallel()
	for _, outage := range []string{refuses, "502", "503", "504", "521", "524"} {
		t.Run(outage, func(t *testing.T) {
			t.Parallel()
			w := newProcessorFixture(t)
			w.o.Schedule = []time.Duration{time.Hour, time.Hour}
			service := newFlakyService(t, w, outage, "")
			ids := []string{"1", "2", "3"}
			for _, id := range ids {
				w.store(t, id, "x", "order-7", `{}`)
			}
			for range 6 {
				w.advance(time.Hour)
				sweep(t, w.processor(t)) // A function may get a new process for each call.
			}
			w.wantEvents(t, "true", "PENDING 0, PENDING 0, PENDING 0")
			if n := w.count(t, `jsonb_array_length(history) = 1 AND last_error IS NOT NULL`); n != 1 {
				t.Errorf("%d events have an error and one entry in their history, want 1", n)
			}
			service.set(t, works)
			w.advance(time.Minute)
			sweep(t, w.processor(t))
			w.wantEvents(t, "true", "PROCESSED 1, PROCESSED 1, PROCESSED 1")
			if !slices.Equal(service.applied, ids) {
				t.Errorf("the handler applied %v, want %v", service.applied, ids)
			}
		})
	}
}

func TestHandlerThatAnswersNoEventIsDown(t *testing.T) {
	t.Parallel()
	for _, outage := range []string{hangs, disconnect} {
		t.Run(outage, func(t *testing.T) {
			t.Parallel()
			w := newProcessorFixture(t)
			service := newFlakyService(t, w, outage, "")
			w.fill(t, 3, Pending, "NULL")
			for _, p := range []*Processor{w.processor(t), w.processor(t)} {
				for range 2 {
					sweep(t, p)
					w.advance(time.Minute)
				}
			}
			if n := w.count(t, `status = 'PENDING' AND attempts <= 1`); n != 3 {
				t.Fatalf("%d events are pending and have lost at most one attempt, want 3", n)
			}
			service.set(t, works)
			sweep(t, w.processor(t))
			if n := w.count(t, `outcome = 'APPLIED'`); n != 3 {
				t.Errorf("%d events are applied, want 3", n)
			}
		})
	}
}

func TestPoisonEventIsQuarantinedWhileTheHandlerWorks(t *testing.T) {
	t.Parallel()
	// The first response of a gateway doesn't count, because it may be the start of an outage.
	for poison, requests := range map[string]int{"500": 3, hangs: 3, disconnect: 3, "502": 4, "503": 4, "504": 4} {
		t.Run(poison, func(t *testing.T) {
			t.Parallel()
			w := newProcessorFixture(t)
			newFlakyService(t, w, works, poison)
			p := w.processor(t)
			w.store(t, "poison", "x", "", `{}`)
			for n := range requests {
				sweep(t, p)
				w.advance(time.Millisecond)
				w.store(t, fmt.Sprint("good ", n), "x", "", `{}`)
				sweep(t, p)
				w.advance(time.Minute)
			}
			w.wantEvents(t, `partner_event_id = 'poison'`, "QUARANTINED 3")
		})
	}
}

func TestRefusedConnectionNeverCountsAgainstAnEvent(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	service := newFlakyService(t, w, works, "500")
	p := w.processor(t)
	w.store(t, "poison", "x", "", `{}`)
	for range 2 {
		sweep(t, p)
		w.advance(time.Minute)
	}
	w.Exec(t, `UPDATE webhook_inbox SET next_attempt_at = next_attempt_at + interval '1 second'`)
	w.store(t, "good", "x", "", `{}`)
	sweep(t, p)
	service.set(t, refuses)
	w.advance(time.Minute)
	sweep(t, p)
	w.wantEvents(t, "true", "PENDING 2, PROCESSED 1")

	id := database.One[string](t, w.Database, `SELECT id::text FROM webhook_inbox WHERE status = 'PENDING'`)
	if _, err := p.processDeadLettered(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	w.wantEvents(t, "true", "PENDING 2, PROCESSED 1")
}

func TestOutageSparesAnEventFor25HoursAcrossRestarts(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	newFlakyService(t, w, refuses, "")
	w.store(t, "1", "x", "", `{}`)
	after := func(d time.Duration, want string) {
		t.Helper()
		w.advance(d)
		sweep(t, w.processor(t))
		w.wantEvents(t, "true", want)
	}
	after(0, "PENDING 0")
	w.Exec(t, `UPDATE webhook_inbox SET history = history || '[{"what": "BROKEN OFF"}]'`) // as after a shutdown
	after(25*time.Hour-time.Minute, "PENDING 0")
	after(time.Minute, "PENDING 1")
	after(time.Minute, "PENDING 2")
	after(time.Minute, "QUARANTINED 3")

	if _, err := NewManager(w.pool, w.tables).Replay(t.Context(), Filter{}, 1); err != nil {
		t.Fatal(err)
	}
	after(time.Minute, "PENDING 0")
}

func TestOutageOutlastsTheMaxAgeOfADeferredEvent(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	service := newFlakyService(t, w, "425", "")
	p := w.processor(t)
	w.store(t, "early", "x", "", `{}`)
	sweep(t, p)
	service.set(t, refuses)
	w.advance(time.Minute)
	sweep(t, p)
	service.set(t, works)
	w.advance(2 * w.o.Defer.MaxAge)
	sweep(t, p)
	w.wantEvents(t, "true", "PROCESSED 1")
}

func TestOutageLimitsTheRequestsForABacklog(t *testing.T) {
	t.Parallel()
	const backlog = 60
	for name, process := range map[string]func(*testing.T, *processorFixture, *Processor){
		"from the table": func(t *testing.T, _ *processorFixture, p *Processor) { sweep(t, p) },
		"from a queue": func(t *testing.T, w *processorFixture, p *Processor) {
			for _, id := range database.One[[]string](t, w.Database, `SELECT array_agg(id::text) FROM webhook_inbox`) {
				wait, err := NewWorker(WorkerOptions{Processor: p}).HandleMessage(t.Context(), []byte(`{"id":"`+id+`"}`))
				isOpen := w.count(t, `status = 'PENDING' AND id = '`+id+`'`) > 0
				if err != nil || isOpen != (wait > 0) || wait > time.Minute {
					t.Fatalf("the message waits for %s, and its event is open: %t; error %v", wait, isOpen, err)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newProcessorFixture(t)
			service := newFlakyService(t, w, refuses, "")
			w.fill(t, backlog, Pending, "NULL")
			p := w.processor(t)
			const rounds = 5
			for range rounds {
				w.advance(time.Hour)
				process(t, w, p)
			}
			if most := failingAfter + w.o.Workers + rounds; len(w.attempts) > most {
				t.Errorf("the handler was called %d times, want at most %d", len(w.attempts), most)
			}
			if busy, err := p.Busy(t.Context()); busy || err != nil {
				t.Errorf("the processor is busy: %t, %v; a drain would wait for the outage to end", busy, err)
			}
			service.set(t, works)
			w.advance(time.Minute)
			process(t, w, p)
			if n := w.count(t, `outcome = 'APPLIED' AND attempts = 1`); n != backlog {
				t.Errorf("%d events were applied in their first attempt, want %d", n, backlog)
			}
		})
	}
}

func TestProbesReachAnEventAmongPoisonEvents(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	service := newFlakyService(t, w, "502", "502")
	for n := range failingAfter {
		id := fmt.Sprint("poison ", n)
		if n == failingAfter/2 {
			id = "good"
		}
		w.store(t, id, "x", "", `{}`)
	}
	p := w.processor(t)
	sweep(t, p)
	service.set(t, works)
	for range failingAfter {
		w.advance(time.Minute)
		sweep(t, p)
	}
	w.wantEvents(t, `partner_event_id = 'good'`, "PROCESSED 1")
}

func TestRunResumesAfterAnOutage(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Schedule, w.o.Poll, w.o.Lease = []time.Duration{}, 20*time.Millisecond, time.Hour
	service := newFlakyService(t, w, refuses, "")
	w.fill(t, 2*failingAfter, Pending, "NULL")
	w.run(t, nil)
	await.For(t, "the partner to be failing", func() bool { return w.count(t, `last_error IS NOT NULL`) >= failingAfter })
	service.set(t, works)
	await.For(t, "no pending event", func() bool {
		w.advance(time.Second)
		return w.count(t, `status = 'PENDING'`) == 0
	})
	if n := w.count(t, `status = 'QUARANTINED'`); n > 0 {
		t.Errorf("%d events are quarantined", n)
	}
}

func TestOwnerOfAnUnansweredAttempt(t *testing.T) {
	t.Parallel()
	now := time.Unix(1_700_000_000, 0)
	ago := func(d time.Duration, what string) Attempt {
		return Attempt{At: now.Add(-d).Format(time.RFC3339Nano), What: what}
	}
	before, after := ago(time.Hour, failed), ago(time.Second, failed) // The last verdict was a minute ago.
	expired := ago(maxSpared, unreachable)
	for name, c := range map[string]struct {
		symptom    symptom
		history    []Attempt
		unanswered int
		spared     bool
	}{
		"no connection after a verdict":  {noConnection, []Attempt{before}, 1, true},
		"first 503":                      {gatewayError, nil, 1, true},
		"503 after a verdict":            {gatewayError, []Attempt{before}, 1, false},
		"503 without a verdict":          {gatewayError, []Attempt{after}, 1, true},
		"503 for several events":         {gatewayError, []Attempt{before}, 3, true},
		"first 503 of a replay":          {gatewayError, []Attempt{before, ago(time.Hour, "APPLIED")}, 1, true},
		"time-out of two events":         {noResponse, []Attempt{after}, 2, false},
		"time-out of several events":     {noResponse, nil, 3, true},
		"time-out in a known outage":     {noResponse, []Attempt{ago(time.Second, unreachable)}, 1, true},
		"time-out after an outage's end": {noResponse, []Attempt{ago(time.Hour, unreachable)}, 1, false},
		"after the bound":                {noConnection, []Attempt{expired, ago(0, throttled), after}, 3, false},
		"new outage after a deferral":    {noConnection, []Attempt{expired, ago(time.Hour, "DEFERRED")}, 1, true},
	} {
		e := evidence{lastVerdict: handlerCall{start: callStart{at: now.Add(-time.Minute)}}, alike: c.unanswered}
		e.symptom, e.kind, e.past, e.schedule = c.symptom, noAnswer, summarizeFailures(c.history, noAnswer), defaultSchedule
		if got := e.isSpared(now); got != c.spared {
			t.Errorf("%s: the attempt is spared: %t, want %t", name, got, c.spared)
		}
	}
}

func TestEventThatHasTimedOutWaitsUntilTheHandlerWorks(t *testing.T) {
	t.Parallel()
	w := newProcessorFixture(t)
	w.o.Schedule = []time.Duration{10 * time.Minute, time.Hour}
	service := newFlakyService(t, w, hangs, "")
	w.fill(t, 3, Pending, "NULL")
	p := w.processor(t)
	for _, id := range database.One[[]string](t, w.Database, `SELECT array_agg(id::text) FROM webhook_inbox`) {
		if _, err := p.ProcessEvent(t.Context(), id); err != nil {
			t.Fatal(err)
		}
	}
	wait := func() time.Duration {
		return database.One[time.Time](t, w.Database, `SELECT next_attempt_at FROM webhook_inbox WHERE attempts = 0`).
			Sub(w.o.Now())
	}
	outages, err := NewManager(w.pool, w.tables).Outages(t.Context())
	if got := wait(); got != 10*time.Minute || err != nil || len(outages) != 1 || !outages[0].TimesOut {
		t.Errorf("the event waits for %s, want the schedule's first step; outages %+v, error %v", got, outages, err)
	}
	service.set(t, works)
	w.store(t, "next", "x", "", `{}`)
	sweep(t, p)
	if got := wait(); got != time.Minute {
		t.Errorf("after a success, the event waits for %s, want a minute", got)
	}
}
