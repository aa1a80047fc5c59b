package redis_test

import (
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/redis"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/brokers"
)

func TestSilentSentinelDelaysDeliveriesBySeconds(t *testing.T) {
	t.Parallel()
	primary := brokers.UseRedis(t)
	first := brokers.UseRedisSentinel(t, primary)
	brokers.UseRedisSentinel(t, primary)
	await.For(t, "the Sentinels know each other", func() bool {
		return len(do(t, first, "SENTINEL", "SENTINELS", "main").([]any)) == 1
	})
	var network brokers.Network
	sender := brokers.Sender(t, first.URL()+"&master=main", network.Through(redis.Open))
	brokers.Deliver(t, sender, brokers.Event(1, 0, "{}"))
	network.Silence(first.Address())
	do(t, primary, "CLIENT", "KILL", "TYPE", "normal") // Each new connection begins with a question to a Sentinel.
	brokers.DeliverWithin(t, 30*time.Second, sender, brokers.Event(1, 1, "{}"))
}

func TestPrimaryMayBeSlowerThanASentinel(t *testing.T) {
	t.Parallel()
	primary := brokers.UseRedis(t)
	s := brokers.Sender(t, brokers.UseRedisSentinel(t, primary).URL()+"&master=main", redis.Open)
	brokers.Deliver(t, s, brokers.Event(1, 0, "{}"))
	do(t, primary, "CLIENT", "PAUSE", 3000, "WRITE")
	result, err := s.Send(t.Context(), sender.Round{Event: brokers.Event(1, 1, "{}"), First: 1, Attempts: 1})
	if !result.Verdict.Delivered {
		t.Errorf("%+v, %v; want a delivery in one attempt", result, err)
	}
}
