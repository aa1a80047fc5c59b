package wiring

import (
	"maps"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
)

// hostTransports shares connections among dynamic destinations. Thousands of customers have their endpoints at a few
// hosts, so endpoints with the same host and connection settings reuse each other's connections. The concurrency of
// each destination still applies. It is safe for concurrent use.
type hostTransports struct {
	mu     sync.Mutex
	byHost map[hostKey]hostTransport
}

type hostKey struct {
	origin                 string
	tls                    any // the settings, which are comparable
	privateNetworks        bool
	maxAge, connectTimeout time.Duration
}

type hostTransport struct {
	transport *httpclient.Transport
	requested time.Time
}

func newHostTransports() *hostTransports {
	return &hostTransports{byHost: make(map[hostKey]hostTransport)}
}

func (h *hostTransports) get(key hostKey, create func() *httpclient.Transport) *httpclient.Transport {
	h.mu.Lock()
	defer h.mu.Unlock()
	transport := h.byHost[key].transport
	if transport == nil {
		transport = create()
	}
	h.byHost[key] = hostTransport{transport, time.Now()}
	return transport
}

// releaseIdle forgets the transports that were not requested since the given time. Existing senders keep theirs.
func (h *hostTransports) releaseIdle(since time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.byHost, func(_ hostKey, known hostTransport) bool { return known.requested.Before(since) })
}
