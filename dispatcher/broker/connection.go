package broker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/lib/httpclient"
)

// Dialer opens connections for client libraries. It remembers the last error, because libraries that reconnect in the
// background don't report it. It is safe for concurrent use.
type Dialer struct {
	Transport  *http.Transport // It supplies the dialer and the TLS settings.
	TLS        bool
	ServerName string // The certificate must be valid for this name. The default is the dialed host.
	// HandshakeTimeout bounds the TLS handshake; 0 means 5 s.
	HandshakeTimeout time.Duration

	failed atomic.Pointer[error]
}

const defaultHandshakeTimeout = 5 * time.Second

// DialContext is like that of net.Dialer.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	connection, err := d.Transport.DialContext(ctx, network, address)
	if err == nil && d.TLS {
		connection, err = d.secure(ctx, connection, address)
	}
	if !errors.Is(err, context.Canceled) { // A cancellation says nothing about the network.
		d.failed.Store(&err)
	}
	return connection, err
}

func (d *Dialer) secure(ctx context.Context, connection net.Conn, address string) (net.Conn, error) {
	settings := d.Transport.TLSClientConfig.Clone()
	host, _, _ := net.SplitHostPort(address) // The address is valid, because it was dialed.
	settings.ServerName = cmp.Or(d.ServerName, host)
	// Libraries that connect in the background set no deadline, and would never try their next server.
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.HandshakeTimeout, defaultHandshakeTimeout))
	defer cancel()
	secured := tls.Client(connection, settings)
	if err := secured.HandshakeContext(ctx); err != nil {
		connection.Close()
		if errors.Is(err, context.DeadlineExceeded) { // Libraries would take that for the end of their own context.
			err = &net.OpError{Op: "TLS handshake", Net: "tcp", Addr: connection.RemoteAddr(), Err: os.ErrDeadlineExceeded}
		}
		return nil, err
	}
	return secured, nil
}

// Explain returns the error of the last dial if that failed and err is nil or a timeout. Otherwise it returns err.
func (d *Dialer) Explain(err error) error {
	failed := d.failed.Load()
	if failed == nil || *failed == nil || err != nil && !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return fmt.Errorf("not connected: %w", *failed)
}

// TokenSource returns the current bearer token of a destination. Its errors contain no secret.
type TokenSource func(context.Context) (string, error)

// HTTPClient returns a client that follows no redirect, which would pass messages and credentials to another server.
func HTTPClient(transport *http.Transport) *http.Client {
	return &http.Client{
		Transport:     httpclient.Wrap(transport),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Oversized returns a permanent Refusal if the peer closed the connection during a message of more than limit bytes.
// Otherwise it returns err. Servers reject such a message before they have read all of it, and a reset can discard
// their response.
func Oversized(err error, size, limit int) error {
	if size <= limit || !endedByPeer(err) {
		return err
	}
	return Permanentf("%d bytes exceed the service's limit of %d: %s", size, limit, sender.Describe(err))
}

// endedByPeer reports whether an established connection was closed or reset by the other side. If net/http reads that
// before it has written all, it closes the connection itself, and writing fails with net.ErrClosed.
func endedByPeer(err error) bool {
	ends := []error{syscall.ECONNRESET, syscall.EPIPE, io.EOF, io.ErrUnexpectedEOF, net.ErrClosed}
	return slices.ContainsFunc(ends, func(end error) bool { return errors.Is(err, end) })
}
