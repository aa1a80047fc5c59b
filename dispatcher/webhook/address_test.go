package webhook

import (
	"testing"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestAddress: parts of the event stand in path and query, encoded, and lead nowhere else.
func TestAddress(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"https://a.example.com/orders/{aggregate_id}?t={event_type}": "https://a.example.com/orders/a%2Fb%20c?t=x%26y",
		"https://a.example.com/{id}/x":                               "https://a.example.com/1/x",
		"https://a.example.com/plain":                                "https://a.example.com/plain",
		"https://a.example.com?to={id}":                              "https://a.example.com/?to=1",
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
}
