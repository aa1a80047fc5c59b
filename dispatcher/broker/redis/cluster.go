package redis

import (
	"cmp"
	"context"
	"fmt"
	"sync"

	"github.com/redis/go-redis/v9"
)

const hashSlots = 16384

// cluster is the cluster client of go-redis, with two additions. It reloads the slots after a node has failed, which
// go-redis does only once a minute. And if the user may not run CLUSTER SLOTS, it takes the slots from redirects, so
// that a destination needs only +xadd, and +asking while a slot moves.
type cluster struct {
	*redis.ClusterClient
	seed string // This is the address in the URL.

	mu     sync.Mutex
	owners map[int]string // It maps a slot to the address in its last MOVED reply.
}

func newCluster(all *redis.UniversalOptions, replicas int, canReadSlots bool) *cluster {
	options := all.Cluster()
	options.NewClient = func(node *redis.Options) *redis.Client {
		node.DB = all.DB // go-redis leaves it out, but a cluster of Valkey 9 has several databases.
		return redis.NewClient(node)
	}
	c := &cluster{seed: options.Addrs[0], owners: make(map[int]string)}
	options.DisableRoutingPolicies = true // They need the permission for COMMAND.
	if !canReadSlots {
		options.ClusterSlots = c.redirectedSlots
	}
	c.ClusterClient = redis.NewClusterClient(options)
	c.OnNewNode(func(node *redis.Client) { node.AddHook(hooks{replicas: replicas, observe: c.observe}) })
	return c
}

// observe receives the error of each command that a node ran.
func (c *cluster) observe(ctx context.Context, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch errorCode(err) {
	case "MOVED":
		var slot int
		var address string
		if _, err := fmt.Sscanf(err.Error(), "MOVED %d %s", &slot, &address); err == nil {
			c.owners[slot] = address
		}
	case "", "CLUSTERDOWN": // The node is unreachable, or cut off from the others.
		clear(c.owners)
	default:
		return
	}
	c.ReloadState(ctx) // It doesn't block.
}

// redirectedSlots assigns each slot to the node that redirects have named, or else to the URL's server.
func (c *cluster) redirectedSlots(context.Context) (ranges []redis.ClusterSlot, _ error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for slot := range hashSlots {
		owner := cmp.Or(c.owners[slot], c.seed)
		if last := len(ranges) - 1; last >= 0 && ranges[last].Nodes[0].Addr == owner {
			ranges[last].End = slot
		} else {
			ranges = append(ranges, redis.ClusterSlot{Start: slot, End: slot, Nodes: []redis.ClusterNode{{Addr: owner}}})
		}
	}
	return ranges, nil
}
