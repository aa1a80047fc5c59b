// Package pubsubtest runs Google's test server for Pub/Sub.
package pubsubtest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"cloud.google.com/go/pubsub/v2/pstest"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/cdc-relay/cdc-relay/test/brokers"
)

// PubSub is Google's test server behind the limits of the service. It has a topic with one subscription.
type PubSub struct {
	brokers.Clock
	fake    *pstest.Server
	server  *grpc.Server // The fake's own server accepts only 4 MiB.
	address string
	busy    atomic.Int32 // This many calls are throttled.

	refusesLogin atomic.Bool
}

const (
	topic     = "projects/shop/topics/events"
	deadTopic = "projects/shop/topics/dead"
)

func subscriptionOf(topic string) string {
	return strings.Replace(topic, "/topics/", "/subscriptions/", 1)
}

// StartPubSub starts a server.
func StartPubSub(ctx context.Context) (*PubSub, error) { return startPubSub(ctx, nil) }

func startPubSub(ctx context.Context, policy *pubsubpb.DeadLetterPolicy) (*PubSub, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	b := &PubSub{fake: pstest.NewServer(), address: listener.Addr().String()}
	b.fake.SetTimeNowFunc(b.Now)
	b.server = grpc.NewServer(grpc.MaxRecvMsgSize(20<<20), grpc.UnaryInterceptor(b.intercept))
	pubsubpb.RegisterPublisherServer(b.server, &b.fake.GServer)
	pubsubpb.RegisterSubscriberServer(b.server, &b.fake.GServer)
	go b.server.Serve(listener)
	return b, errors.Join(b.create(ctx, deadTopic, nil), b.create(ctx, topic, policy))
}

// UsePubSub starts a server with a dead-letter policy for one test, and points the environment at it.
func UsePubSub(t *testing.T) *PubSub {
	t.Helper()
	policy := &pubsubpb.DeadLetterPolicy{DeadLetterTopic: deadTopic, MaxDeliveryAttempts: brokers.MaxReceives}
	b, err := startPubSub(t.Context(), policy)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Stop)
	t.Setenv("PUBSUB_EMULATOR_HOST", b.Host())
	return b
}

func (b *PubSub) create(ctx context.Context, topic string, policy *pubsubpb.DeadLetterPolicy) error {
	if _, err := b.fake.GServer.CreateTopic(ctx, &pubsubpb.Topic{Name: topic}); err != nil {
		return err
	}
	_, err := b.fake.GServer.CreateSubscription(ctx, &pubsubpb.Subscription{
		Name: subscriptionOf(topic), Topic: topic, AckDeadlineSeconds: 10, DeadLetterPolicy: policy,
	})
	return err
}

func (b *PubSub) intercept(
	ctx context.Context, call any, _ *grpc.UnaryServerInfo, next grpc.UnaryHandler,
) (any, error) {
	if b.refusesLogin.Load() {
		return nil, status.Error(codes.Unauthenticated, "Request had invalid authentication credentials.")
	}
	switch call := call.(type) {
	case *pubsubpb.PublishRequest:
		if b.busy.Add(-1) >= 0 {
			return nil, status.Error(codes.ResourceExhausted, "quota exceeded")
		}
		if reason := checkPublish(call); reason != "" {
			return nil, status.Error(codes.InvalidArgument, reason)
		}
	case *pubsubpb.ModifyAckDeadlineRequest:
		if call.AckDeadlineSeconds > 600 {
			return nil, status.Error(codes.InvalidArgument, "The deadline is out of range.")
		}
	case *pubsubpb.PullRequest:
		if b.IsStopped() {
			return b.pullNow(call), nil
		}
	}
	return next(ctx, call)
}

// pullNow doesn't wait for messages.
func (b *PubSub) pullNow(call *pubsubpb.PullRequest) *pubsubpb.PullResponse {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	response, _ := b.fake.GServer.Pull(ctx, call) // It fails if it would have to wait.
	return cmp.Or(response, &pubsubpb.PullResponse{})
}

// checkPublish returns why a whole call is rejected; "" if it is valid.
// https://cloud.google.com/pubsub/quotas#resource_limits
func checkPublish(call *pubsubpb.PublishRequest) string {
	if proto.Size(call) > 10_000_000 || len(call.Messages) > 1000 {
		return "The request is too large."
	}
	for _, m := range call.Messages {
		switch {
		case m.OrderingKey != call.Messages[0].OrderingKey:
			return "All messages must have the same ordering key."
		case len(m.Attributes) > 100:
			return "The message has too many attributes."
		}
		for name, value := range m.Attributes {
			if len(name) > 256 || len(value) > 1024 || strings.HasPrefix(name, "goog") {
				return "The attribute " + name + " is too large or reserved."
			}
		}
	}
	return ""
}

// DeadLettered returns how many messages were delivered too often.
func (b *PubSub) DeadLettered() int {
	return len(b.pullNow(&pubsubpb.PullRequest{Subscription: subscriptionOf(deadTopic)}).ReceivedMessages)
}

// Host returns the value for PUBSUB_EMULATOR_HOST.
func (b *PubSub) Host() string { return b.address }

// URL implements brokers.Broker.
func (b *PubSub) URL() string { return topic }

// Restart implements brokers.Broker: the quota is exhausted for some calls.
func (b *PubSub) Restart(context.Context) error {
	b.busy.Store(3)
	return nil
}

// RefusedLogin returns a fault in which the service refuses all credentials.
func (b *PubSub) RefusedLogin() brokers.Fault {
	return brokers.WhileSet(&b.refusesLogin, "invalid authentication credentials", func() {})
}

// Stop implements brokers.Broker.
func (b *PubSub) Stop() {
	b.server.Stop()
	_ = b.fake.Close()
}

// Messages implements brokers.Broker.
func (b *PubSub) Messages(context.Context) (all []brokers.Message, err error) {
	for _, m := range b.fake.Messages() {
		all = append(all, brokers.Message{Header: m.Attributes, Body: m.Data})
	}
	return all, nil
}

// TopicWithoutSubscription creates such a topic, and returns its URL.
func (b *PubSub) TopicWithoutSubscription(t *testing.T) string {
	t.Helper()
	created, err := b.fake.GServer.CreateTopic(t.Context(), &pubsubpb.Topic{Name: topic + "-unread"})
	brokers.Require(t, err)
	return created.Name
}
