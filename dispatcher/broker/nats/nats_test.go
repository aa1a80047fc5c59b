package nats_test

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/nats"
	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/natstest"
)

func TestConforms(t *testing.T) {
	t.Parallel()
	brokers.Conform(t, natstest.UseNATS(t), nats.Open, 2<<20)
}

// TestRestartWhileIdle: a server that was away for a moment costs no event its attempts.
func TestRestartWhileIdle(t *testing.T) {
	t.Parallel()
	brokers.Restarted(t, natstest.UseNATS(t), nats.Open, brokers.Binary(1, 1<<20)[0]) // too large by its header alone
}

func TestLimits(t *testing.T) {
	t.Parallel()
	brokers.AtLimits(t, natstest.UseNATS(t), nats.Open, 1<<20, 1<<20)
}

func TestOversizedHeaderIsRejected(t *testing.T) {
	t.Parallel()
	brokers.Refused(t, natstest.UseNATS(t), nats.Open, brokers.WithHeader(64<<10))
}

func TestLeaderRestarts(t *testing.T) {
	t.Parallel()
	cluster := natstest.UseNATSCluster(t)
	brokers.Failover(t, cluster, nats.Open, cluster.Restart)
}

// TestInboxesShareStream has one inbox with an existing consumer cdc-relay, and two with similar subjects.
func TestInboxesShareStream(t *testing.T) {
	t.Parallel()
	b, subjects := natstest.UseNATS(t), []string{"events.a.b", "events.a_b", "events.old"}
	err := b.Use(func(client jetstream.JetStream) error {
		stream, err := client.Stream(t.Context(), "EVENTS")
		if err != nil {
			return err
		}
		old := jetstream.ConsumerConfig{Durable: "cdc-relay", FilterSubject: "events.old", MaxAckPending: 10_000}
		if _, err := stream.CreateConsumer(t.Context(), old); err != nil {
			return err
		}
		for i, subject := range subjects {
			brokers.Deliver(t, brokers.Sender(t, b.Subject(subject), nats.Open), brokers.Event(i, 0, subject))
			brokers.Receive(t, brokers.Consumer(t, b.Subject(subject), nats.Consume), subject)
		}
		var filters []string
		for consumer := range stream.ListConsumers(t.Context()).Info() {
			filters = append(filters, consumer.Config.FilterSubject)
			if limit := consumer.Config.MaxAckPending; limit != -1 {
				t.Errorf("%s stops after %d postponed messages", consumer.Name, limit)
			}
		}
		if slices.Sort(filters); !slices.Equal(filters, subjects) {
			t.Errorf("consumers of %v, want one for each of %v", filters, subjects)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestInspectAcceptsPlaceholdersWithinTokens(t *testing.T) {
	t.Parallel()
	b := natstest.UseNATS(t)
	err := b.Use(func(client jetstream.JetStream) error {
		_, err := client.CreateStream(t.Context(), jetstream.StreamConfig{Name: "O", Subjects: []string{"orders.v1.paid"}})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for subject, want := range map[string]bool{
		"orders.v{event_type}": true, "orders.{tenant}{event_type}.paid": true, "orders.{event_type}id": true,
		"orders.v1.paid": true, "orders.v{event_type}.sent": false, "users.v{event_type}": false,
	} {
		p, err := nats.Open(b.Subject(subject), &http.Transport{DialContext: new(net.Dialer).DialContext})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.Inspect(t.Context()); (err == nil) != want {
			t.Errorf("%s: %v, want a stream: %t", subject, err, want)
		}
		p.Close()
	}
}

func TestInspectWarnsAboutAsyncPersistence(t *testing.T) {
	t.Parallel()
	b := natstest.UseNATS(t)
	err := b.Use(func(client jetstream.JetStream) error {
		_, err := client.CreateStream(t.Context(), jetstream.StreamConfig{Name: "A", PersistMode: jetstream.AsyncPersistMode})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if report, err := brokers.Inspect(t, b.Subject("A"), nats.Open); !strings.Contains(report.Hint, "persist_mode") {
		t.Errorf("%+v, %v; want a warning", report, err)
	}
}

func TestInspectWarnsAboutInterestThatNobodyHas(t *testing.T) {
	t.Parallel()
	b := natstest.UseNATS(t)
	brokers.Require(t, b.Use(func(client jetstream.JetStream) error {
		_, err := client.CreateStream(t.Context(), jetstream.StreamConfig{Name: "A", Retention: jetstream.InterestPolicy})
		return err
	}))
	brokers.WarnsOfLoss(t, b.Subject("A"), nats.Open, "no consumer")
	brokers.Require(t, b.Use(func(client jetstream.JetStream) error {
		_, err := client.CreateConsumer(t.Context(), "A", jetstream.ConsumerConfig{Durable: "billing"})
		return err
	}))
	for _, url := range []string{b.Subject("A"), b.URL()} {
		if report, err := brokers.Inspect(t, url, nats.Open); err != nil || report.Hint != "" {
			t.Errorf("%+v, %v; want no warning", report, err)
		}
	}
}

func TestAttemptNamesTheMessage(t *testing.T) {
	t.Parallel()
	brokers.NamesMessages(t, natstest.UseNATS(t), nats.Open, `^\w+/1$`)
}
