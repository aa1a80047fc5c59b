package brokers

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Network can silence servers: they accept connections and data, but nothing arrives in either direction. It is safe
// for concurrent use.
type Network struct{ silent sync.Map }

// Silence silences the open and the future connections to an address.
func (n *Network) Silence(address string) { n.silent.Store(address, true) }

// Through returns a function that opens publishers whose connections belong to the Network.
func (n *Network) Through(open Open) Open {
	return func(url string, base *http.Transport) (broker.Publisher, error) {
		transport := base.Clone()
		transport.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := base.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &silenceable{conn, n, address}, nil
		}
		return open(url, transport)
	}
}

type silenceable struct {
	net.Conn
	network *Network
	address string
}

func (c *silenceable) isSilent() bool {
	_, silent := c.network.silent.Load(c.address)
	return silent
}

func (c *silenceable) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if !c.isSilent() {
			return n, err
		}
		if err != nil {
			return 0, err
		}
	}
}

func (c *silenceable) Write(p []byte) (int, error) {
	if c.isSilent() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}

// DeliverWithin fails the test unless an event is delivered in time.
func DeliverWithin(t *testing.T, limit time.Duration, s *broker.Sender, e *outbox.Event) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	began := time.Now()
	result, err := s.Send(ctx, sender.Round{Event: e, First: 1, Attempts: 3})
	if !result.Verdict.Delivered {
		t.Fatalf("%s was not delivered within %s: %+v, %v", e.ID, limit, result, err)
	}
	t.Logf("%s was delivered after %s", e.ID, time.Since(began).Round(time.Millisecond))
}
