package dispatcher_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/dispatcher/webhook"
	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/deadletters"
)

// answersAtOnce is a receiver without a network.
type answersAtOnce struct{}

func (answersAtOnce) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusNoContent, Body: http.NoBody}, nil
}

// BenchmarkDelivery counts what the dispatcher allocates for one event, from its being
// routed to its outcome; the network's part, and Postgres', is not in it.
func BenchmarkDelivery(b *testing.B) {
	signer, err := signature.NewSigner(signature.Standard(), []string{"whsec_YmVuY2ggc2VjcmV0IGJlbmNoIHNlY3JldA=="})
	if err != nil {
		b.Fatal(err)
	}
	address, err := webhook.ParseAddress("http://127.0.0.1/hooks")
	if err != nil {
		b.Fatal(err)
	}
	sender := webhook.NewSender(webhook.Options{
		Address: address, UserAgent: "cdc-relay/bench", Signer: signer, Transport: answersAtOnce{},
		Timeout: 10 * time.Second, Now: time.Now,
	})
	outcomes := make(chan outbox.Outcome, 1000)
	d, err := dispatcher.New(dispatcher.Options{
		Destinations: []dispatcher.Destination{{
			Name: "main", Match: match.Rules{EventTypes: []string{"*"}, AggregateTypes: []string{"*"}}, Sender: sender,
			Concurrency: 64, Attempts: 3,
			Breaker: dispatcher.Breaker{MinEvents: 20, Window: 10 * time.Second, Pause: 30 * time.Second},
		}},
		Outcomes: outcomes, Now: time.Now,
		DeadLetters: deadletters.None(), WaitInPlace: true, Term: deadletters.Unrivalled{},
	})
	if err != nil {
		b.Fatal(err)
	}
	events := make(chan outbox.Item, 1000)
	ended := make(chan error, 1)
	go func() { ended <- d.Run(context.Background(), events) }()
	payload := make([]byte, 300)
	made := make([]*outbox.Event, 1000)
	for i := range made {
		made[i] = &outbox.Event{
			Position: outbox.Position{Commit: 1 << 30, Index: uint32(i)}, ID: fmt.Sprintf("5b2a52c2-0000-0000-0000-%012d", i),
			AggregateType: "order", AggregateID: fmt.Sprint(i), HasAggregate: true, EventType: "order.created", Payload: payload,
			CommitTime: time.Now(),
		}
	}
	b.ReportAllocs()
	go func() {
		for i := range b.N {
			events <- outbox.Item{Event: made[i%len(made)]}
		}
		close(events)
	}()
	for range b.N {
		<-outcomes
	}
	b.StopTimer()
	if err := <-ended; err != nil {
		b.Fatal(err)
	}
}
