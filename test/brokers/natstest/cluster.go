package natstest

import (
	"context"
	"errors"
	"net/url"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/cdc-relay/cdc-relay/internal/lib/freeport"
	"github.com/cdc-relay/cdc-relay/test/brokers"
)

// NATSCluster has three nodes, each with a replica of the stream. As a Broker it is the stream's initial leader.
type NATSCluster struct{ *NATS }

// UseNATSCluster starts a cluster for one test.
func UseNATSCluster(t *testing.T) (c NATSCluster) {
	t.Helper()
	nodes := make(map[string]*NATS)
	var routes []*url.URL
	for _, name := range []string{"a", "b", "c"} {
		port, err := freeport.Reserve()
		brokers.Require(t, err)
		routePort, err := freeport.Reserve()
		brokers.Require(t, err)
		routes = append(routes, &url.URL{Scheme: "nats", Host: brokers.Local(routePort)})
		nodes[name] = &NATS{options: &server.Options{
			ServerName: name, Host: "127.0.0.1", Port: port, JetStream: true, StoreDir: t.TempDir(), NoSigs: true, NoLog: true,
			Cluster: server.ClusterOpts{Name: "test", Host: "127.0.0.1", Port: routePort},
		}}
	}
	for _, node := range nodes {
		node.options.Routes = routes
		t.Cleanup(node.Stop)
		brokers.Require(t, node.start())
	}
	create := func(client jetstream.JetStream) error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second) // A cluster without a leader doesn't respond.
		defer cancel()
		settings := jetstream.StreamConfig{Name: "EVENTS", Subjects: []string{"events.>"}, Replicas: 3}
		stream, err := client.CreateStream(ctx, settings)
		if err != nil {
			return err
		}
		if c.NATS = nodes[stream.CachedInfo().Cluster.Leader]; c.NATS == nil {
			return errors.New("the stream has no leader")
		}
		return nil
	}
	brokers.Require(t, brokers.Retry(t.Context(), "the cluster", func() error { return nodes["a"].Use(create) }))
	return c
}

// Messages implements brokers.Broker. It waits for a restarted node to join the cluster.
func (c NATSCluster) Messages(ctx context.Context) (all []brokers.Message, err error) {
	err = brokers.Retry(ctx, "the cluster", func() (err error) {
		all, err = c.NATS.Messages(ctx)
		return err
	})
	return all, err
}
