package redis

import (
	"testing"

	"github.com/redis/go-redis/v9"
)

// Redis has only database 0 in a cluster, so its server can't show this.
func TestG1EachNodeOfAClusterGetsTheDatabase(t *testing.T) {
	t.Parallel()
	c := newCluster(&redis.UniversalOptions{Addrs: []string{"127.0.0.1:1"}, DB: 1}, 0, true)
	defer c.Close()
	node := c.Options().NewClient(&redis.Options{Addr: "127.0.0.1:1"})
	defer node.Close()
	if got := node.Options().DB; got != 1 {
		t.Errorf("a node's client selects the database %d", got)
	}
}
