package faults

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"
)

// event is a row that the test writes to the outbox.
type event struct {
	number    int
	aggregate string
	writtenAt time.Time // before the statement
	notBefore time.Time // zero unless it is delayed

	// The ledger's lock guards the rest.
	isWithdrawn bool // rolled back, cancelled, discarded or erased: no request may arrive from now on
	isUnordered bool // delayed, or a dead letter once
	requests    int
	accepted    int // not counting replays
	replays     int
}

func (e *event) id() string { return fmt.Sprintf("00000000-0000-4000-8000-%012d", e.number) }

func (e *event) payload() string { return fmt.Sprintf(`{"number": %d}`, e.number) }

// ledger knows the events of a run, and is their receiver. It reports a wrong request at once.
type ledger struct {
	abort func(format string, args ...any)
	log   *runLog

	mu       sync.Mutex
	events   []*event
	byID     map[string]*event
	statuses map[string]int // the response for each aggregate; 200 by default
}

// add returns a new event. The events of one aggregate must be committed in the order of these calls.
func (l *ledger) add(e event) *event {
	l.mu.Lock()
	defer l.mu.Unlock()
	e.number, e.writtenAt = len(l.events), time.Now()
	l.events, l.byID[e.id()] = append(l.events, &e), &e
	return &e
}

// respond sets the status for the events of an aggregate.
func (l *ledger) respond(aggregate string, status int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.statuses[aggregate] = status
}

func (l *ledger) withdraw(events ...*event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range events {
		e.isWithdrawn = true
	}
}

// matching returns copies of the events that meet a condition.
func (l *ledger) matching(condition func(*event) bool) (found []event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range l.events {
		if condition(e) {
			found = append(found, *e)
		}
	}
	return found
}

// all reports whether each of the events meets a condition.
func (l *ledger) all(events []*event, condition func(*event) bool) bool {
	return len(l.matching(func(e *event) bool { return slices.Contains(events, e) && !condition(e) })) == 0
}

func (e *event) isMissing() bool { return e.accepted == 0 && !e.isWithdrawn }

// ServeHTTP is the destination.
func (l *ledger) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, err := io.ReadAll(request.Body)
	if err != nil {
		panic(http.ErrAbortHandler) // Returning would respond with 200.
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.byID[request.Header.Get("Idempotency-Key")]
	if e == nil || string(body) != e.payload() {
		l.abort("an event arrived that was never written: id %q, body %s", request.Header.Get("Idempotency-Key"), body)
		return
	}
	status, isReplay := max(l.statuses[e.aggregate], http.StatusOK), request.Header.Get("Cdc-Relay-Replay") != ""
	l.log.printf("receiver: %d for event %d of %s, replay: %t", status, e.number, e.aggregate, isReplay)
	w.WriteHeader(status)
	e.requests++
	switch {
	case e.isWithdrawn:
		l.abort("event %d of %s arrived, although it was withdrawn", e.number, e.aggregate)
	case time.Now().Before(e.notBefore):
		l.abort("event %d of %s arrived %s early", e.number, e.aggregate, time.Until(e.notBefore))
	case status == http.StatusGone:
		e.isUnordered = true
	case status != http.StatusOK:
	case isReplay && e.accepted > 0:
		e.replays++
	default:
		e.accepted++
		l.checkOrder(e)
	}
}

func (l *ledger) checkOrder(e *event) {
	for _, earlier := range l.events[:e.number] {
		if earlier.aggregate == e.aggregate && earlier.isMissing() && !earlier.isUnordered && !e.isUnordered {
			l.abort("event %d of %s arrived before event %d", e.number, e.aggregate, earlier.number)
		}
	}
}
