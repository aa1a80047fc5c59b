package http1

import (
	"bufio"
	"cmp"
	"container/list"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// conn is a connection. It has one exchange at a time.
type conn struct {
	net.Conn
	socket    *socket // It lies below Conn, which may be TLS.
	client    *Client
	opened    time.Time
	idleSince time.Time // It is zero until the connection is first idle.
	headLeft  int64     // This many more bytes of a response's header may be read.

	*buffers // They are nil while the connection is idle.

	listed *list.Element // This is the entry in Shared while the connection is idle.

	sent     bool        // Writing the request has begun.
	answered bool        // At least one byte of the response has arrived.
	lastPart atomic.Bool // The last part of a large request is being written.

	watched <-chan struct{} // This is the Done channel of the context that watch observes.
	unwatch func() bool
	broken  atomic.Bool
}

func newConn(c *Client, top net.Conn, below *socket) *conn {
	return &conn{Conn: top, socket: below, client: c, opened: c.o.Now()}
}

// buffers are needed only by a connection that is in use.
type buffers struct {
	read  *bufio.Reader
	write []byte
}

var bufferPool = sync.Pool{New: func() any { return &buffers{read: bufio.NewReaderSize(nil, 4<<10)} }}

// maxReused is the capacity up to which a write buffer is reused.
const maxReused = 64 << 10

func (c *conn) releaseBuffers() {
	b := c.buffers
	if b == nil {
		return
	}
	c.buffers = nil
	b.read.Reset(nil)
	if cap(b.write) > maxReused {
		b.write = nil
	}
	bufferPool.Put(b)
}

// responseReader reads from a connection, and limits the length of a header.
type responseReader struct{ *conn }

var errHeaderTooLong = errors.New("the response's header is too long")

// Read implements io.Reader.
func (r responseReader) Read(p []byte) (int, error) {
	if r.headLeft == 0 {
		return 0, errHeaderTooLong
	}
	n, err := r.Conn.Read(p[:min(int64(len(p)), r.headLeft)])
	r.answered = r.answered || n > 0
	r.headLeft -= int64(n)
	return n, err
}

// watch makes the end of ctx break the connection. Most exchanges of a connection have the same context, which is
// watched only once. It returns false if the previous context has ended.
func (c *conn) watch(ctx context.Context) bool {
	if done := ctx.Done(); done != c.watched {
		if c.unwatch != nil && !c.unwatch() {
			return false
		}
		c.watched, c.unwatch = done, nil
		if done != nil {
			c.unwatch = context.AfterFunc(ctx, func() {
				c.broken.Store(true)
				_ = c.SetDeadline(time.Unix(1, 0)) // If this fails, the connection is already closed.
			})
		}
	}
	return true
}

// Close closes the connection.
func (c *conn) Close() error {
	if c.unwatch != nil {
		c.unwatch()
	}
	return c.Conn.Close()
}

// errStale means that an idle connection had unrequested bytes, or a response to an earlier request. The request must
// use another connection.
var errStale = errors.New("the idle connection had an unrequested response")

var errUnanswered = errors.New("the server closed the connection without a response")

// exchange writes a request and reads the header of its response.
func (c *conn) exchange(ctx context.Context, r *Request, until time.Time) (*http.Response, error) {
	reused := !c.idleSince.IsZero()
	c.sent, c.answered = false, false
	if c.buffers == nil {
		c.buffers = bufferPool.Get().(*buffers)
		c.read.Reset(responseReader{c})
	}
	if reused && (c.read.Buffered() > 0 || !c.socket.isQuiet(c.Conn)) {
		return nil, errStale
	}
	if !c.watch(ctx) {
		return nil, errors.New("the connection's last request was canceled")
	}
	if err := c.SetDeadline(until); err != nil {
		return nil, err
	}
	if c.broken.Load() { // The deadline above may have replaced the one that watch set.
		return nil, timeoutOr(ctx, until, errors.New("the context has ended"))
	}
	c.sent = true
	written, err := c.send(r)
	if errors.Is(err, errLineBreak) {
		return nil, err
	}
	if err != nil && (reused || c.broken.Load()) {
		return nil, timeoutOr(ctx, until, err) // Any readable bytes were sent before the request.
	}
	// A server may have responded, and closed the connection, before it had read the whole request.
	response, err := c.receive(err)
	if err == nil && reused && c.precedes(response, written != nil) {
		err = errStale
	}
	if err == nil {
		response.Body = &body{
			ReadCloser: response.Body, ctx: ctx, until: until, conn: c, written: written, reusable: !response.Close,
		}
		return response, nil
	}
	if written != nil {
		c.Close() // This ends the background write.
		<-written
	}
	return nil, timeoutOr(ctx, until, err)
}

// precedes reports whether a response on a kept connection doesn't belong to the request: it was complete before the
// last part of the request was written, or it is the 408 by which a server ends an idle connection.
// https://www.rfc-editor.org/rfc/rfc9110#status.408
func (c *conn) precedes(response *http.Response, large bool) bool {
	return large && !c.lastPart.Load() || response.StatusCode == http.StatusRequestTimeout && response.Close
}

// timeoutOr returns the error of the context, or of the deadline, if that has ended the exchange, and err otherwise.
func timeoutOr(ctx context.Context, until time.Time, err error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// The connection has the same deadline, but the parser may report it as another error.
	if !until.IsZero() && !time.Now().Before(until) {
		return context.DeadlineExceeded
	}
	return err
}

// maxInline is the size of the largest body that is written before the response is read. It fits into the socket's
// buffer, so that writing doesn't block if a server responds without reading.
const maxInline = 16 << 10

// send writes the request. A goroutine writes a large one, and sends its error to the channel.
func (c *conn) send(r *Request) (written chan error, err error) {
	if c.write, err = r.appendHeader(c.write[:0], c.client); err != nil {
		return nil, err
	}
	if len(r.Body) <= maxInline {
		c.write = append(c.write, r.Body...)
		return nil, c.put(c.write)
	}
	written = make(chan error, 1)
	c.lastPart.Store(false)
	go func() {
		last := len(r.Body) - maxInline
		err := c.put(c.write, r.Body[:last])
		if err == nil {
			c.lastPart.Store(true)
			err = c.put(r.Body[last:])
		}
		written <- err
	}()
	return written, nil
}

func (c *conn) put(parts ...[]byte) error {
	for _, part := range parts {
		if _, err := c.Write(part); err != nil {
			return fmt.Errorf("write the request: %w", err)
		}
	}
	return nil
}

// receive reads the header of the response. It returns writeError if there is none.
func (c *conn) receive(writeError error) (*http.Response, error) {
	for {
		c.headLeft = cmp.Or(c.client.o.MaxHeaderBytes, math.MaxInt64)
		response, err := http.ReadResponse(c.read, nil)
		switch {
		case err != nil && writeError != nil:
			return nil, writeError
		case (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) && !c.answered:
			return nil, errUnanswered
		case err != nil:
			return nil, fmt.Errorf("read the response: %w", err)
		case response.StatusCode == http.StatusSwitchingProtocols:
			return nil, errors.New("the server sent an unrequested 101 Switching Protocols")
		case response.StatusCode < 200:
			continue // The final response follows.
		}
		c.headLeft = math.MaxInt64 // The body has no limit here.
		return response, nil
	}
}
