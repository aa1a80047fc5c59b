package webhook

import (
	"maps"
	"sync"
	"time"
)

// HostClients shares HTTP clients among dynamic destinations. Thousands of customers have their endpoints at a few
// hosts, so endpoints with the same host and connection settings reuse each other's connections. The concurrency of
// each destination still applies. It is safe for concurrent use.
type HostClients struct {
	mu      sync.Mutex
	clients map[hostKey]*hostClient
	retries map[[2]time.Duration]*Retries // by minimum and maximum wait
}

type hostKey struct {
	origin                 string
	tls                    any
	privateNetworks        bool
	maxAge, connectTimeout time.Duration
}

type hostClient struct {
	Client
	used time.Time
}

// NewHostClients returns an empty set of clients.
func NewHostClients() *HostClients {
	return &HostClients{clients: make(map[hostKey]*hostClient), retries: make(map[[2]time.Duration]*Retries)}
}

// Client returns the client for an origin. tlsKey is a comparable value that identifies the settings behind o.TLS.
func (h *HostClients) Client(origin string, tlsKey any, o TransportOptions) (Client, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := hostKey{origin, tlsKey, o.AllowPrivateNetworks, o.MaxAge, o.ConnectTimeout}
	known := h.clients[key]
	if known == nil {
		client, err := NewClient(origin, o)
		if err != nil {
			return nil, err
		}
		known = &hostClient{Client: client}
		h.clients[key] = known
	}
	known.used = time.Now()
	return known.Client, nil
}

// Retries returns the shared retries with these waits.
func (h *HostClients) Retries(minWait, maxWait time.Duration) *Retries {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := [2]time.Duration{minWait, maxWait}
	if h.retries[key] == nil {
		h.retries[key] = NewRetries(minWait, maxWait)
	}
	return h.retries[key]
}

// ReleaseIdle forgets the clients that were not requested since the given time. Existing senders keep their clients.
func (h *HostClients) ReleaseIdle(since time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.clients, func(_ hostKey, c *hostClient) bool { return c.used.Before(since) })
	clear(h.retries) // Retries are cheap to recreate.
}
