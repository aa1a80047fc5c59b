package dispatcher

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/share"
	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/deadletters"
)

// The tests of this file are about how much of the settler's time a backlog may take.

func TestG6CustomersLettersHaveARationBesideABusyWindow(t *testing.T) {
	t.Parallel()
	const batch = 100
	for name, c := range map[string]struct {
		tenant     string
		inWindow   int
		isRecorded bool
		waits      time.Duration
	}{
		"nothing is recorded":  {"acme", batch, false, share.MaxWindowWait},
		"the settler keeps up": {"acme", batch, true, 0},
		"the window is calm":   {"acme", 5, false, 0},
		"a shared destination": {"", batch, false, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			outcomes := make(chan outbox.Outcome, batch)
			d, err := New(Options{
				Outcomes: outcomes, Now: time.Now, DeadLetters: deadletters.None(), Term: deadletters.Unrivalled{},
			})
			if err != nil {
				t.Fatal(err)
			}
			d.ctx = t.Context()
			letter, began := testDelivery("", 1), time.Now()
			letter.destination.current.Load().Tenant = c.tenant
			d.window.Add(letter.event, c.inWindow)
			for range batch/4 + 2 {
				d.reportFrom(letter.destination, outbox.Outcome{Event: letter.event, Kind: outbox.KindClaimed})
				if c.isRecorded {
					d.Settled([]outbox.Outcome{<-outcomes})
				}
			}
			if waited := time.Since(began); waited != c.waits {
				t.Errorf("%s: the outcomes have waited for %s, want %s", name, waited, c.waits)
			}
		})
	}
}

func TestG6LateDeliveriesAreParkedAnEighthOfTheWindowAtATime(t *testing.T) {
	t.Parallel()
	const window = 800
	parked, late := 0, testDelivery("", 0).destination
	late.lanes = testLanes(flow.Settings{Ceiling: 1}, newWorkerPool(1), nil, func(outbox.Outcome) { parked++ })
	late.environment = late.lanes.environment
	late.window.Size = share.Size{Events: window, Bytes: 1 << 20}
	late.isHalted.Store(true)
	for n := range window {
		late.lanes.push(queuedBefore(testDelivery("", n), time.Hour))
	}
	b := newPoller(late.environment, newRegistry()).balancer
	b.rebalance([]*destination{late})
	b.noteSettled()
	if continues := len(b.due) > 0; parked != window/8 || !continues {
		t.Errorf("%d are parked, want %d; the balancer continues when they are recorded: %t", parked, window/8, continues)
	}
}

func TestG6LaneThatWaitsForTheSettlerIsStillLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		recorded := make(chan struct{})
		l := testLanes(flow.Settings{Ceiling: 1}, newWorkerPool(1),
			func(*delivery) step { return step{next: nextSettle} }, func(outbox.Outcome) { <-recorded })
		defer l.workers.Close()
		for n := range 10 {
			l.push(queuedBefore(testDelivery("hot", n), time.Minute))
		}
		synctest.Wait()
		if load := l.measure(measurement{period: time.Second}); load.Waited != time.Minute || load.HotLanes != 1 {
			t.Errorf("%d lanes are hot and have waited for %s, want 1 and a minute", load.HotLanes, load.Waited)
		}
		close(recorded)
		synctest.Wait()
	})
}
