// Package httpclient has what the relay's HTTP clients add to net/http. Transport has the rules for kept connections:
//
//   - If a kept HTTP/1.1 connection ends without a response, or with the 408 by which a server ends an idle
//     connection, the request is repeated once, on a new connection. Requests must be repeatable. On its own, net/http
//     repeats a request with an Idempotency-Key on each kept connection, and each repeat can be a duplicate.
//   - If a request times out, the kept connections are given up. A balancer or NAT gateway that has dropped one without
//     a reset has probably dropped all, and each would cost another time-out.
//   - Connections are replaced after Options.MaxAge, so that a change in DNS takes effect under constant load.
//   - A request whose context ends while it waits for a connection is never written.
package httpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"
)

// Options configure a Transport. The zero value has no limits.
type Options struct {
	MaxAge time.Duration // A connection is not reused after this age; 0 means no limit.
	Idle   *IdleLimit    // shared with other transports; may be nil
	Now    func() time.Time
}

// Transport is an http.RoundTripper with the package's rules. It is safe for concurrent use.
type Transport struct {
	o       Options
	current atomic.Pointer[pool]
	usage   usage // guarded by o.Idle
}

// pool is a generation of connections. net/http can't retire single connections, so Transport replaces the whole pool
// with an empty copy. Requests in flight finish on their connections.
type pool struct {
	*http.Transport
	created time.Time
}

// New returns a Transport with the settings of base. It uses none of base's connections.
func New(base *http.Transport, o Options) *Transport {
	if o.Now == nil {
		o.Now = time.Now
	}
	t, first := &Transport{o: o}, emptyCopy(base)
	if dial := first.DialContext; dial != nil {
		first.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			dialed, err := tryOf(ctx).dial(ctx, dial, network, address)
			if err != nil {
				return nil, err
			}
			return newConn(dialed, o.Idle.open(t)), nil
		}
	}
	// net/http asks for the proxy before each try. No other hook can stop the repeat of a request without a body.
	proxy := first.Proxy
	first.Proxy = func(r *http.Request) (*url.URL, error) {
		if tryOf(r.Context()).usedHTTP1 {
			return nil, errUnanswered
		}
		if proxy == nil {
			return nil, nil
		}
		return proxy(r)
	}
	resumeSessions(first.TLSClientConfig)
	if o.Idle != nil {
		first.MaxIdleConns = min(cmp.Or(first.MaxIdleConns, o.Idle.max), o.Idle.max)
	}
	t.current.Store(&pool{first, o.Now()})
	return t
}

// resumeSessions spares both sides the certificates of further connections. It skips a client that has a certificate:
// OpenSSL ends its resumed handshakes if the server has no session id context.
// The manual page SSL_CTX_set_session_id_context has that warning.
func resumeSessions(c *tls.Config) {
	if c != nil && c.ClientSessionCache == nil && len(c.Certificates) == 0 && c.GetClientCertificate == nil {
		c.ClientSessionCache = tls.NewLRUClientSessionCache(1) // A transport normally has one host.
	}
}

// Wrap is New without limits for an *http.Transport; nil stands for http.DefaultTransport. It returns any other
// RoundTripper unchanged.
func Wrap(base http.RoundTripper) http.RoundTripper {
	if base == nil {
		base = http.DefaultTransport
	}
	if transport, ok := base.(*http.Transport); ok {
		return New(transport, Options{})
	}
	return base
}

var errUnanswered = errors.New("the server closed the connection without a response")

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	t.o.Idle.begin(t)
	defer t.o.Idle.end(t)
	used := t.pool()
	first := newTry(request)
	response, err := first.send(used.Transport)
	var repeatOn *http.Transport
	switch {
	case errors.Is(err, errUnanswered), first.crossed408(response):
		repeatOn = singleUse(used.Transport)
	case err == nil:
	case strings.Contains(err.Error(), "HTTP_1_1_REQUIRED"): // net/http exports no type for this error.
		repeatOn = withoutHTTP2(singleUse(used.Transport))
		current := t.current.Load()
		t.replace(current, withoutHTTP2(emptyCopy(current.Transport)))
	case first.hadConn && first.hasTimedOut():
		t.replace(used, emptyCopy(used.Transport))
	}
	if t.current.Load() != used {
		used.CloseIdleConnections()
	}
	if repeatOn == nil || !isRepeatable(request) {
		return response, err
	}
	if response != nil {
		response.Body.Close()
	}
	return repeat(repeatOn, request)
}

func isRepeatable(r *http.Request) bool {
	return r.GetBody != nil || r.Body == nil || r.Body == http.NoBody
}

func repeat(on *http.Transport, request *http.Request) (_ *http.Response, err error) {
	second := newTry(request)
	if request.GetBody != nil {
		second.request.Body, err = request.GetBody()
		if err != nil {
			return nil, err
		}
	}
	return second.send(on)
}

// pool returns the pool for a new request.
func (t *Transport) pool() *pool {
	current := t.current.Load()
	if t.o.MaxAge == 0 || t.o.Now().Sub(current.created) < t.o.MaxAge {
		return current
	}
	t.replace(current, emptyCopy(current.Transport))
	return t.current.Load()
}

// replace does nothing if another request has replaced the pool already.
func (t *Transport) replace(old *pool, next *http.Transport) {
	if t.current.CompareAndSwap(old, &pool{next, t.o.Now()}) {
		old.CloseIdleConnections()
	}
}

// CloseIdleConnections closes the kept connections.
func (t *Transport) CloseIdleConnections() { t.current.Load().CloseIdleConnections() }

// emptyCopy returns a transport with the same settings and no connections.
func emptyCopy(old *http.Transport) *http.Transport {
	next := old.Clone()
	// Otherwise a copy may offer HTTP/2 without speaking it.
	next.ForceAttemptHTTP2 = old.TLSNextProto["h2"] != nil
	// The time-out closes the connections that are still in use when their pool is replaced.
	next.IdleConnTimeout = cmp.Or(old.IdleConnTimeout, 90*time.Second)
	return next
}

// singleUse returns a transport that opens a connection for its request, and then closes it.
func singleUse(like *http.Transport) *http.Transport {
	t := emptyCopy(like)
	t.DisableKeepAlives = true
	return t
}

// withoutHTTP2 is for a server that needs HTTP/1.1, as IIS does to ask for a client certificate.
// https://www.rfc-editor.org/rfc/rfc9113#section-9.2.1
func withoutHTTP2(t *http.Transport) *http.Transport {
	t.Protocols, t.TLSNextProto = new(http.Protocols), nil
	t.Protocols.SetHTTP1(true)
	if t.TLSClientConfig != nil {
		t.TLSClientConfig.NextProtos = nil
	}
	return t
}
