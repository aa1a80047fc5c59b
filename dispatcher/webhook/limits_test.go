package webhook

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/receivers"
)

func TestConnectionsToAReceiverAreLimited(t *testing.T) {
	arrived, release := make(chan struct{}, 16), make(chan struct{})
	r := receivers.Start(t, receivers.HTTP1, func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-release
	})
	o := optionsWith(t, r.URL, TransportOptions{Connections: 4, AllowPrivateNetworks: true})
	var all sync.WaitGroup
	for range 12 {
		all.Go(func() {
			if result := send(t, o, "1", 1); !result.Verdict.Delivered {
				t.Errorf("not delivered: %+v", result)
			}
		})
	}
	for range 4 {
		<-arrived
	}
	hasty := o
	hasty.Timeout = 20 * time.Millisecond
	if attempt := send(t, hasty, "waits", 1).Attempts[0]; attempt.Failure != outbox.TimedOut || r.Connections() != 4 {
		t.Errorf("beside %d busy connections, a request ends with %+v; want 4 and a time-out", r.Connections(), attempt)
	}
	close(release)
	all.Wait()
}

// counted is a connection that reports its end.
type counted struct {
	net.Conn
	closed func()
}

func (c counted) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

func TestIdleConnectionsAreLimitedForAllHostsTogether(t *testing.T) {
	const limit, hosts = 3, 10
	for _, isHTTP2 := range []bool{false, true} {
		idle, closed := httpclient.NewIdleLimit(limit), make(chan int, 100)
		var dials atomic.Int64
		var options []Options
		for host := range hosts {
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			server.EnableHTTP2 = isHTTP2
			server.StartTLS()
			t.Cleanup(server.Close)
			base := server.Client().Transport.(*http.Transport)
			base.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
				dials.Add(1)
				dialed, err := new(net.Dialer).DialContext(ctx, network, address)
				return counted{dialed, sync.OnceFunc(func() { closed <- host })}, err
			}
			transport := httpclient.New(base, httpclient.Options{Idle: idle})
			t.Cleanup(transport.CloseIdleConnections)
			options = append(options, optionsBy(t, server.URL, transport))
		}
		for host := 1; host < hosts; host++ {
			send(t, options[0], "in steady use", 1)
			send(t, options[host], "once", 1)
			if host >= limit {
				if got, want := <-closed, host-limit+1; got != want {
					t.Fatalf("HTTP/2 %t: host %d has lost its connection, want %d, which is unused longest", isHTTP2, got, want)
				}
			}
		}
		if dials.Load() != hosts || len(closed) > 0 {
			t.Errorf("HTTP/2 %t: %d dials, and %d further connections are closed", isHTTP2, dials.Load(), len(closed))
		}
	}
}
