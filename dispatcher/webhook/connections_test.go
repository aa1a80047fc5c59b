package webhook

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/http2"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/receivers"
)

// optionsFor returns the options of a sender to a URL on loopback.
func optionsFor(t *testing.T, url string, secure *tls.Config) Options {
	return optionsWith(t, url, TransportOptions{
		Connections: 64, ConnectTimeout: time.Minute, AllowPrivateNetworks: true, TLS: secure,
	})
}

func optionsWith(t *testing.T, url string, o TransportOptions) Options {
	transport := httpclient.New(NewTransport(o), httpclient.Options{})
	t.Cleanup(transport.CloseIdleConnections)
	return optionsBy(t, url, transport)
}

func optionsBy(t testing.TB, url string, transport http.RoundTripper) Options {
	return Options{
		Address: addressOf(t, url), Transport: transport, Timeout: time.Minute, Now: time.Now,
		Wait: func(int) time.Duration { return 0 }, StatusRules: StatusRules{MaxRetryAfter: time.Hour},
	}
}

// send makes a round for an event with an id.
func send(t *testing.T, o Options, id string, attempts int) sender.Result {
	t.Helper()
	return sendEvent(t, o, &outbox.Event{ID: id, Payload: []byte("{}")}, attempts)
}

func sendEvent(t *testing.T, o Options, event *outbox.Event, attempts int) sender.Result {
	t.Helper()
	result, err := NewSender(o).Send(t.Context(), sender.Round{Event: event, First: 1, Attempts: attempts})
	if err != nil || len(result.Attempts) == 0 {
		t.Errorf("send %s: %+v, %v", event.ID, result, err)
		result.Attempts = make([]outbox.Attempt, 1)
	}
	return result
}

// withKeptConnections starts a receiver, and returns a sender's options after 16 requests at once.
func withKeptConnections(t *testing.T, p receivers.Protocol, handler http.HandlerFunc) (*receivers.Receiver, Options) {
	var crowd receivers.Crowd
	r := receivers.Start(t, p, func(w http.ResponseWriter, request *http.Request) {
		_, _ = io.Copy(io.Discard, request.Body)
		if request.Header.Get("Idempotency-Key") == "crowd" {
			crowd.Wait()
		} else {
			handler(w, request)
		}
	})
	o := optionsFor(t, r.URL, r.TLS)
	crowd.Send(16, func() { send(t, o, "crowd", 1) })
	return r, o
}

func TestOneTimeoutReplacesAllSilentConnections(t *testing.T) {
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		r, o := withKeptConnections(t, p, func(http.ResponseWriter, *http.Request) {})
		r.Freeze()
		o.Timeout = 100 * time.Millisecond
		if result := send(t, o, "lost", 1); result.Verdict.Delivered {
			t.Fatal("a frozen connection has delivered an event")
		}
		o.Timeout = 3 * time.Second
		if result := send(t, o, "next", 1); !result.Verdict.Delivered {
			t.Errorf("the attempt after a time-out failed: %s", result.Attempts[0].Error)
		}
	})
}

func TestTimeoutSparesOtherRequestsInFlight(t *testing.T) {
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		arrived, release := make(chan struct{}, 2), make(chan struct{})
		_, o := withKeptConnections(t, p, func(http.ResponseWriter, *http.Request) {
			arrived <- struct{}{}
			<-release
		})
		patient := make(chan sender.Result)
		go func(o Options) { patient <- send(t, o, "patient", 1) }(o)
		<-arrived
		o.Timeout = 50 * time.Millisecond
		send(t, o, "hasty", 1)
		close(release)
		if result := <-patient; !result.Verdict.Delivered {
			t.Errorf("the other request failed: %s", result.Attempts[0].Error)
		}
	})
}

func TestUnansweredRequestIsRepeatedOnceOnANewConnection(t *testing.T) {
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		for _, payload := range []string{"{}", ""} {
			var requests atomic.Int64
			r, o := withKeptConnections(t, p, func(http.ResponseWriter, *http.Request) {
				requests.Add(1)
				panic(http.ErrAbortHandler)
			})
			before, repeats := r.Connections(), 1
			if p == receivers.HTTP2 {
				repeats = 0 // a reset stream is no stale connection
			}
			result := sendEvent(t, o, &outbox.Event{ID: "poison", Payload: []byte(payload)}, 1)
			if got := int(requests.Load()); got != 1+repeats || result.Attempts[0].Error == "" {
				t.Errorf("%q: one attempt made %d requests, want %d and an error: %+v", payload, got, 1+repeats, result)
			}
			if opened := r.Connections() - before; opened != repeats && p != receivers.HTTP2 {
				t.Errorf("%q: %d connections were opened, want %d", payload, opened, repeats)
			}
		}
	})
}

func TestFailedRoundLeavesTheConnectionsOpen(t *testing.T) {
	var crowd receivers.Crowd
	r, o := withKeptConnections(t, receivers.HTTP1, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") == "later" {
			crowd.Wait()
		} else {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	stopped, stop := context.WithCancel(t.Context())
	o.Wait = func(int) time.Duration {
		stop()
		return time.Hour
	}
	round := sender.Round{Event: &outbox.Event{ID: "fails"}, First: 1, Attempts: 3, Retrying: stopped}
	if result, err := NewSender(o).Send(t.Context(), round); err != nil || !result.WasStopped {
		t.Fatalf("got %+v and %v, want a round that the stop has ended", result, err)
	}
	send(t, o, "fails", 1)
	crowd.Send(8, func() { send(t, o, "later", 1) })
	if n := r.Connections(); n != 16 {
		t.Errorf("%d connections were opened, want only the first 16", n)
	}
}

func TestServerThatEndsHTTP2ConnectionsFailsNoAttempt(t *testing.T) {
	var requests atomic.Int64
	r := receivers.Start(t, receivers.HTTP2, func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1)%50 == 0 {
			w.Header().Set("Connection", "close") // the server sends GOAWAY
		}
	})
	o := optionsFor(t, r.URL, r.TLS)
	new(receivers.Crowd).Send(8, func() {
		for range 25 {
			if result := send(t, o, "1", 1); !result.Verdict.Delivered {
				t.Errorf("an attempt failed: %s", result.Attempts[0].Error)
			}
		}
	})
	if got := requests.Load(); got != 200 {
		t.Errorf("200 events took %d requests", got)
	}
}

// IIS refuses HTTP/2 in this way if it needs to renegotiate.
func TestServerThatRequiresHTTP1GetsIt(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	var refused atomic.Int64
	server.Config.TLSNextProto = map[string]func(*http.Server, *tls.Conn, http.Handler){
		"h2": func(_ *http.Server, conn *tls.Conn, _ http.Handler) {
			_, _ = io.CopyN(io.Discard, conn, int64(len(http2.ClientPreface)))
			frames := http2.NewFramer(conn, conn)
			_ = frames.WriteSettings()
			for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
				if header := frame.Header(); header.Type == http2.FrameHeaders {
					refused.Add(1)
					_ = frames.WriteRSTStream(header.StreamID, http2.ErrCodeHTTP11Required)
				}
			}
		},
	}
	server.StartTLS()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	o := optionsFor(t, server.URL, server.Client().Transport.(*http.Transport).TLSClientConfig)
	for range 3 {
		if result := send(t, o, "1", 1); !result.Verdict.Delivered {
			t.Errorf("an attempt failed: %s", result.Attempts[0].Error)
		}
	}
	if got := refused.Load(); got != 1 {
		t.Errorf("%d requests came by HTTP/2, want 1", got)
	}
}

func TestTokenRequestsLeaveASilentConnection(t *testing.T) {
	r := receivers.Start(t, receivers.HTTP2, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"access_token": "t", "token_type": "bearer"}`)
	})
	var minutes atomic.Int64 // each look at the clock is later than a failure is remembered
	tokens := NewTokens(TokenOptions{
		URL: r.URL, Timeout: time.Second, Now: func() time.Time { return time.Unix(60*minutes.Add(1), 0) },
		Client: &http.Client{Transport: NewTransport(TransportOptions{AllowPrivateNetworks: true, TLS: r.TLS})},
	})
	for i, works := range []bool{true, false, true} {
		header, err := tokens.get(context.Background())
		if (err == nil) != works {
			t.Fatalf("token request %d: %v", i+1, err)
		}
		tokens.invalidate(header)
		r.Freeze()
	}
}
