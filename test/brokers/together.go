package brokers

import (
	"crypto/rand"
	"net/http"
	"sync"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Open is the constructor of a kind's Publisher.
type Open = func(url string, by *http.Transport) (broker.Publisher, error)

// Together sends events concurrently. Only the invalid ones may be rejected, even if they share a call with others.
func Together(t *testing.T, b Broker, open Open, events []*outbox.Event, invalid ...*outbox.Event) {
	t.Helper()
	sender := Sender(t, b.URL(), open)
	var all sync.WaitGroup
	for _, e := range events {
		all.Go(func() { Deliver(t, sender, e) })
	}
	for _, e := range invalid {
		all.Go(func() { reject(t, sender, e) })
	}
	all.Wait()
}

// Binary returns events with size random bytes, each of a different aggregate.
func Binary(events, size int) []*outbox.Event {
	all := make([]*outbox.Event, events)
	for i := range all {
		all[i] = Event(i, 0, "")
		all[i].Kind, all[i].Payload = outbox.Binary, make([]byte, size)
		_, _ = rand.Read(all[i].Payload) // It never fails.
	}
	return all
}

// Refused requires that an event is rejected permanently at its first attempt, and returns the reason.
func Refused(t *testing.T, b Broker, open Open, e *outbox.Event) string {
	t.Helper()
	return reject(t, Sender(t, b.URL(), open), e)
}

func reject(t *testing.T, s sender.Sender, e *outbox.Event) string {
	t.Helper()
	result := Send(t, s, e)
	if result.Defect == "" || len(result.Attempts) != 1 || result.Attempts[0].Failure != outbox.Refused {
		t.Errorf("%d bytes: %+v, want one attempt that is rejected permanently", len(e.Payload), result)
	}
	return result.Defect
}

// Restarted requires that a restart while all connections are idle changes the outcome of no later event.
func Restarted(t *testing.T, b Broker, open Open, tooLarge *outbox.Event) {
	t.Helper()
	sender := Sender(t, b.URL(), open)
	var idle sync.WaitGroup
	for n := range 64 { // This opens all connections.
		idle.Go(func() { Deliver(t, sender, Event(n, 0, `{"n": 0}`)) })
	}
	idle.Wait()
	Require(t, b.Restart(t.Context()))
	Deliver(t, sender, Event(0, 1, `{"n": 1}`))
	Require(t, b.Restart(t.Context()))
	reject(t, sender, tooLarge)
}
