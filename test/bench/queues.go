package main

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"time"

	"github.com/google/uuid"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/natstest"
)

const (
	maxBytes  = 1 << 20 // of a message
	producers = 64      // as many as the relay has messages under way
)

// produce publishes one message and waits for the acknowledgement.
type produce func(ctx context.Context, id, body string) error

// attributes have the same lengths as those that the relay sends with an event.
var attributes = [][2]string{
	{"webhook-id", uuid.NewString()},
	{"webhook-timestamp", "1796030400"},
	{"webhook-signature", "v1," + strings.Repeat("s", 44)},
	{"content-type", "application/json"},
	{"cdc-relay-event-type", "order.changed"},
	{"cdc-relay-aggregate-type", "order"},
	{"cdc-relay-aggregate-id", uuid.NewString()},
	{"cdc-relay-lsn", "0/1CB4DB0/343"},
	{"cdc-relay-attempt", "1"},
}

// queues compares the drain into queues with the libraries' own producers, each of which has
// one message under way, as an aggregate has.
func (b *bench) queues(ctx context.Context, name string, g *goals) error {
	events := b.events / 2
	for _, kind := range []struct {
		name  string
		start func() (brokers.Broker, error)
		bare  func(ctx context.Context, url string) (produce, func(), error)
	}{
		{"nats", func() (brokers.Broker, error) { return natstest.StartNATS(ctx, maxBytes) }, bareNATS},
		{"kafka", func() (brokers.Broker, error) { return brokers.StartKafka(fmt.Sprint(maxBytes)) }, bareKafka},
		{"redis", func() (brokers.Broker, error) { return brokers.StartRedis(ctx, fmt.Sprint(maxBytes)) }, bareRedis},
		{"rabbitmq", func() (brokers.Broker, error) { return brokers.StartRabbitMQ(ctx, maxBytes) }, bareRabbitMQ},
	} {
		q, err := kind.start()
		if err != nil {
			return err
		}
		bare, err := produced(ctx, q, kind.bare, events)
		var relay speed
		if err == nil {
			relay, err = b.drainInto(ctx, name+"_"+kind.name, kind.name, q, events)
		}
		q.Stop()
		if err != nil {
			return fmt.Errorf("%s: %w", kind.name, err)
		}
		g.least(fmt.Sprintf("drain into %s / its library's bare producer", kind.name), 0.6, relay.rate/bare.rate)
		g.figure(fmt.Sprintf("drain into %s, events/s", kind.name), "%.0f", relay.rate)
		g.figure(fmt.Sprintf("bare producer into %s, messages/s", kind.name), "%.0f", bare.rate)
		// The rate that the CPUs allow, given the measured cost of the bare producer and Postgres.
		most := float64(runtime.NumCPU()) / (bare.cost + relay.cost).Seconds()
		g.figure(
			fmt.Sprintf("drain into %s / bare producer, by a relay that costs nothing", kind.name), "%.2f", most/bare.rate,
		)
	}
	return nil
}

// speed is messages per second and CPU time per message.
type speed struct {
	rate float64
	cost time.Duration
}

func tookEach(events int, took, used time.Duration) speed {
	return speed{rate: float64(events) / took.Seconds(), cost: used / time.Duration(events)}
}

// produced measures a bare producer, with its server.
func produced(
	ctx context.Context, q brokers.Broker, open func(context.Context, string) (produce, func(), error), events int,
) (p speed, err error) {
	one, done, err := open(ctx, q.URL())
	if err != nil {
		return p, err
	}
	defer done()
	idle, err := machineIdle()
	if err != nil {
		return p, err
	}
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	for range producers {
		group.Go(func() error {
			for range events / producers {
				if err := one(ctx, uuid.NewString(), payload); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return p, err
	}
	took := time.Since(began)
	after, err := machineIdle()
	return tookEach(events, took, took*time.Duration(runtime.NumCPU())-(after-idle)), err
}

// drainInto drains a backlog into a queue, and measures that from when it streams. The cost is
// Postgres' alone.
func (b *bench) drainInto(ctx context.Context, name, kind string, q brokers.Broker, events int) (p speed, err error) {
	config := fmt.Sprintf(
		"destinations: [ { name: queue, kind: %s, url: %q, secrets: [ %s ], allow_private_networks: true } ]\n", kind,
		q.URL(), secret,
	)
	s, err := b.start(ctx, name, config)
	if err != nil {
		return p, err
	}
	defer func() { err = firstError(err, s.stop(ctx)) }()
	if err := s.end(); err != nil {
		return p, err
	}
	end, err := s.filled(ctx, events)
	if err != nil {
		return p, err
	}
	if err := s.launch(config); err != nil {
		return p, err
	}
	if err := s.awaitSlot(ctx); err != nil {
		return p, err
	}
	began := time.Now()
	used, err := b.postgresFor(func() error { return s.confirmed(ctx, end) })
	return tookEach(events, time.Since(began), used), err
}

func bareNATS(_ context.Context, url string) (produce, func(), error) {
	server, _, _ := strings.Cut(strings.TrimPrefix(url, "nats://"), "/")
	connection, err := nats.Connect("nats://" + server)
	if err != nil {
		return nil, nil, err
	}
	stream, err := jetstream.New(connection)
	return func(ctx context.Context, id, body string) error {
		m := nats.NewMsg("events.order")
		m.Data = []byte(body)
		for _, f := range attributes {
			m.Header[f[0]] = []string{f[1]}
		}
		_, err := stream.PublishMsg(ctx, m, jetstream.WithMsgID(id))
		return err
	}, connection.Close, err
}

func bareKafka(_ context.Context, url string) (produce, func(), error) {
	hosts, topic, _ := strings.Cut(strings.TrimPrefix(url, "kafka://"), "/")
	client, err := kgo.NewClient(
		kgo.SeedBrokers(strings.Split(hosts, ",")...), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.ProducerLinger(0),
	)
	if err != nil {
		return nil, nil, err
	}
	return func(ctx context.Context, id, body string) error {
		r := &kgo.Record{Topic: topic, Key: []byte(id), Value: []byte(body)}
		for _, f := range attributes {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: f[0], Value: []byte(f[1])})
		}
		return client.ProduceSync(ctx, r).FirstErr()
	}, client.Close, nil
}

func bareRedis(_ context.Context, url string) (produce, func(), error) {
	server, _, _ := strings.Cut(url, "?")
	options, err := redis.ParseURL(server)
	if err != nil {
		return nil, nil, err
	}
	options.PoolSize = producers
	client := redis.NewClient(options)
	return func(ctx context.Context, id, body string) error {
		values := []string{"id", id, "payload", body}
		for _, f := range attributes {
			values = append(values, f[0], f[1])
		}
		return client.XAdd(ctx, &redis.XAddArgs{Stream: "bare", Values: values}).Err()
	}, func() { client.Close() }, nil
}

func bareRabbitMQ(_ context.Context, url string) (produce, func(), error) {
	server, _, _ := strings.Cut(url, "?")
	connection, err := amqp.Dial(server)
	if err != nil {
		return nil, nil, err
	}
	done := func() { connection.Close() }
	channel, err := connection.Channel()
	if err == nil {
		err = channel.Confirm(false)
	}
	return func(ctx context.Context, id, body string) error {
		m := amqp.Publishing{MessageId: id, DeliveryMode: amqp.Persistent, Body: []byte(body), Headers: amqp.Table{}}
		for _, f := range attributes {
			m.Headers[f[0]] = f[1]
		}
		confirmation, err := channel.PublishWithDeferredConfirmWithContext(ctx, "", "events", true, false, m)
		if err != nil {
			return err
		}
		if kept, err := confirmation.WaitContext(ctx); err != nil || !kept {
			return fmt.Errorf("not confirmed: %w", err)
		}
		return nil
	}, done, err
}
