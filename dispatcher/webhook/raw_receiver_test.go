package webhook

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"testing"
	"time"
)

// watched is the client's end of a connection. It signals reads and its closing.
type watched struct {
	*net.TCPConn
	read   chan struct{} // has room for one
	closed chan struct{}
	once   sync.Once
}

func (w *watched) Read(p []byte) (int, error) {
	n, err := w.TCPConn.Read(p)
	select {
	case w.read <- struct{}{}:
	default:
	}
	return n, err
}

func (w *watched) Close() error {
	defer w.once.Do(func() { close(w.closed) })
	return w.TCPConn.Close()
}

// corked sends several writes as one segment.
type corked struct {
	*net.TCPConn
	mu      sync.Mutex // the client can answer before flush returns, and the test then sends again
	on      bool
	pending []byte
}

func (c *corked) cork() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.on = true
}

func (c *corked) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.on {
		c.pending = append(c.pending, p...)
		return len(p), nil
	}
	return c.TCPConn.Write(p)
}

func (c *corked) flush() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.on = false
	_, _ = c.TCPConn.Write(c.pending) // the client may have closed the connection
	c.pending = nil
}

// link is one connection, seen from both ends.
type link struct {
	client *watched
	below  *corked
	server net.Conn // by TLS, or below itself
	served int
}

// send writes parts, of which each is a TLS record of its own, at once.
func (l *link) send(parts ...string) {
	l.below.cork()
	for _, part := range parts {
		_, _ = io.WriteString(l.server, part)
	}
	l.below.flush()
}

// step is what the receiver means by its answer to one request, and what it does besides.
type step struct {
	status int
	form   string
	size   int    // of the request's body
	drop   bool   // the connection ends once before the answer
	pause  bool   // the client reads half of the answer before the rest is sent
	after  string // what happens to the idle connection
}

var forms = map[string]func(status int) []string{
	"length": func(s int) []string { return []string{fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: 2\r\n\r\nok", s)} },
	"empty":  func(s int) []string { return []string{fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: 0\r\n\r\n", s)} },
	"trailer": func(s int) []string {
		return []string{fmt.Sprintf("HTTP/1.1 %d X\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nok\r\n0\r\nA: b\r\n\r\n", s)}
	},
	"hints first": func(s int) []string {
		return []string{fmt.Sprintf("HTTP/1.1 103 Early\r\n\r\nHTTP/1.1 %d X\r\nContent-Length: 2\r\n\r\nok", s)}
	},
	"says close": func(s int) []string {
		return []string{fmt.Sprintf("HTTP/1.1 %d X\r\nConnection: close\r\nContent-Length: 2\r\n\r\nok", s)}
	},
	"longer": func(s int) []string {
		return []string{fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: 2\r\n\r\nok, but HTTP/1.1 200 OK\r\n\r\n", s)}
	},
	"another after": func(s int) []string {
		return []string{fmt.Sprintf("HTTP/1.1 %d X\r\nContent-Length: 2\r\n\r\nok", s), unasked["200"]}
	},
}

var unasked = map[string]string{
	"200": "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
	"500": "HTTP/1.1 500 No\r\nContent-Length: 0\r\n\r\n",
	"408": "HTTP/1.0 408 Request Time-out\r\nCache-Control: no-cache\r\nConnection: close\r\n" +
		"Content-Type: text/html\r\n\r\n<html></html>\n",
	"hints":   "HTTP/1.1 103 Early Hints\r\n\r\n",
	"a byte":  "H",
	"garbage": "\r\n\r\n",
}

// receiver answers requests as their steps say, on connections that the test can see.
type receiver struct {
	listener net.Listener
	tls      *tls.Config // nil for plain TCP
	serving  sync.WaitGroup

	mu      sync.Mutex
	steps   []step
	dropped map[int]bool
	meant   map[int]string
	last    *link
}

func newReceiver(t *testing.T, secure *tls.Config) *receiver {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return &receiver{listener: listener, tls: secure, dropped: make(map[int]bool), meant: make(map[int]string)}
}

// dial opens a connection, and serves its other end. One is opened at a time.
func (r *receiver) dial() (net.Conn, error) {
	client, err := net.Dial("tcp", r.listener.Addr().String())
	if err != nil {
		return nil, err
	}
	server, err := r.listener.Accept()
	if err != nil {
		return nil, err
	}
	l := &link{
		client: &watched{TCPConn: client.(*net.TCPConn), read: make(chan struct{}, 1), closed: make(chan struct{})},
		below:  &corked{TCPConn: server.(*net.TCPConn)},
	}
	l.server = l.below
	if r.tls != nil {
		l.server = tls.Server(l.below, r.tls)
	}
	r.serving.Go(func() { r.serve(l) })
	return l.client, nil
}

func (r *receiver) serve(l *link) {
	defer l.below.Close()
	for reader := bufio.NewReader(l.server); ; l.served++ {
		request, err := http.ReadRequest(reader)
		if err != nil {
			return
		}
		if _, err := io.Copy(io.Discard, request.Body); err != nil {
			return
		}
		n, err := strconv.Atoi(request.Header.Get("Idempotency-Key"))
		if err != nil {
			return
		}
		r.mu.Lock()
		s := r.steps[n]
		r.last = l
		r.meant[n] = fmt.Sprint(s.status)
		drop := s.drop && !r.dropped[n]
		if r.dropped[n] = true; drop && l.served == 0 {
			r.meant[n] = "no answer" // only a kept connection can have ended before the request came
		}
		r.mu.Unlock()
		if drop {
			return
		}
		answer := forms[s.form](s.status)
		if s.pause {
			select {
			case <-l.client.read:
			default:
			}
			half := len(answer[0]) / 2
			l.send(answer[0][:half])
			select {
			case <-l.client.read:
			case <-l.client.closed:
				return
			}
			answer[0] = answer[0][half:]
		}
		l.send(answer...)
	}
}

// disturb does to the idle connection what the step says, and returns when the client has closed it.
func (r *receiver) disturb(s step) error {
	r.mu.Lock()
	l := r.last
	r.mu.Unlock()
	glued := s.form == "longer" || s.form == "another after"
	switch text := unasked[s.after]; {
	case s.after == "nothing" && !glued, s.form == "says close":
		return nil
	case s.after == "end":
		l.below.Close()
	case s.after == "reset":
		_ = l.below.SetLinger(0) // the client may have closed the connection
		l.below.Close()
	case text != "":
		l.send(text)
	}
	select {
	case <-l.client.closed:
		return nil
	case <-time.After(30 * time.Second):
		return fmt.Errorf("after %+v the connection stays open", s)
	}
}
