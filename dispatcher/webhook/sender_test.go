package webhook

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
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
		s := NewSender(optionsFor(t, address, nil))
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
	var sent http.Header
	o := optionsBy(t, "http://receiver.example", transportFunc(func(r *http.Request) *http.Response {
		sent = r.Header
		return &http.Response{StatusCode: http.StatusOK, Body: http.NoBody}
	}))
	o.Encoder, o.Header = encoder, message.Header{{Name: "Ce-Source", Value: "/fixed"}}
	const ofRow = `{"ce-id": "row", "CE-TYPE": "row", "ce-region": "eu"}`
	sendEvent(t, o, &outbox.Event{ID: "1", EventType: "paid", Headers: []byte(ofRow)}, 1)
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
