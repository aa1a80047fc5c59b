package redis

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/gomodule/redigo/redis"
)

// pool keeps connections to a server, and to the nodes of its cluster. It is safe for concurrent use.
type pool struct {
	server    *url.URL
	transport *http.Transport
	maxIdle   int // for each node

	mu   sync.Mutex
	idle map[string][]*connection // by node
	node string                   // address in the last redirect; "" for that of the URL
}

type connection struct {
	redis.Conn
	socket net.Conn
}

// maxRedirects bounds how often a command follows MOVED.
const maxRedirects = 3

// do runs commands for one hash slot, and follows the redirects of a cluster.
func (p *pool) do(ctx context.Context, commands func(redis.Conn) error) error {
	node := p.lastNode()
	for n := 0; ; n++ {
		err := p.doAt(ctx, node, commands)
		if node = p.redirect(err); node == "" || n == maxRedirects {
			return err
		}
	}
}

// doAt runs commands on a connection to one node. They are interrupted when ctx ends.
func (p *pool) doAt(ctx context.Context, node string, commands func(redis.Conn) error) error {
	c, err := p.acquire(ctx, node)
	if err != nil {
		_ = p.close() // the URL's server knows the node's successor
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.socket.SetDeadline(time.Unix(1, 0)) })
	err = commands(c)
	if interrupted := !stop(); interrupted || c.Err() != nil || isFailover(err) {
		c.Close()
		_ = p.close() // idle connections lead to the same server
		return err
	}
	p.release(node, c)
	return err
}

func (p *pool) lastNode() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.node
}

// redirect returns and remembers the node in a reply such as "MOVED 3999 10.0.0.2:6379"; "" for other errors.
func (p *pool) redirect(err error) string {
	if errorCode(err) != "MOVED" {
		return ""
	}
	reply := err.Error()
	space, colon := strings.LastIndex(reply, " "), strings.LastIndex(reply, ":")
	if colon < space {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.node = net.JoinHostPort(cmp.Or(reply[space+1:colon], p.server.Hostname()), reply[colon+1:])
	return p.node
}

func (p *pool) acquire(ctx context.Context, node string) (c *connection, err error) {
	if c = p.popIdle(node); c != nil {
		return c, nil
	}
	c = &connection{}
	dial := func(ctx context.Context, network, address string) (_ net.Conn, err error) {
		c.socket, err = p.transport.DialContext(ctx, network, cmp.Or(node, address))
		return c.socket, err
	}
	c.Conn, err = redis.DialURLContext(ctx, p.server.String(),
		redis.DialTLSConfig(p.transport.TLSClientConfig), redis.DialContextFunc(dial))
	return c, err
}

func (p *pool) popIdle(node string) (c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if idle := p.idle[node]; len(idle) > 0 {
		c, p.idle[node] = idle[0], idle[1:]
	}
	return c
}

func (p *pool) release(node string, c *connection) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle[node]) >= p.maxIdle {
		c.Close()
		return
	}
	p.idle[node] = append(p.idle[node], c)
}

// close closes the idle connections and forgets redirects. The pool can be used again.
func (p *pool) close() (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, idle := range p.idle {
		for _, c := range idle {
			err = errors.Join(err, c.Close())
		}
	}
	clear(p.idle)
	p.node = ""
	return err
}

// errorCode returns the first word of an error reply; "" for other errors.
func errorCode(err error) string {
	reply, _ := errors.AsType[redis.Error](err)
	code, _, _ := strings.Cut(string(reply), " ")
	return code
}

// isFailover reports whether a server can't take writes. A former primary stays connected, and rejects them for ever.
func isFailover(err error) bool {
	switch errorCode(err) {
	case "READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS", "CLUSTERDOWN", "UNBLOCKED", "ASK", "TRYAGAIN":
		return true
	}
	return false
}
