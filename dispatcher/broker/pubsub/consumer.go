package pubsub

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"cloud.google.com/go/pubsub/v2/apiv1/pubsubpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
)

const (
	maxDelay = 10 * time.Minute // This is the longest acknowledgement deadline.
	// replaceAt is the delivery at which a postponed message is replaced. A dead-letter policy allows at least five.
	replaceAt = 3
)

// Consumer implements wakeup.Consumer by pulling from the subscription that has the name of the topic.
type Consumer struct {
	*Publisher
	subscription string
}

// Consume returns a Consumer, which connects with the first call.
func Consume(address string, transport *http.Transport) (broker.Consumer, error) {
	p, err := open(address, transport)
	return &Consumer{p, strings.Replace(broker.WithoutParameters(address), "/topics/", "/subscriptions/", 1)}, err
}

// Receive implements wakeup.Consumer.
func (c *Consumer) Receive(ctx context.Context, limit int) (messages []wakeup.Message, err error) {
	waiting, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	admin := c.client.SubscriptionAdminClient
	answer, err := admin.Pull(waiting, &pubsubpb.PullRequest{Subscription: c.subscription, MaxMessages: int32(limit)})
	if status.Code(err) == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded) {
		return nil, c.dialer.Explain(nil)
	}
	if err != nil {
		return nil, err
	}
	for _, m := range answer.ReceivedMessages {
		ack := func(ctx context.Context) error {
			return admin.Acknowledge(ctx, &pubsubpb.AcknowledgeRequest{Subscription: c.subscription, AckIds: []string{m.AckId}})
		}
		if wakeup.IsForeignCopy(m.Message.GetAttributes(), c.subscription) {
			err = errors.Join(err, ack(waiting))
			continue
		}
		messages = append(messages, wakeup.NewMessage(c, wakeup.Delivery{
			Body: m.Message.GetData(), Receipt: m.AckId, Count: int(m.DeliveryAttempt), Subscription: c.subscription,
		}, ack))
	}
	return messages, err
}

// Postpone implements wakeup.Postponer. Pub/Sub can't delay a new message, so a message waits until its acknowledgement
// deadline, and is replaced only before its deliveries run out. They are counted only under a dead-letter policy.
func (c *Consumer) Postpone(ctx context.Context, d wakeup.Delivery, wait time.Duration) (replaced bool, err error) {
	if d.Count >= replaceAt {
		attributes := map[string]string{wakeup.CopyFor: d.Subscription}
		if _, err = c.call(ctx, &pubsubpb.PubsubMessage{Data: d.Body, Attributes: attributes}); err == nil {
			return true, nil
		}
	}
	if d.Receipt == "" { // A pushed message waits for the subscription's backoff.
		return false, err
	}
	return false, errors.Join(err, c.client.SubscriptionAdminClient.ModifyAckDeadline(ctx,
		&pubsubpb.ModifyAckDeadlineRequest{
			Subscription: d.Subscription, AckIds: []string{d.Receipt}, AckDeadlineSeconds: wakeup.Seconds(min(wait, maxDelay)),
		}))
}

// Inspect implements broker.Inspector.
func (c *Consumer) Inspect(ctx context.Context) (broker.Report, error) {
	report, err := c.Publisher.Inspect(ctx)
	if err != nil {
		return report, err
	}
	request := &pubsubpb.GetSubscriptionRequest{Subscription: c.subscription}
	if _, err := c.client.SubscriptionAdminClient.GetSubscription(ctx, request); status.Code(err) == codes.NotFound {
		report.Warn(c.subscription+" does not exist", "create it, unless all workers receive pushes")
	}
	return report, nil
}
