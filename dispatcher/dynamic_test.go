package dispatcher_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/deadletters"
)

// TestRowsByTheirIDs: a row keeps what it has under a new name, also if two swap theirs. Another row with the name
// gets nothing of it: neither what waits for an attempt nor what a replay sends.
func TestRowsByTheirIDs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		first, second := &receiver{}, &receiver{}
		senders := map[string]*receiver{"id1": first, "id2": second}
		d := &ops{
			events: make(chan outbox.Item, 100), replayed: make(chan outbox.ReplayRequest),
			outcomes: make(chan outbox.Outcome, 1000), done: make(chan error, 1),
		}
		var err error
		d.Dispatcher, err = dispatcher.New(dispatcher.Options{
			Outcomes: d.outcomes, Replayed: d.replayed,
			Now: time.Now, DeadLetters: deadletters.None(), WaitInPlace: true, Term: deadletters.Unrivalled{},
			Build: func(c outbox.DestinationChange) *dispatcher.Destination {
				if c.Definition == nil {
					return nil
				}
				made := to(c.Name, senders[string(c.Definition)])
				made.ID, made.Dynamic = string(c.Definition), true
				return &made
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		go func() { d.done <- d.Run(t.Context(), d.events) }()
		announce := func(changes ...string) { // names and ids in turn
			news := &outbox.DestinationUpdate{}
			for i := 0; i < len(changes); i += 2 {
				c := outbox.DestinationChange{Name: changes[i]}
				if changes[i+1] != "" {
					c.Definition = []byte(changes[i+1])
				}
				news.Changes = append(news.Changes, c)
			}
			d.events <- outbox.Item{Update: news}
		}
		resend := func(id, recipient string) {
			e := event(id, "", "")
			d.replayed <- outbox.ReplayRequest{Event: e, Recipient: recipient}
		}
		first.set(func(r sender.Round) (sender.Result, error) {
			if r.First == 1 && r.Event.ID == "1" {
				return failed(503), nil
			}
			return delivered(200), nil
		})
		announce("hooks", "id1")
		d.events <- outbox.Item{Event: event("1", "", "x")}
		wants(t, "while the first row's receiver fails", d.take())
		announce("hooks", "", "other", "id1", "hooks", "id2")
		d.events <- outbox.Item{Event: event("2", "", "y")}
		wants(t, "after another row took the name", d.take(), "2 hooks delivered", "2 other delivered")
		time.Sleep(2 * time.Minute)
		wants(t, "at the next attempt", d.take(), "1 other delivered")
		announce("other", "", "x", "id1", "hooks", "", "other", "id2", "x", "", "hooks", "id1")
		d.events <- outbox.Item{Event: event("3", "", "z")}
		wants(t, "after they have swapped names", d.take(), "3 hooks delivered", "3 other delivered")
		resend("4", "id1")
		resend("5", "id2")
		wants(t, "for replays", d.take(), "4 hooks delivered", "5 other delivered")
		announce("hooks", "", "hooks", "id2", "other", "")
		resend("6", "id1")
		wants(t, "for a replay of a row that is gone", d.take(), "6 id1 unmatched")
		wants(t, "for the first row's receiver", first.rounds, "1", "2", "1", "3", "4")
		d.close(t)
	})
}
