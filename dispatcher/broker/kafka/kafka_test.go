package kafka_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kafka"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/test/brokers"
)

func start(t *testing.T, limit int) *brokers.Kafka {
	t.Helper()
	b, err := brokers.StartKafka(fmt.Sprint(limit))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(b.Stop)
	return b
}

func TestConforms(t *testing.T) {
	t.Parallel()
	brokers.Conform(t, start(t, 1<<20), kafka.Open, 2<<20)
}

// TestRecordsTooLargeTogether: a topic's limit is that of a batch, and says nothing about each record in it.
func TestRecordsTooLargeTogether(t *testing.T) {
	t.Parallel()
	for name, limit := range map[string]int{"usual limit": 1 << 20, "lower than the client's batches": 120_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			brokers.Together(t, start(t, limit), kafka.Open, brokers.Binary(320, 50_000), brokers.Binary(1, 2<<20)...)
		})
	}
}

// TestTopicWithLargeRecords: the topic decides what is too large, not the client's batches.
func TestTopicWithLargeRecords(t *testing.T) {
	t.Parallel()
	brokers.Together(t, start(t, 8<<20), kafka.Open, brokers.Binary(3, 4<<20))
}

// TestLostBroker: an attempt ends with its time-out, though the broker that has the record never answers.
func TestLostBroker(t *testing.T) {
	t.Parallel()
	b := start(t, 1<<20)
	answer := b.Hang()
	defer answer()
	s := broker.NewSender(broker.Options{
		Open:    func() (broker.Publisher, error) { return kafka.Open(b.URL(), brokers.Transport()) },
		Timeout: time.Second, Now: time.Now,
	})
	done := make(chan sender.Result, 1)
	go func() {
		result, _ := s.Send(t.Context(), sender.Round{Event: brokers.Event(1, 1, "{}"), First: 1, Attempts: 1})
		done <- result
	}()
	select {
	case result := <-done:
		if result.Verdict.Delivered || result.Defect != "" {
			t.Errorf("%+v, want a failed attempt", result)
		}
	case <-time.After(10 * time.Second): // the client itself waits for 20
		t.Error("an attempt of one second takes more than ten")
	}
}

func TestLimits(t *testing.T) {
	t.Parallel()
	uncompressed := func(address string, transport *http.Transport) (broker.Publisher, error) {
		return kafka.Open(address+"?compression=none", transport)
	}
	brokers.AtLimits(t, start(t, 1<<20), uncompressed, 1<<20, 1<<20)
}

func TestCompression(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]uint8{"none": 0, "gzip": 1, "snappy": 2, "lz4": 3, "zstd": 4, "": 2} {
		b := start(t, 1<<20)
		sender := brokers.Sender(t, b.URL()+"?compression="+name, kafka.Open)
		brokers.Deliver(t, sender, brokers.Event(1, 0, strings.Repeat("1", 1000)))
		records, err := b.Records(t.Context())
		if err != nil || len(records) == 0 {
			t.Fatalf("%q: no record: %v", name, err)
		}
		if got := records[0].Attrs.CompressionType(); got != want {
			t.Errorf("%q: codec %d, want %d", name, got, want)
		}
	}
}

func TestInspectWarnsAboutCompaction(t *testing.T) {
	t.Parallel()
	b := start(t, 1<<20)
	b.Compact(t)
	brokers.WarnsOfLoss(t, b.URL(), kafka.Open, "only the last event")
}

func TestAttemptNamesTheMessage(t *testing.T) {
	t.Parallel()
	brokers.NamesMessages(t, start(t, 1<<20), kafka.Open, `^events/\d+/0$`)
}
