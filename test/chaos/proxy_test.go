package chaos

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// proxy stands between the relays and Postgres. It is safe for concurrent use.
type proxy struct {
	address, server string

	mu        sync.Mutex
	links     []*link // in the order in which they were opened
	cut       bool
	countdown int  // requests until one is silenced; 0 for none
	forwarded bool // That request still reaches the server, so only its reply is lost.
	silenced  int
}

// link is one connection through the proxy. A silent link reads and drops all bytes, as a load balancer may do. Neither
// side learns that the other has closed its connection, so the server keeps the session with its locks.
type link struct {
	client, server net.Conn
	silent         atomic.Bool
}

func newProxy(t *testing.T, server string) *proxy {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	p := &proxy{address: listener.Addr().String(), server: server}
	go func() {
		for client, err := listener.Accept(); err == nil; client, err = listener.Accept() {
			go p.serve(client)
		}
	}()
	return p
}

func (p *proxy) serve(client net.Conn) {
	defer client.Close()
	server, err := net.Dial("tcp", p.server)
	if err != nil {
		return
	}
	defer server.Close()
	l := &link{client: client, server: server}
	if !p.add(l) {
		return
	}
	defer p.remove(l)
	var directions sync.WaitGroup
	directions.Go(func() { l.copy(server, client, func() bool { return p.passesRequest(l) }) })
	directions.Go(func() { l.copy(client, server, func() bool { return !l.silent.Load() }) })
	directions.Wait()
}

// copy forwards the data for which passes returns true, until from is closed.
func (l *link) copy(to, from net.Conn, passes func() bool) {
	buffer := make([]byte, 32<<10)
	for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
		if passes() {
			_, _ = to.Write(buffer[:n]) // The other direction notices a closed connection.
		}
	}
	if !l.silent.Load() {
		to.Close()
	}
}

func (p *proxy) passesRequest(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l.silent.Load() {
		return false
	}
	if p.countdown == 0 {
		return true
	}
	p.countdown--
	if p.countdown > 0 {
		return true
	}
	p.silence(l)
	return p.forwarded
}

func (p *proxy) add(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.cut {
		p.links = append(p.links, l)
	}
	return !p.cut
}

func (p *proxy) remove(l *link) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.links = slices.DeleteFunc(p.links, func(other *link) bool { return other == l })
}

// silence needs mu. The link leaves the list, so that no cut ends it.
func (p *proxy) silence(l *link) {
	l.silent.Store(true)
	p.silenced++
	p.links = slices.DeleteFunc(p.links, func(other *link) bool { return other == l })
}

// silenceOpen silences the connection that a random number selects. It returns false if none is open.
func (p *proxy) silenceOpen(random int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.links) == 0 {
		return false
	}
	p.silence(p.links[random%len(p.links)])
	return true
}

// silenceAtRequest silences the connection that sends the nth request from now on.
func (p *proxy) silenceAtRequest(n int, forwarded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.countdown, p.forwarded = n, forwarded
}

// counts returns how many connections were silenced, and whether one is about to be.
func (p *proxy) counts() (silenced int, pending bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.silenced, p.countdown > 0
}

// setCut breaks all connections that aren't silent and closes new ones at once, or ends that.
func (p *proxy) setCut(cut bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cut = cut
	for _, l := range p.links {
		l.client.Close()
		l.server.Close()
	}
}
