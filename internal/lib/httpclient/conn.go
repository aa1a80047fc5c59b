package httpclient

import (
	"bytes"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// maxQueued is the number of queued bytes from which Write waits.
const maxQueued = 64 << 10

var queues = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// conn is a connection of a Transport, below TLS.
//
// With HTTP/2, it combines the writes of concurrent requests into one system call, where net/http would make two for
// each request. It then queues writes for a goroutine that runs while there are any. As with the kernel's buffer, a
// successful Write doesn't mean that the bytes have arrived: only a response does. `make bench` shows the effect.
type conn struct {
	net.Conn
	closed    func()
	coalesces atomic.Bool

	readsEnded chan struct{}
	endReads   func() // closes readsEnded

	mu       sync.Mutex
	written  sync.Cond     // It is signaled after each system call.
	queued   *bytes.Buffer // from queues; nil if nothing is queued
	flushing bool
	err      error
}

func newConn(dialed net.Conn, closed func()) *conn {
	c := &conn{Conn: dialed, closed: closed, readsEnded: make(chan struct{})}
	c.written.L, c.endReads = &c.mu, sync.OnceFunc(func() { close(c.readsEnded) })
	return c
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.endReads()
	} else if !c.coalesces.Load() { // One read of HTTP/2 has many responses already.
		nextStage()
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	if !c.coalesces.Load() {
		return c.writeDirectly(p)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && c.queued != nil && c.queued.Len() >= maxQueued {
		c.written.Wait()
	}
	if c.err != nil {
		return 0, c.err
	}
	if c.queued == nil {
		c.queued = queues.Get().(*bytes.Buffer)
	}
	c.queued.Write(p)
	if !c.flushing {
		c.flushing = true
		go c.flush()
	}
	return len(p), nil
}

// maxCloseWait limits the waits at the end of a connection.
const maxCloseWait = 250 * time.Millisecond

// writeDirectly holds an error back until the reader has ended. A server may answer 413 and close the connection
// before it has read the request, and net/http reports whichever it sees first. The error would look like an outage.
func (c *conn) writeDirectly(p []byte) (int, error) {
	nextStage()
	n, err := c.Conn.Write(p)
	if err != nil {
		select {
		case <-c.readsEnded:
		case <-time.After(maxCloseWait):
		}
	}
	return n, err
}

func (c *conn) flush() {
	runtime.Gosched() // This lets runnable requests add their frames.
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && c.queued != nil {
		chunk := c.queued
		c.queued = nil
		c.mu.Unlock()
		_, err := c.Conn.Write(chunk.Bytes())
		chunk.Reset()
		queues.Put(chunk)
		if err != nil {
			c.Conn.Close() // This fails the requests that wait for a response.
		}
		c.mu.Lock()
		c.err = err
		c.written.Broadcast()
	}
	c.flushing = false
}

// Close gives queued bytes, such as the last message of TLS, a moment to be written.
func (c *conn) Close() error {
	c.endReads()
	defer c.closed()
	defer time.AfterFunc(maxCloseWait, func() { c.Conn.Close() }).Stop()
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.flushing {
		c.written.Wait()
	}
	return c.Conn.Close()
}
