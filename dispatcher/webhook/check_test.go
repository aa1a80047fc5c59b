package webhook

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/receivers"
)

type withdrawal struct{ atomic.Bool }

func (w *withdrawal) IsWithdrawn() bool { return w.Load() }

// lapsingTerm is confirmed again as soon as a sender waits for that.
type lapsingTerm struct {
	hasLapsed atomic.Bool
}

func (*lapsingTerm) IsLeading() bool     { return true }
func (l *lapsingTerm) IsConfirmed() bool { return !l.hasLapsed.Load() }

func (l *lapsingTerm) Await(context.Context) error {
	l.hasLapsed.Store(false)
	return nil
}

// duringDial returns the options of a sender that calls happen while it opens its first connection.
func duringDial(t *testing.T, r *receivers.Receiver, happen func()) Options {
	base := NewTransport(TransportOptions{Connections: 1, AllowPrivateNetworks: true, TLS: r.TLS})
	dial, once := base.DialContext, sync.OnceFunc(happen)
	base.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		once()
		return dial(ctx, network, address)
	}
	transport := httpclient.New(base, httpclient.Options{})
	t.Cleanup(transport.CloseIdleConnections)
	return optionsBy(t, r.URL, transport)
}

func TestG2EventThatIsWithdrawnDuringTheDialIsNotWritten(t *testing.T) {
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		r := receivers.Start(t, p, func(_ http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Idempotency-Key") == "withdrawn" {
				t.Error("the withdrawn event has arrived")
			}
		})
		var w withdrawal
		o := duringDial(t, r, func() { w.Store(true) })
		result, err := NewSender(o).Send(t.Context(), sender.Round{
			Event: &outbox.Event{ID: "withdrawn", Payload: []byte("{}")}, First: 1, Attempts: 3, Withdrawal: &w,
		})
		if err != nil || len(result.Attempts) > 0 || result.WasStopped {
			t.Errorf("got %+v and %v, want no attempt", result, err)
		}
		if next := send(t, o, "next", 1); !next.Verdict.Delivered {
			t.Errorf("the next event: %+v", next)
		}
	})
}

func TestG2EventThatIsWithdrawnDuringTheTokenRequestIsNotWritten(t *testing.T) {
	var w withdrawal
	r := receivers.Start(t, receivers.HTTP1, func(out http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/token" {
			t.Error("the withdrawn event has arrived")
		}
		w.Store(true)
		out.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(out, `{"access_token": "t", "token_type": "bearer"}`)
	})
	o := optionsFor(t, r.URL, nil)
	o.Tokens = NewTokens(TokenOptions{
		URL: r.URL + "/token", Client: &http.Client{Transport: o.Transport}, Timeout: time.Minute, Now: time.Now,
	})
	round := sender.Round{Event: &outbox.Event{ID: "1"}, First: 1, Attempts: 1, Withdrawal: &w}
	if result, err := NewSender(o).Send(t.Context(), round); err != nil || len(result.Attempts) > 0 {
		t.Errorf("got %+v and %v, want no attempt", result, err)
	}
}

func TestRequestWaitsIfTheTermLapsesDuringTheDial(t *testing.T) {
	receivers.Each(t, func(t *testing.T, p receivers.Protocol) {
		var term lapsingTerm
		var requests atomic.Int64
		r := receivers.Start(t, p, func(_ http.ResponseWriter, r *http.Request) {
			if requests.Add(1); !term.IsConfirmed() || r.Header.Get("Cdc-Relay-Attempt") != "1" {
				t.Errorf("attempt %s has arrived; confirmed: %t", r.Header.Get("Cdc-Relay-Attempt"), term.IsConfirmed())
			}
		})
		o := duringDial(t, r, func() { term.hasLapsed.Store(true) })
		round := sender.Round{Event: &outbox.Event{ID: "1", Payload: []byte("{}")}, First: 1, Attempts: 1, Term: &term}
		result, err := NewSender(o).Send(t.Context(), round)
		if err != nil || !result.Verdict.Delivered || len(result.Attempts) != 1 || requests.Load() != 1 {
			t.Errorf("got %+v and %v after %d requests, want one", result, err, requests.Load())
		}
	})
}
