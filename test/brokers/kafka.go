package brokers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka is an in-process cluster that speaks Kafka's protocol. Its topic "events" has four partitions.
type Kafka struct{ cluster *kfake.Cluster }

// StartKafka starts a server whose topic takes batches of at most limit bytes.
func StartKafka(limit string, options ...kfake.Opt) (*Kafka, error) {
	cluster, err := kfake.NewCluster(append(options,
		kfake.NumBrokers(2), kfake.SeedTopics(4, "events"),
		kfake.BrokerConfigs(map[string]string{"message.max.bytes": limit}),
	)...)
	if err != nil {
		return nil, err
	}
	return &Kafka{cluster}, nil
}

// URL implements Broker.
func (b *Kafka) URL() string {
	all := b.cluster.ListenAddrs()
	return "kafka://" + all[0] + "," + all[1] + "/events"
}

// Restart implements Broker. It closes connections during produce requests, and moves the partitions to other brokers.
func (b *Kafka) Restart(context.Context) error {
	for partition := range int32(4) {
		if err := b.cluster.MoveTopicPartition("events", partition, 1-b.cluster.LeaderFor("events", partition)); err != nil {
			return err
		}
	}
	var cut atomic.Int32
	b.cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		if cut.Add(1) <= 3 {
			b.cluster.KeepControl()
			return nil, errors.New("cut"), true
		}
		return nil, nil, false
	})
	return nil
}

// Hang makes the cluster accept records without responding, until the returned function is called.
func (b *Kafka) Hang() (answer func()) {
	wait := make(chan struct{})
	b.cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		b.cluster.SleepControl(func() { <-wait })
		return nil, nil, false
	})
	return sync.OnceFunc(func() { close(wait) })
}

// RefusedLogin makes the cluster accept any SASL login. During the fault, it refuses logins and closes connections.
func (b *Kafka) RefusedLogin() Fault {
	var refuses atomic.Bool
	refusal := errors.New("invalid credentials")
	b.RequireToken(func(string, string) (time.Time, error) {
		if refuses.Load() {
			return time.Time{}, refusal
		}
		return time.Now().Add(time.Hour), nil
	})
	b.cluster.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		b.cluster.KeepControl()
		if refuses.Load() {
			return nil, refusal, true
		}
		return nil, nil, false
	})
	return WhileSet(&refuses, refusal.Error(), func() {})
}

// Answers returns a fault in which the cluster answers some requests with an error code.
func (b *Kafka) Answers(f kfake.Fault) Fault {
	f.Count = -1
	return Fault{Error: f.Err.Message, Begin: func() func() { return b.cluster.Fault(f).Remove }}
}

// Recreate creates a topic, and first deletes it if it exists.
func (b *Kafka) Recreate(t *testing.T, topic string) {
	t.Helper()
	if b.cluster.TopicInfo(topic) != nil {
		Require(t, b.cluster.DeleteTopic(topic))
	}
	Require(t, b.cluster.CreateTopic(topic, 4, nil))
}

// Compact replaces the topic "events" with one that keeps only the last record of each key.
func (b *Kafka) Compact(t *testing.T) {
	t.Helper()
	Require(t, b.cluster.DeleteTopic("events"))
	Require(t, b.cluster.CreateTopic("events", 4, map[string]string{"cleanup.policy": "compact"}))
}

// Stop implements Broker.
func (b *Kafka) Stop() { b.cluster.Close() }

// Records returns the records of each partition in their order.
func (b *Kafka) Records(ctx context.Context) (all []*kgo.Record, err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(b.cluster.ListenAddrs()...), kgo.ConsumeTopics("events"))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	stored := 0
	for _, partition := range b.cluster.PartitionInfos("events") {
		stored += int(partition.HighWatermark)
	}
	for len(all) < stored && err == nil {
		fetches := client.PollFetches(ctx)
		all, err = append(all, fetches.Records()...), fetches.Err()
	}
	return all, err
}

// Messages implements Broker.
func (b *Kafka) Messages(ctx context.Context) (all []Message, err error) {
	records, err := b.Records(ctx)
	for _, r := range records {
		header := make(map[string]string)
		for _, h := range r.Headers {
			header[h.Key] = string(h.Value)
		}
		all = append(all, Message{header, r.Value})
	}
	return all, err
}
