package brokers

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Secret signs the messages of tests.
const Secret = "whsec_" + "dGhlIHNlY3JldCBvZiBicm9rZXJzIHVuZGVyIHRlc3Q="

// Transport returns a transport that may connect to loopback.
func Transport() *http.Transport {
	return webhook.NewTransport(webhook.TransportOptions{
		Connections: 16, ConnectTimeout: time.Minute, AllowPrivateNetworks: true,
	})
}

// Require ends a test at an error.
func Require(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Sender returns a signing sender for one test. Its time-out is long enough for a starved machine.
func Sender(t *testing.T, url string, open Open) *broker.Sender {
	t.Helper()
	return senderWithTimeout(t, url, open, 3*time.Minute)
}

func senderWithTimeout(t *testing.T, url string, open Open, timeout time.Duration) *broker.Sender {
	t.Helper()
	sender := broker.NewSender(senderOptions(t, url, open, timeout))
	t.Cleanup(func() { Require(t, sender.Close()) })
	return sender
}

func senderOptions(t *testing.T, url string, open Open, timeout time.Duration) broker.Options {
	t.Helper()
	signer, err := signature.NewSigner(signature.Standard(), []string{Secret})
	Require(t, err)
	transport := Transport()
	return broker.Options{
		Open: func() (broker.Publisher, error) { return open(url, transport) }, Signer: signer, Timeout: timeout,
		MinWait: 10 * time.Millisecond, MaxWait: 200 * time.Millisecond, MaxRetryAfter: time.Minute, Now: time.Now,
	}
}

// Send makes the inline attempts for an event.
func Send(t *testing.T, s sender.Sender, e *outbox.Event) sender.Result {
	t.Helper()
	result, err := s.Send(t.Context(), sender.Round{Event: e, First: 1, Attempts: 3})
	if err != nil {
		t.Errorf("%s: %v", e.ID, err)
	}
	return result
}

// Deliver requires that the inline attempts deliver an event. As in the relay, throttled attempts don't count.
func Deliver(t *testing.T, s sender.Sender, e *outbox.Event) sender.Result {
	t.Helper()
	result := Send(t, s, e)
	for result.Verdict.RetryAfter > 0 {
		result = Send(t, s, e)
	}
	if !result.Verdict.Delivered {
		t.Errorf("%.40s was not delivered: %+v", e.ID, result)
	} else if result.Receipt.BodySHA256 != sha256.Sum256(e.Payload) {
		t.Errorf("the receipt of %.40s doesn't have the hash of its body", e.ID)
	}
	return result
}

// NamesMessages checks that an attempt has the id or the place that the service has given a message.
func NamesMessages(t *testing.T, b Broker, open Open, pattern string) {
	t.Helper()
	attempts := Deliver(t, Sender(t, b.URL(), open), Event(0, 0, `"named"`)).Attempts
	if got := attempts[len(attempts)-1].Answer; !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("the message is stored as %q, want %s", got, pattern)
	}
}

// Inspect returns the report of doctor about a queue.
func Inspect(t *testing.T, url string, open Open) (broker.Report, error) {
	t.Helper()
	publisher, err := open(url, Transport())
	Require(t, err)
	defer publisher.Close()
	return publisher.Inspect(t.Context())
}

// Consumer returns a consumer for one test.
func Consumer(t *testing.T, url string, open func(string, *http.Transport) (broker.Consumer, error)) broker.Consumer {
	t.Helper()
	consumer, err := open(url, Transport())
	Require(t, err)
	t.Cleanup(func() { Require(t, consumer.Close()) })
	return consumer
}

// Receive waits for the next message, and checks its body.
func Receive(t *testing.T, from wakeup.Consumer, want string) wakeup.Message {
	t.Helper()
	var messages []wakeup.Message
	Require(t, Retry(t.Context(), "the queue", func() (err error) {
		if messages, err = from.Receive(t.Context(), 1); len(messages) == 0 {
			return cmp.Or(err, errors.New("no message"))
		}
		return nil
	}))
	if got := string(messages[0].Body); got != want {
		t.Errorf("received %s, want %s", got, want)
	}
	return messages[0]
}

// committed is the commit time of all events, so that two calls of Event can return the same event.
var committed = time.Now()

// Event returns the nth event of an aggregate.
func Event(aggregate, n int, payload string) *outbox.Event {
	return &outbox.Event{
		ID: fmt.Sprintf("%08d-0000-4000-8000-%012d", aggregate, n), AggregateType: "order",
		AggregateID: fmt.Sprint(aggregate), EventType: "order.changed",
		Kind: outbox.JSON, Payload: []byte(payload), CommitTime: committed,
	}
}

const aggregates, each = 20, 40

// Conform checks the guarantees of every kind of queue: across a restart, all events arrive, signed and in order; so do
// replays, and the messages of two destinations that share the queue; and an oversized event is rejected permanently.
func Conform(t *testing.T, b Broker, open Open, tooLarge int) {
	t.Helper()
	report, err := Inspect(t, b.URL(), open)
	Require(t, err)
	t.Log(report)
	sender := Sender(t, b.URL(), open)
	deliverDuring(t, sender, b.Restart)
	replay(t.Context(), t, sender)
	t.Log(Refused(t, b, open, Event(0, each, `"`+incompressible(tooLarge)+`"`)))
	messages, err := b.Messages(t.Context())
	Require(t, err)
	checkComplete(t, messages)
	replayed(t, b, messages)
	shared(t, b, open)
}

// Failover requires that no event is parked, lost or out of order if a broker fails under load.
func Failover(t *testing.T, b Broker, open Open, fail func(context.Context) error) {
	t.Helper()
	deliverDuring(t, Sender(t, b.URL(), open), fail)
	messages, err := b.Messages(t.Context())
	Require(t, err)
	checkComplete(t, messages)
}

// blameless is a sender that fails the test if an attempt blames its event.
type blameless struct {
	t *testing.T
	sender.Sender
}

func (b blameless) Send(ctx context.Context, round sender.Round) (sender.Result, error) {
	result, err := b.Sender.Send(ctx, round)
	for _, a := range result.Attempts {
		if a.Failure == outbox.Refused {
			b.t.Errorf("a fault of the broker counts against %s: %+v", round.Event.ID, a)
		}
	}
	return result, err
}

// deliverDuring delivers events before, during and after a fault.
func deliverDuring(t *testing.T, s sender.Sender, fault func(context.Context) error) {
	t.Helper()
	var lanes, started sync.WaitGroup
	started.Add(aggregates)
	over := make(chan struct{})
	for aggregate := range aggregates {
		lanes.Go(func() {
			for n := range each {
				switch n {
				case each / 4:
					started.Done()
				case each * 3 / 4:
					<-over
				}
				if !t.Failed() {
					Deliver(t, blameless{t, s}, Event(aggregate, n, fmt.Sprintf(`{"n": %d}`, n)))
				}
			}
		})
	}
	started.Wait()
	begin := time.Now()
	err := fault(t.Context())
	close(over)
	lanes.Wait()
	Require(t, err)
	t.Logf("all delivered %s after the fault began", time.Since(begin).Round(time.Millisecond))
}

// checkComplete compares a queue's messages with the events of deliverDuring.
func checkComplete(t *testing.T, messages []Message) {
	t.Helper()
	verifier, err := signature.NewVerifier(signature.Standard(), []string{Secret}, signature.Limits{})
	if err != nil {
		t.Fatal(err)
	}
	next := make(map[string]int)
	for _, m := range messages {
		aggregate := m.Header["cdc-relay-aggregate-id"]
		var payload struct{ N int }
		if err := json.Unmarshal(m.Body, &payload); err != nil {
			t.Fatalf("%q: %v", m.Body, err)
		}
		n := payload.N
		if n > next[aggregate] {
			t.Errorf("%d of %s follows %d", n, aggregate, next[aggregate]-1)
		}
		next[aggregate] = max(next[aggregate], n+1)
		verified := verifier.Verify(signature.Message{Header: canonical(m.Header), Body: m.Body, Time: time.Now()})
		if verified != nil || m.Header["cdc-relay-event-type"] != "order.changed" ||
			m.Header["cdc-relay-committed-at"]+m.Header["cdc-relay-replay"] == "" { // AWS has no room for both.
			t.Errorf("missing headers or a wrong signature: %v, %v", m.Header, verified)
		}
	}
	for aggregate := range aggregates {
		if next[fmt.Sprint(aggregate)] != each {
			t.Errorf("%d messages of aggregate %d, want %d", next[fmt.Sprint(aggregate)], aggregate, each)
		}
	}
	if limit := aggregates * (each + 1) * 5 / 4; len(messages) > limit {
		t.Errorf("%d messages, want no more than %d", len(messages), limit)
	}
}

func canonical(header map[string]string) http.Header {
	all := make(http.Header)
	for name, value := range header {
		all.Set(name, value)
	}
	return all
}

func incompressible(size int) string {
	text := make([]byte, size/2)
	_, _ = rand.Read(text) // It never fails.
	return hex.EncodeToString(text)
}
