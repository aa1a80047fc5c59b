package httpclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"
)

type checkKey struct{}

// WithCheck returns a context whose requests call check when they have a connection, immediately before they are
// written. If check cancels the context, the request is not written.
func WithCheck(ctx context.Context, check func()) context.Context {
	return context.WithValue(ctx, checkKey{}, check)
}

// try follows one call of net/http's RoundTrip, which runs all hooks but dial on the caller's goroutine.
type try struct {
	request *http.Request
	trace   httptrace.ClientTrace
	dialed  atomic.Pointer[chan error] // It receives the result of the request's dial, and is nil without one.

	hadConn   bool
	usedHTTP1 bool // HTTP/2 may repeat a request: it repeats only those that the server has declared unprocessed.
	wasKept   bool // The connection had been open before the request.
}

type tryKey struct{}

func newTry(request *http.Request) *try {
	t := &try{}
	t.trace.GotConn = t.gotConn
	ctx := context.WithValue(request.Context(), tryKey{}, t)
	t.request = request.WithContext(httptrace.WithClientTrace(ctx, &t.trace))
	return t
}

func tryOf(ctx context.Context) *try { return ctx.Value(tryKey{}).(*try) }

func (t *try) send(on *http.Transport) (*http.Response, error) {
	inFlight.Add(1)
	defer inFlight.Add(-1)
	nextStage()
	response, err := on.RoundTrip(t.request)
	nextStage()
	switch dialed := t.dialed.Load(); {
	case err == nil:
	case dialed != nil && !t.hadConn && t.hasTimedOut():
		err = cmp.Or(<-*dialed, err) // Only the dial's error shows whether the resolver or the server was silent.
	case t.usedHTTP1 && errors.Is(err, io.EOF):
		err = fmt.Errorf("%v: %w", errUnanswered, err)
	}
	return response, err
}

func (t *try) hasTimedOut() bool {
	deadline, isLimited := t.request.Context().Deadline()
	return isLimited && !time.Now().Before(deadline)
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// dial gives a dial the request's deadline, which net/http has removed.
func (t *try) dial(ctx context.Context, dial dialFunc, network, address string) (net.Conn, error) {
	result := make(chan error, 1)
	t.dialed.Store(&result)
	if deadline, isLimited := t.request.Context().Deadline(); isLimited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	dialed, err := dial(ctx, network, address)
	result <- err
	return dialed, err
}

func (t *try) gotConn(got httptrace.GotConnInfo) {
	secure, isTLS := got.Conn.(*tls.Conn)
	isHTTP2 := isTLS && secure.ConnectionState().NegotiatedProtocol == "h2"
	t.hadConn, t.usedHTTP1, t.wasKept = true, !isHTTP2, got.Reused
	socket := withoutTLS(got.Conn)
	if own, ok := socket.(*conn); ok && isHTTP2 {
		own.coalesces.Store(true)
	}
	ctx := t.request.Context()
	if check, ok := ctx.Value(checkKey{}).(func()); ok {
		check()
	}
	// For HTTP/2, net/http looks at the context before it writes. For HTTP/1.1, it would write first.
	if ctx.Err() != nil && !isHTTP2 {
		socket.Close()
	}
}

// withoutTLS returns the connection below all layers of TLS. A proxy can add a second one.
func withoutTLS(c net.Conn) net.Conn {
	if secure, ok := c.(*tls.Conn); ok {
		return withoutTLS(secure.NetConn())
	}
	return c
}

// crossed408 reports whether a response is the one by which the server has ended the idle connection, while the request
// was on its way. The response may be nil.
// https://www.rfc-editor.org/rfc/rfc9110#status.408
func (t *try) crossed408(response *http.Response) bool {
	return response != nil && response.StatusCode == http.StatusRequestTimeout && response.Close && t.wasKept
}
