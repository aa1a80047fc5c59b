package webhook

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

func newBatchSender(t *testing.T, url string) *BatchSender {
	t.Helper()
	encoder, err := message.NewEncoder(message.ContentOptions{Shape: message.Payload, Listed: true})
	if err != nil {
		t.Fatal(err)
	}
	o := optionsWith(t, url, TransportOptions{Connections: 1, ConnectTimeout: time.Minute, AllowPrivateNetworks: true})
	o.Encoder = encoder
	return NewBatchSender(NewSender(o), batch.Limits{MaxEvents: 2, MaxBytes: 1 << 20, MaxWait: 100 * time.Millisecond}, 1)
}

func TestPermanentStatusSparesTheOtherEventsOfABatch(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("3")) {
			w.WriteHeader(http.StatusGone)
		}
	}))
	defer server.Close()
	s := newBatchSender(t, server.URL)
	var events []batched
	for _, id := range []string{"1", "2", "3", "4"} {
		events = append(events, batched{sender.Round{Event: &outbox.Event{ID: id}, First: 1}, []byte(id)})
	}
	for i, got := range s.deliver(t.Context(), events, 3) {
		id := events[i].round.Event.ID
		if want := (outbox.Verdict{Delivered: id != "3", Permanent: id == "3"}); got.err != nil || got.Verdict != want {
			t.Errorf("event %s: %+v, %v; want %+v", id, got.Verdict, got.err, want)
		}
	}
}

func TestBatchedEventsKeepTheirAttemptLimits(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer server.Close()
	s := newBatchSender(t, server.URL)
	var sending sync.WaitGroup
	for id, limit := range map[string]int{"parked": 1, "new": 3} {
		sending.Go(func() {
			event := &outbox.Event{ID: id, Payload: []byte("{}")}
			got, err := s.Send(t.Context(), sender.Round{Event: event, First: 1, Attempts: limit})
			if err != nil || len(got.Attempts) != limit {
				t.Errorf("the %s event got %d attempts, %v; want %d", id, len(got.Attempts), err, limit)
			}
		})
	}
	sending.Wait()
}

func TestPartsOfABatchGetTheRemainingAttempts(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status := http.StatusBadGateway
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte("2")) {
			status = http.StatusGone
		}
		w.WriteHeader(status)
	}))
	defer server.Close()
	round := sender.Round{Event: &outbox.Event{}, First: 1}
	got := newBatchSender(t, server.URL).deliver(t.Context(), []batched{{round, []byte("1")}, {round, []byte("2")}}, 3)[0]
	if got.err != nil || len(got.Attempts) != 3 {
		t.Errorf("got %d attempts, %v; want 3", len(got.Attempts), got.err)
	}
}

// transportFunc is a receiver without a network.
type transportFunc func(*http.Request) *http.Response

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r), nil }

func TestBatchFillsWhileItWaitsForAConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newBatchSender(t, "http://receiver")
		connection := make(chan struct{}, 1)
		s.http.options.Transport = transportFunc(func(*http.Request) *http.Response {
			connection <- struct{}{}
			<-time.After(time.Second)
			<-connection
			return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}
		})
		s = NewBatchSender(s.http, batch.Limits{MaxEvents: 100, MaxBytes: 1 << 20, MaxWait: time.Millisecond}, 1)
		var sending sync.WaitGroup
		began := time.Now()
		for n := range 50 {
			event := &outbox.Event{ID: fmt.Sprint(n), Payload: []byte("{}")}
			sending.Go(func() { _, _ = s.Send(t.Context(), sender.Round{Event: event, First: 1, Attempts: 1}) })
			<-time.After(100 * time.Millisecond)
		}
		sending.Wait()
		if took := time.Since(began); took > 7*time.Second {
			t.Errorf("5 s of events took %s at a receiver of 1 s, want at most 7 s", took)
		}
	})
}
