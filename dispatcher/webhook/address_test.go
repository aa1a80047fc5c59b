package webhook

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/batch"
	"github.com/cdc-relay/cdc-relay/internal/lib/http1"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestAddress: parts of the event stand in path and query, encoded, and lead nowhere else.
func TestAddress(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"https://a.example.com/orders/{aggregate_id}?t={event_type}": "/orders/a%2Fb%20c?t=x%26y",
		"https://a.example.com/{id}/x":                               "/1/x",
		"https://a.example.com/plain":                                "",
	} {
		a, err := ParseAddress(text)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := a.of(&outbox.Event{ID: "1", AggregateID: "a/b c", EventType: "x&y"}); err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", text, got, err, want)
		}
	}
	a, err := ParseAddress("https://a.example.com/orders/{aggregate_id}")
	if err != nil {
		t.Fatal(err)
	}
	for _, id := range []string{"", ".."} {
		if got, err := a.of(&outbox.Event{AggregateID: id}); err == nil {
			t.Errorf("aggregate %q leads to %s", id, got)
		}
	}
	for _, text := range []string{
		"https://{tenant}.example.com/", "https://a.example.com/{nothing}", "https://a.example.com/{id", "{id}",
	} {
		if _, err := ParseAddress(text); err == nil {
			t.Errorf("%s is accepted", text)
		}
	}
	if got := a.Rooted().With("/orders/1"); got != "https://a.example.com/orders/1" {
		t.Errorf("the whole URL is %s", got)
	}
}

// recorder is a client that records the targets of requests.
type recorder []string

func (h *recorder) Do(_ context.Context, r *http1.Request) (*http.Response, error) {
	*h = append(*h, r.Target)
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: http.NoBody}, nil
}

func TestBatchKeepsItsPathWithASharedClient(t *testing.T) {
	t.Parallel()
	address, err := ParseAddress("https://a.example.com/hooks?of=us")
	if err != nil {
		t.Fatal(err)
	}
	encoder, err := message.NewEncoder(message.ContentOptions{Shape: message.Payload, Listed: true})
	if err != nil {
		t.Fatal(err)
	}
	var targets recorder
	s := NewBatchSender(
		NewSender(
			Options{
				Address: address.Rooted(), Encoder: encoder, Client: &targets, Retries: NewRetries(0, 0), Timeout: time.Second,
				Now: time.Now,
			},
		),
		batch.Limits{MaxEvents: 1, MaxWait: time.Second, MaxBytes: 1}, 1,
	)
	result, err := s.Send(
		t.Context(), sender.Round{Event: &outbox.Event{ID: "1", Payload: []byte("1")}, First: 1, Attempts: 1},
	)
	if err != nil || !result.Verdict.Delivered {
		t.Fatalf("%+v %v", result, err)
	}
	if diff := cmp.Diff(recorder{"/hooks?of=us"}, targets); diff != "" {
		t.Error(diff)
	}
}
