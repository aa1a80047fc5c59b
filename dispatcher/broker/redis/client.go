package redis

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
)

// go-redis has one global logger, which would write plain text between the relay's JSON lines.
func init() { logging.Disable() }

// client connects to the URL's server. A URL doesn't say whether that server belongs to a cluster, so client changes
// to the cluster client of go-redis at the first redirect. It is safe for concurrent use.
type client struct {
	target
	options *redis.UniversalOptions
	direct  *redis.Client // connects to the URL's server, or to the primary that its Sentinel names

	mu      sync.Mutex
	cluster *cluster // nil before the first redirect
	closed  bool
}

// noTimeout replaces the time-outs of go-redis.
const noTimeout = time.Hour

func newClient(t target, transport *http.Transport) *client {
	c := &client{target: t}
	c.options = &redis.UniversalOptions{
		Addrs: []string{net.JoinHostPort(t.host, t.port)}, DB: t.database, Username: t.user, Password: t.password,
		MasterName: t.master, SentinelUsername: t.user, SentinelPassword: t.password,
		Dialer: t.dialer(transport),
		// These settings avoid commands that need further permissions.
		Protocol: 2, DisableIdentity: true,
		// broker.Sender retries. A retry here would repeat the successful entries of a pipeline.
		MaxRetries: -1, DialerRetries: 1,
		// The caller's context and the transport have the real timeouts.
		ContextTimeoutEnabled: true, ReadTimeout: noTimeout, PoolTimeout: noTimeout, DialTimeout: time.Minute,
		// A former primary can keep its connections open after the URL's host name has moved to its successor.
		ConnMaxLifetime: time.Minute,
		PoolSize:        64,
	}
	if t.master == "" {
		c.direct = redis.NewClient(c.options.Simple())
	} else {
		c.direct = newSentinelClient(c.options.Failover())
	}
	c.direct.AddHook(hooks{replicas: t.replicas})
	return c
}

// sentinelTimeout is how long a Sentinel may take to answer. It answers from memory, and others can replace it.
const sentinelTimeout = time.Second

// newSentinelClient returns a client of the primary that the Sentinels name. Before each new connection, go-redis asks
// its current Sentinel up to twice. Then it asks all of them, and waits for the slowest. So a silent one delays it by a
// few times sentinelTimeout, once. The options apply to the primary too, which gets its own time-out afterwards.
func newSentinelClient(options *redis.FailoverOptions) *redis.Client {
	options.ReadTimeout, options.WriteTimeout = sentinelTimeout, sentinelTimeout
	return redis.NewFailoverClient(options).WithTimeout(noTimeout)
}

// dialer connects through the transport, which enforces the rules for private networks. Every node's certificate must
// be valid for the URL's host, because clusters and Sentinels announce IP addresses.
func (t target) dialer(transport *http.Transport) func(context.Context, string, string) (net.Conn, error) {
	dialer := &broker.Dialer{Transport: transport, TLS: t.tls, ServerName: t.host}
	if t.master != "" {
		dialer.HandshakeTimeout = 2 * sentinelTimeout // A handshake takes two round trips.
	}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if strings.HasPrefix(address, ":") { // A node that doesn't know its address announces only a port.
			address = net.JoinHostPort(t.host, address[1:])
		}
		return dialer.DialContext(ctx, network, address)
	}
}

// run calls commands, and calls it again with the cluster client if it returns the first redirect. go-redis doesn't
// interrupt a read when ctx is canceled, so commands runs in a goroutine, which ends at ctx's deadline or with close.
func run[T any](ctx context.Context, c *client, commands func(redis.UniversalClient) (T, error)) (T, error) {
	var result T
	done := make(chan error, 1)
	go func() {
		done <- c.route(ctx, func(server redis.UniversalClient) (err error) {
			result, err = commands(server)
			return err
		})
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return *new(T), ctx.Err()
	}
}

func (c *client) route(ctx context.Context, commands func(redis.UniversalClient) error) error {
	c.mu.Lock()
	cluster := c.cluster
	c.mu.Unlock()
	if cluster == nil {
		if err := commands(c.direct); !isRedirect(err) {
			return err
		}
		if cluster = c.joinCluster(ctx); cluster == nil {
			return redis.ErrClosed
		}
	}
	return commands(cluster.ClusterClient)
}

// joinCluster returns nil after close.
func (c *client) joinCluster(ctx context.Context) *cluster {
	//lint:ignore SA1019 The cluster client sends this command, so the user needs the permission for it.
	canReadSlots := c.direct.ClusterSlots(ctx).Err() == nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cluster == nil && !c.closed {
		c.cluster = newCluster(c.options, c.replicas, canReadSlots)
	}
	return c.cluster
}

func (c *client) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	c.closed = true
	if c.cluster == nil {
		return c.direct.Close()
	}
	return errors.Join(c.direct.Close(), c.cluster.Close())
}

// nodeOf returns the server that stores a key, for commands that have no key.
func nodeOf(ctx context.Context, server redis.UniversalClient, key string) redis.UniversalClient {
	if cluster, ok := server.(*redis.ClusterClient); ok {
		if node, err := cluster.MasterForKey(ctx, key); err == nil {
			return node
		}
	}
	return server
}

// errorCode returns the first word of an error reply, or "" for other errors.
func errorCode(err error) string {
	reply, ok := errors.AsType[redis.Error](err)
	if !ok {
		return ""
	}
	code, _, _ := strings.Cut(reply.Error(), " ")
	return code
}

func isRedirect(err error) bool {
	code := errorCode(err)
	return code == "MOVED" || code == "ASK"
}

// isFailover reports whether a server rejects writes because its role or its cluster is changing.
func isFailover(err error) bool {
	switch errorCode(err) {
	case "READONLY", "LOADING", "MASTERDOWN", "NOREPLICAS", "CLUSTERDOWN", "UNBLOCKED", "MOVED", "ASK", "TRYAGAIN":
		return true
	}
	return errors.Is(err, redis.ErrClosed) // go-redis closes the client of a node that has left the cluster.
}
