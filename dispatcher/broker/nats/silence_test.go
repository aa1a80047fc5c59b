package nats_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/nats"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/natstest"
	"github.com/cdc-relay/cdc-relay/test/long"
)

func TestSilentNodeIsReplacedWithinSeconds(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cluster := natstest.UseNATSCluster(t)
	var network brokers.Network
	sender := brokers.Sender(t, cluster.URL(), network.Through(nats.Open))
	brokers.Deliver(t, sender, brokers.Event(1, 0, "{}"))
	network.Silence(cluster.Address())
	brokers.DeliverWithin(t, 45*time.Second, sender, brokers.Event(1, 1, "{}"))
}
