package webhook

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/http1"
)

// TransportOptions configure a destination's connections.
type TransportOptions struct {
	Connections          int // maximum connections, busy or idle
	ConnectTimeout       time.Duration
	AllowPrivateNetworks bool
	DeniedNetworks       []netip.Prefix // denied even with AllowPrivateNetworks
	NoProxy              bool           // NewTransport then uses no proxy, and exempts no address.
	TLS                  *tls.Config    // Nil uses the system's roots.
	Resolver             *net.Resolver  // Nil uses the system's resolver.
	MaxAge               time.Duration  // NewClient replaces older connections; 0 means no limit.
	Shared               *http1.Shared  // limits that NewClient shares with other clients; may be nil
	Now                  func() time.Time

	public []netip.Prefix // lets tests treat a loopback address as public
}

func (o TransportOptions) guard() guard {
	return guard{allowPrivate: o.AllowPrivateNetworks, denied: o.DeniedNetworks, public: o.public}
}

// dialer checks the address of each connection, since a name can resolve differently at every lookup.
func (o TransportOptions) dialer() *net.Dialer {
	dialer := &net.Dialer{Timeout: o.ConnectTimeout, KeepAlive: 30 * time.Second, Resolver: o.Resolver}
	if guard := o.guard(); !guard.allowsAll() {
		dialer.Control = guard.control
	}
	return dialer
}

// NewTransport returns a connection pool for one destination, so that a destination that hangs takes no connection
// from another.
func NewTransport(o TransportOptions) *http.Transport {
	transport := baseTransport(o)
	if o.NoProxy {
		transport.Proxy = nil
	} else {
		guardProxies(transport, o)
	}
	return transport
}

func baseTransport(o TransportOptions) *http.Transport {
	tlsConfig := cmp.Or(o.TLS.Clone(), &tls.Config{})
	tlsConfig.MinVersion = max(tlsConfig.MinVersion, tls.VersionTLS12)
	if len(tlsConfig.Certificates) > 0 {
		// IIS asks for the certificate after it has seen the path.
		tlsConfig.Renegotiation = tls.RenegotiateOnceAsClient
	}
	return &http.Transport{
		Proxy:                  proxyFromEnvironment(),
		OnProxyConnectResponse: checkProxyLogin,
		DialContext:            o.dialer().DialContext,
		TLSClientConfig:        tlsConfig,
		TLSHandshakeTimeout:    o.ConnectTimeout,
		ForceAttemptHTTP2:      true,
		MaxIdleConns:           o.Connections,
		MaxIdleConnsPerHost:    o.Connections,
		MaxConnsPerHost:        o.Connections,
		IdleConnTimeout:        90 * time.Second,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: 64 << 10,
		DisableCompression:     true, // Only the first bytes of a response are recorded.
	}
}

// NewClient returns a client for many requests to one host, with the settings of NewTransport. It replaces
// connections after MaxAge, so that DNS changes take effect under constant load.
func NewClient(address string, o TransportOptions) (*http1.Client, error) {
	target, err := url.Parse(EncodeURL(address))
	if err != nil {
		return nil, fmt.Errorf("parse the URL: %w", errors.Unwrap(err)) // The outer error quotes the URL.
	}
	base := baseTransport(o)
	return http1.New(http1.Options{
		URL: target, Dial: base.DialContext, TLS: base.TLSClientConfig, HandshakeTimeout: base.TLSHandshakeTimeout,
		Proxy: base.Proxy, Transport: func() *http.Transport { return NewTransport(o) }, Connections: o.Connections,
		IdleTimeout: base.IdleConnTimeout, MaxAge: o.MaxAge, MaxHeaderBytes: base.MaxResponseHeaderBytes, Now: o.Now,
		Shared: o.Shared,
	})
}
