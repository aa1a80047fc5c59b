package webhook

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/http1"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// TestUserInTheURL: each attempt bears the user that the URL names, unless the row's
// headers have an authorization of their own. What an attempt sets in its headers is
// not in the next one's twice.
func TestUserInTheURL(t *testing.T) {
	for headers, want := range map[string]string{
		"": "Basic dXNlcjpzZWNyZXQ=", `{"Authorization": "Bearer of-the-row"}`: "Bearer of-the-row",
	} {
		var seen []http.Header
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			seen = append(seen, r.Header)
			w.WriteHeader(http.StatusInternalServerError)
		}))
		defer server.Close()
		address := "http://user:secret@" + server.Listener.Addr().String() + "/hooks"
		client, err := NewClient(
			address, TransportOptions{Connections: 1, ConnectTimeout: time.Second, AllowPrivateNetworks: true},
		)
		if err != nil {
			t.Fatal(err)
		}
		defer client.CloseIdleConnections()
		s := NewSender(Options{
			Address: addressOf(t, address), Client: client,
			Timeout: 5 * time.Second, Retries: NewRetries(time.Microsecond, time.Microsecond), Now: time.Now,
		})
		event := &outbox.Event{ID: "1", Payload: []byte("{}"), Headers: []byte(headers)}
		result, err := s.Send(t.Context(), sender.Round{Event: event, First: 1, Attempts: 2})
		if err != nil || len(result.Attempts) != 2 || len(seen) != 2 {
			t.Fatalf("%+v after %d requests: %v", result, len(seen), err)
		}
		for i, header := range seen {
			if got := header.Values("Authorization"); len(got) != 1 || got[0] != want {
				t.Errorf("attempt %d: authorization %q, want %q", i+1, got, want)
			}
			if got := header.Values("Cdc-Relay-Attempt"); len(got) != 1 || got[0] != []string{"1", "2"}[i] {
				t.Errorf("attempt %d is called %q", i+1, got)
			}
		}
	}
}

func TestCloudEventAttributesAreSentOnce(t *testing.T) {
	encoder, err := message.NewEncoder(message.ContentOptions{Shape: message.CloudEventsBinary, Source: "/relay"})
	if err != nil {
		t.Fatal(err)
	}
	x := NewSender(Options{
		Address: addressOf(t, "http://127.0.0.1/hooks"), Encoder: encoder, Retries: NewRetries(time.Second, time.Second),
		Header: message.Header{{Name: "Ce-Source", Value: "/fixed"}},
	}).begin(t.Context(), sender.Round{})
	const ofRow = `{"ce-id": "row", "CE-TYPE": "row", "ce-region": "eu"}`
	if err := x.setEvent(&outbox.Event{ID: "1", EventType: "paid", Headers: []byte(ofRow)}); err != nil {
		t.Fatal(err)
	}
	sent := http.Header{}
	for _, f := range x.attemptFields() {
		sent.Add(f.Name, f.Value)
	}
	for name, want := range map[string]string{"Ce-Id": "1", "Ce-Type": "paid", "Ce-Source": "/relay", "Ce-Region": "eu"} {
		if got := sent.Values(name); len(got) != 1 || got[0] != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
}

func addressOf(t testing.TB, text string) Address {
	t.Helper()
	a, err := ParseAddress(text)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// answersAtOnce is a receiver without a network.
type answersAtOnce struct{}

func (answersAtOnce) Do(context.Context, *http1.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

// BenchmarkFirstAttempt compares how the first attempt is made with what it would cost through go-retryablehttp.
func BenchmarkFirstAttempt(b *testing.B) {
	s := NewSender(Options{
		Address: addressOf(b, "http://127.0.0.1/hooks"), Client: answersAtOnce{}, Timeout: time.Second,
		Retries: NewRetries(0, 0), Now: time.Now,
	})
	round := sender.Round{Event: &outbox.Event{ID: "1", Payload: make([]byte, 300)}, First: 1, Attempts: 1}
	for name, send := range map[string]func(*exchange) error{
		"direct":           func(x *exchange) error { _, err := x.run(); return err },
		"go-retryablehttp": (*exchange).retry,
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				x := s.begin(b.Context(), round)
				if err := x.setEvent(round.Event); err != nil {
					b.Fatal(err)
				}
				if err := send(x); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
