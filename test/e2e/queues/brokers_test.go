package queues

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/brokers"
	"github.com/cdc-relay/cdc-relay/test/brokers/pubsubtest"
)

// environmentOf returns the variables that point the program at a stand-in instead of the cloud.
func environmentOf(q brokers.Broker) []string {
	switch q := q.(type) {
	case *brokers.Amazon:
		return []string{
			"AWS_ENDPOINT_URL=" + q.Endpoint(), "AWS_ACCESS_KEY_ID=test", "AWS_SECRET_ACCESS_KEY=test", "AWS_REGION=eu-west-1",
		}
	case *pubsubtest.PubSub:
		return []string{"PUBSUB_EMULATOR_HOST=" + q.Host()}
	case *brokers.ServiceBus:
		return []string{"AZURE_SERVICEBUS_CONNECTION_STRING=" + q.ConnectionString()}
	}
	return nil
}

// verifyQueue reports events that are missing, unknown, or, if the queue keeps order, arrived after a later
// one of their aggregate.
func verifyQueue(t *testing.T, q brokers.Broker, events int, ordered bool) {
	t.Helper()
	all, err := q.Messages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	seen, last := make(map[string]int), make(map[string]int)
	for _, m := range all {
		id, aggregate := m.Header["webhook-id"], m.Header["cdc-relay-aggregate-id"]
		var payload struct{ N int }
		if err := json.Unmarshal(m.Body, &payload); err != nil {
			t.Fatalf("%s: %v", m.Body, err)
		}
		if n, again := seen[id]; again {
			if n != payload.N {
				t.Errorf("%s is event %d and event %d", id, n, payload.N)
			}
			continue
		}
		seen[id] = payload.N
		if before, some := last[aggregate]; ordered && some && before > payload.N {
			t.Errorf("%d of %s comes after %d", payload.N, aggregate, before)
		}
		if last[aggregate] = payload.N; payload.N < 0 || m.Header["webhook-signature"] == "" {
			t.Errorf("event %d was rolled back, or isn't signed: %v", payload.N, m.Header)
		}
	}
	if len(seen) != events || len(all) > events+events/10 {
		t.Errorf("%d messages of %d events, want %d", len(all), len(seen), events)
	}
	t.Logf("%d messages of %d events", len(all), len(seen))
}

// queueProcessing returns the section inbox.processing for a queue.
func queueProcessing(kind string, q brokers.Broker, schedule string) string {
	return fmt.Sprintf(`  processing:
    handler: { function: public.apply_webhook }
    workers: 8
    schedule: [ %s ]
    defer: { every: 1s }
    queue: { kind: %s, url: %q }
`, schedule, kind, q.URL())
}
