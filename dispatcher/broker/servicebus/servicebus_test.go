package servicebus_test

import (
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/servicebus"
	"github.com/cdc-relay/cdc-relay/test/brokers"
)

func start(t *testing.T) *brokers.ServiceBus {
	b := brokers.StartServiceBus(256 << 10)
	t.Cleanup(b.Stop)
	t.Setenv("AZURE_SERVICEBUS_CONNECTION_STRING", b.ConnectionString())
	return b
}

func TestConforms(t *testing.T) {
	brokers.Conform(t, start(t), servicebus.Open, 2<<20)
}

func TestOversizedPropertyIsRejected(t *testing.T) {
	brokers.Refused(t, start(t), servicebus.Open, brokers.WithHeader(33<<10))
}

func TestInspectFindsMissingQueueAndSessions(t *testing.T) {
	b := start(t)
	if report, err := brokers.Inspect(t, b.URL()+"-missing", servicebus.Open); err == nil {
		t.Errorf("a missing queue is approved: %+v", report)
	}
	report, err := brokers.Consumer(t, b.URL(), servicebus.Consume).Inspect(t.Context())
	if err != nil || !strings.Contains(report.Hint, "without sessions") {
		t.Errorf("%+v, %v; want a warning about sessions", report, err)
	}
}

func TestConsumesQueueWithCapitals(t *testing.T) {
	b := start(t)
	b.Advance(0)
	address := strings.Replace(b.URL(), "events", "Events", 1)
	brokers.Deliver(t, brokers.Sender(t, address, servicebus.Open), brokers.Event(1, 0, "{}"))
	consumer := brokers.Consumer(t, address, servicebus.Consume)
	if err := brokers.Receive(t, consumer, "{}").Again(t.Context(), time.Minute); err != nil {
		t.Fatal(err)
	}
	b.Advance(time.Hour)
	if err := brokers.Receive(t, consumer, "{}").Done(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.Advance(time.Hour)
	if messages, err := consumer.Receive(t.Context(), 1); err != nil || len(messages) > 0 {
		t.Errorf("%d messages, %v; want none", len(messages), err)
	}
}

func TestLimits(t *testing.T) {
	brokers.AtLimits(t, start(t), servicebus.Open, 256<<10, 256<<10)
}

func TestRecoversFromRefusedLogin(t *testing.T) {
	b := start(t)
	c := brokers.Client{URL: b.URL(), Open: servicebus.Open, Consume: servicebus.Consume}
	brokers.Recovers(t, c, b.RefusedLogin())
}

func TestInspectWarnsAboutTopicWithoutSubscription(t *testing.T) {
	b := start(t)
	brokers.WarnsOfLoss(t, b.URL()+"-unread", servicebus.Open, "no subscription")
	if report, err := brokers.Inspect(t, b.URL(), servicebus.Open); err != nil || report.Hint != "" {
		t.Errorf("a queue: %+v, %v; want no warning", report, err)
	}
}
