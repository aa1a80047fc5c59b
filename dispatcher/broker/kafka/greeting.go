package kafka

import (
	"context"
	"net"
	"time"
)

// greetingTimeout is how long a broker may take for the TLS handshake, and for its first response. That is always the
// list of API versions, which takes no work. The client would wait 10 s, and again for each request that it happens to
// send to a silent broker. Its own option would shorten the time for writing large batches too.
const greetingTimeout = 3 * time.Second

// dial opens a connection that fails if the broker sends nothing within greetingTimeout.
func (p *Publisher) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := p.dialer.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	// The client handles a time-out by trying the next broker.
	timer := time.AfterFunc(greetingTimeout, func() { _ = conn.SetDeadline(time.Now()) })
	return greetedConn{conn, timer}, nil
}

// greetedConn stops a timer when data arrives.
type greetedConn struct {
	net.Conn
	timer *time.Timer
}

func (c greetedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.timer.Stop()
	return n, err
}
