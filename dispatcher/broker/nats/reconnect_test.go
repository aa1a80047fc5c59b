package nats_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/nats"
	"github.com/cdc-relay/cdc-relay/test/await"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/natstest"
)

func publish(t *testing.T, p broker.Publisher) error {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	return p.Publish(ctx, &broker.Message{ID: "probe"})
}

func awaitPublished(t *testing.T, p broker.Publisher) {
	t.Helper()
	await.Within(t, 15*time.Second, "a published message", func() bool { return publish(t, p) == nil })
}

func awaitError(t *testing.T, p broker.Publisher, text string) {
	t.Helper()
	await.Within(t, 15*time.Second, "an error with "+text, func() bool {
		return strings.Contains(strings.ToLower(fmt.Sprint(publish(t, p))), text)
	})
}

// wantReceived publishes the nth message on a new connection, and expects it at the consumer.
func wantReceived(t *testing.T, url string, consumer broker.Consumer, n int) {
	t.Helper()
	brokers.Deliver(t, brokers.Sender(t, url, nats.Open), brokers.Event(0, n, fmt.Sprint(n)))
	if err := brokers.Receive(t, consumer, fmt.Sprint(n)).Done(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// The client closes for good when the server rejects a line as too long.
func TestClosedClientIsReplaced(t *testing.T) {
	t.Parallel()
	b := natstest.UseNATS(t)
	url := b.Subject("events." + strings.Repeat("x", 1000))
	consumer := brokers.Consumer(t, url, nats.Consume)
	wantReceived(t, url, consumer, 1)
	publisher := consumer.(*nats.Consumer).Publisher
	closeClient := func() {
		b.Reconfigure(t, func(o *server.Options) { o.MaxControlLine = 512 })
		awaitError(t, publisher, "maximum control line")
		b.Reconfigure(t, func(o *server.Options) { o.MaxControlLine = 0 })
	}
	closeClient()
	wantReceived(t, url, consumer, 2)
	closeClient()
	awaitPublished(t, publisher)
}

func TestCloseIsFinal(t *testing.T) {
	t.Parallel()
	consumer := brokers.Consumer(t, natstest.UseNATS(t).Subject("events.inbox"), nats.Consume)
	if err := consumer.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := consumer.Receive(t.Context(), 1); err == nil {
		t.Error("a closed consumer has connected again")
	}
}
