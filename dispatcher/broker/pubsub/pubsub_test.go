package pubsub_test

import (
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/pubsub"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/pubsubtest"
)

func TestConforms(t *testing.T) {
	brokers.Conform(t, pubsubtest.UsePubSub(t), pubsub.Open, 11<<20)
}

// TestInvalidMessageIsRefusedAlone: messages without a key share calls, which are refused as a whole.
func TestInvalidMessageIsRefusedAlone(t *testing.T) {
	events := brokers.Binary(50, 10)
	for _, e := range events {
		e.AggregateID, e.HasAggregate = "", false
	}
	invalid := brokers.Event(0, 1, "{}")
	invalid.AggregateID, invalid.HasAggregate, invalid.EventType = "", false, strings.Repeat("x", 1025)
	brokers.Together(t, pubsubtest.UsePubSub(t), pubsub.Open, events, invalid)
}

func TestLimits(t *testing.T) {
	brokers.AtLimits(t, pubsubtest.UsePubSub(t), pubsub.Open, 10_000_000, 10_000_000)
}

func TestExhaustedQuotaPausesDestination(t *testing.T) {
	b := pubsubtest.UsePubSub(t)
	if err := b.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	result := brokers.Send(t, brokers.Sender(t, b.URL(), pubsub.Open), brokers.Event(1, 0, "{}"))
	if result.Verdict.RetryAfter != time.Second || !strings.Contains(result.Attempts[0].Error, "quota exceeded") {
		t.Errorf("%+v, want a pause of one second for the quota", result)
	}
}

func TestCopyForAnotherSubscriptionIsDropped(t *testing.T) {
	consumer := brokers.Consumer(t, pubsubtest.UsePubSub(t).URL(), pubsub.Consume)
	pushed := wakeup.Delivery{Body: []byte("{}"), Count: 3, Subscription: "projects/shop/subscriptions/push"}
	if replaced, err := consumer.(wakeup.Postponer).Postpone(t.Context(), pushed, time.Minute); !replaced {
		t.Fatalf("the message was not replaced: %v", err)
	}
	if messages, err := consumer.Receive(t.Context(), 1); err != nil || len(messages) > 0 {
		t.Errorf("%d messages, %v; want none", len(messages), err)
	}
}

func TestParameterIsIgnored(t *testing.T) {
	url := pubsubtest.UsePubSub(t).URL() + "?ignored=1"
	if !brokers.Send(t, brokers.Sender(t, url, pubsub.Open), brokers.Event(1, 0, "{}")).Verdict.Delivered {
		t.Fatal("the event was not delivered")
	}
	if messages, err := brokers.Consumer(t, url, pubsub.Consume).Receive(t.Context(), 1); len(messages) != 1 {
		t.Errorf("%d messages, %v; want one", len(messages), err)
	}
}

func TestRecoversFromRefusedLogin(t *testing.T) {
	b := pubsubtest.UsePubSub(t)
	c := brokers.Client{URL: b.URL(), Open: pubsub.Open, Consume: pubsub.Consume}
	brokers.Recovers(t, c, b.RefusedLogin())
}

func TestInspectWarnsAboutTopicWithoutSubscription(t *testing.T) {
	brokers.WarnsOfLoss(t, pubsubtest.UsePubSub(t).TopicWithoutSubscription(t), pubsub.Open, "no subscription")
}

func TestAttemptNamesTheMessage(t *testing.T) {
	brokers.NamesMessages(t, pubsubtest.UsePubSub(t), pubsub.Open, `^m0$`)
}
