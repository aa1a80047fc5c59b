package dispatcher

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/deadletters"
)

// blockEvaluation has expressions of customers wait until the returned function is called.
func (r *running) blockEvaluation() (release func()) {
	slots := r.evaluators.slots
	for range cap(slots) {
		slots <- struct{}{}
	}
	return func() {
		for range cap(slots) {
			<-slots
		}
	}
}

type sends struct{}

func (sends) Send(context.Context, sender.Round) (sender.Result, error) {
	return sender.Result{Attempts: []outbox.Attempt{{Status: 200}}, Verdict: outbox.Verdict{Delivered: true}}, nil
}

// running is a dispatcher in a synctest bubble.
type running struct {
	*Dispatcher
	events   chan outbox.Item
	outcomes chan outbox.Outcome
}

func run(t *testing.T, destinations ...Destination) *running {
	t.Helper()
	r := &running{events: make(chan outbox.Item, 100), outcomes: make(chan outbox.Outcome, 1000)}
	for i := range destinations {
		destinations[i].Sender, destinations[i].Concurrency, destinations[i].Attempts = sends{}, 4, 1
	}
	var err error
	r.Dispatcher, err = New(
		Options{
			Destinations: destinations, Outcomes: r.outcomes, Now: time.Now,
			DeadLetters: deadletters.None(), WaitInPlace: true, Term: deadletters.Unrivalled{},
		},
	)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- r.Run(context.Background(), r.events) }()
	t.Cleanup(func() {
		close(r.events)
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return r
}

// expect compares the outcomes so far with "event destination fate". Deliveries must be in order. An unmatched event
// never enters a lane, so its place among them is open: want lists it first.
func (r *running) expect(t *testing.T, want ...string) {
	t.Helper()
	synctest.Wait()
	var unmatched, others []string
	for len(r.outcomes) > 0 {
		o := <-r.outcomes
		text := strings.Join(strings.Fields(fmt.Sprint(o.Event.ID, " ", o.Destination, " ", o.Result)), " ")
		if o.Result == outbox.Unmatched {
			unmatched = append(unmatched, text)
		} else {
			others = append(others, text)
		}
	}
	if got := append(unmatched, others...); !slices.Equal(got, want) {
		t.Errorf("outcomes are %q, want %q", got, want)
	}
}

func of(tenant, id, kind string) *outbox.Event {
	return &outbox.Event{
		ID: id, Tenant: tenant, EventType: kind, AggregateID: "a", HasAggregate: true, Payload: []byte("{}"),
	}
}

func TestSlowExpressionOfCustomerDelaysNoOtherTenant(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := run(
			t, Destination{Name: "slow", Tenant: "a", Match: match.Rules{Expression: `event.type == "wanted"`, Limited: true}},
			Destination{Name: "quick", Tenant: "b"}, Destination{Name: "all"},
		)
		release := r.blockEvaluation()
		r.events <- outbox.Item{Event: of("a", "1", "wanted")}
		r.events <- outbox.Item{Event: of("a", "2", "other")}
		r.events <- outbox.Item{Event: of("a", "3", "wanted")}
		r.events <- outbox.Item{Event: of("b", "4", "wanted")}
		synctest.Wait()
		got := map[string]int{}
		for len(r.outcomes) > 0 {
			got[(<-r.outcomes).Destination]++
		}
		if got["quick"] != 1 || got["all"] != 4 || got["slow"] != 0 {
			t.Errorf("while the expression is evaluated, deliveries are %v", got)
		}
		release()
		r.expect(t, "2 unmatched", "1 slow delivered", "3 slow delivered")
	})
}

func TestEventsKeepTheirOrderBehindOneThatIsEvaluated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		row := Destination{Name: "slow", Match: match.Rules{Expression: `event.type == "wanted"`, Limited: true}}
		r := run(t, row)
		release := r.blockEvaluation()
		r.events <- outbox.Item{Event: of("", "1", "wanted")}
		synctest.Wait()
		row.Match, row.Sender, row.Concurrency, row.Attempts = match.Rules{}, sends{}, 4, 1
		if err := r.Reload([]Destination{row}); err != nil {
			t.Fatal(err)
		}
		r.events <- outbox.Item{Event: of("", "2", "any")}
		r.expect(t)
		release()
		r.expect(t, "1 slow delivered", "2 slow delivered")
	})
}

func TestExpressionHasBudgetForAllEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := run(
			t,
			Destination{
				Name:  "row",
				Match: match.Rules{Expression: `[1, 2, 3].exists(x, x == 3) && event.type == "wanted"`, Limited: true},
			},
		)
		budget := rate.NewLimiter(1, 1000)
		budget.ReserveN(time.Now(), 999) // enough for one event
		r.registry.of("row").undecided.budget = budget
		r.events <- outbox.Item{Event: of("", "1", "wanted")}
		r.expect(t, "1 row delivered")
		r.events <- outbox.Item{Event: of("", "2", "other")}
		r.expect(t, "2 row dead")
		time.Sleep(time.Minute)
		r.events <- outbox.Item{Event: of("", "3", "other")}
		r.expect(t, "3 unmatched")
	})
}
