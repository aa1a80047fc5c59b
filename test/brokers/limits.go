package brokers

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/seed"
)

// headerRoom is more than the headers of an ordinary event need.
const headerRoom = 1024

// AtLimits sends small events, events with awkward names, and payloads just under and just over a limit, which differs
// for text and binary if a service needs base64. Exactly the oversized ones must be rejected, and all others arrive
// unchanged. CDC_RELAY_TEST_QUEUE_EVENTS sets the number of small events; each 2,000 add four at the limits.
func AtLimits(t *testing.T, b Broker, open Open, textLimit, binaryLimit int) {
	t.Helper()
	count, err := strconv.Atoi(cmp.Or(os.Getenv("CDC_RELAY_TEST_QUEUE_EVENTS"), "40"))
	Require(t, err)
	events, oversized := slices.Concat(awkwardEvents(), Binary(count/2, 100)), make(map[*outbox.Event]bool)
	for range count / 2 {
		events = append(events, textEvent(100))
	}
	for range max(1, count/2000) {
		text, binary := textEvent(textLimit+1), Binary(1, binaryLimit+1)[0]
		oversized[text], oversized[binary] = true, true
		events = append(events, text, binary, textEvent(textLimit-headerRoom), Binary(1, binaryLimit-headerRoom)[0])
	}
	seed.Random(t, 0).Shuffle(len(events), func(i, j int) { events[i], events[j] = events[j], events[i] })
	sender := Sender(t, b.URL(), open)
	Deliver(t, sender, textEvent(100))
	var workers errgroup.Group
	workers.SetLimit(32)
	for i, e := range events {
		e.ID = fmt.Sprintf("%08d", i) + e.ID[8:]
		workers.Go(func() error {
			if oversized[e] {
				reject(t, sender, e)
			} else {
				Deliver(t, sender, e)
			}
			return nil
		})
	}
	Require(t, workers.Wait())
	bodies := bodiesByID(t, b)
	for _, e := range events {
		if body, arrived := bodies[e.ID]; arrived == oversized[e] || arrived && !bytes.Equal(body, e.Payload) {
			t.Errorf("%.40s of %d bytes, headers %.40s: the queue has %d bytes", e.ID, len(e.Payload), e.Headers, len(body))
		}
	}
	t.Logf("%d events, %d of them oversized", len(events), len(oversized))
}

// textEvent has characters that JSON encoders tend to escape.
func textEvent(size int) *outbox.Event {
	return Event(99_999_999, 0, `"`+strings.Repeat("<aaaaaaa", size/8+1)[:size-2]+`"`)
}

// awkwardEvents have names that are too long for some service, or that it reserves or forbids.
func awkwardEvents() (events []*outbox.Event) {
	add := func() *outbox.Event {
		events = append(events, textEvent(100))
		return events[len(events)-1]
	}
	for _, length := range []int{128, 129, 255, 256, 257, 1024} {
		name := strings.Repeat("n", length)
		add().ID = name
		add().AggregateID = name
		add().EventType = name
		add().Headers = fmt.Appendf(nil, `{%q: "v", "content-type": %[1]q}`, name)
	}
	for _, key := range []string{"", "Müller & Söhne 🙂", "\"\\\n\x7f"} {
		add().AggregateID = key
	}
	for _, name := range []string{
		"id", "payload", "Authorization", "BrokerProperties", "AWS.trace", "google-id", "a b", ".a..b.", "größe", "CC",
		"Nats-Expected-Stream",
	} {
		add().Headers = fmt.Appendf(nil, `{%q: "v", "empty": ""}`, name)
	}
	return events
}

// WithHeader returns an event whose row has a header of size bytes.
func WithHeader(size int) *outbox.Event {
	e := textEvent(100)
	e.Headers = fmt.Appendf(nil, `{"large": %q}`, strings.Repeat("v", size))
	return e
}

func bodiesByID(t *testing.T, b Broker) map[string][]byte {
	t.Helper()
	messages, err := b.Messages(t.Context())
	Require(t, err)
	bodies := make(map[string][]byte)
	for _, m := range messages {
		if m.Header["content-transfer-encoding"] == "base64" {
			m.Body, err = base64.StdEncoding.DecodeString(string(m.Body))
			Require(t, err)
		}
		bodies[m.Header["webhook-id"]] = m.Body
	}
	return bodies
}
