package dispatcher_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// slowClaims has one due letter. Its claim takes effect at once, but the answer takes a while.
type slowClaims struct {
	dispatcher.DeadLetters
	answerAfter time.Duration
}

func (slowClaims) Paused(context.Context) ([]string, error) { return nil, nil }

func (slowClaims) Due(context.Context) ([]string, time.Time, error) {
	return []string{"main"}, time.Time{}, nil
}

func (s slowClaims) Claim(ctx context.Context, _ deadletter.Request) ([]deadletter.Letter, error) {
	letter := deadletter.Letter{ID: 7, Kind: outbox.KindClaimed, Event: &outbox.Event{ID: "a"}, Defect: "needs no request"}
	return []deadletter.Letter{letter}, backoff.Sleep(ctx, s.answerAfter)
}

func (slowClaims) NotNowSince(context.Context, []deadletter.Letter) (map[int64]time.Time, error) {
	return nil, nil
}

// A claimed event without an outcome waits for its lease, which lasts minutes.
func TestStopWaitsBrieflyForAClaim(t *testing.T) {
	t.Parallel()
	for answerAfter, want := range map[time.Duration]int{100 * time.Millisecond: 1, time.Hour: 0} {
		synctest.Test(t, func(t *testing.T) {
			items, outcomes := make(chan outbox.Item), make(chan outbox.Outcome, 10)
			d, err := dispatcher.New(dispatcher.Options{
				Destinations: []dispatcher.Destination{{Name: "main", Concurrency: 1}},
				DeadLetters:  slowClaims{answerAfter: answerAfter}, Outcomes: outcomes, Now: time.Now,
			})
			if err != nil {
				t.Fatal(err)
			}
			time.AfterFunc(time.Millisecond, func() { close(items) })
			if err := d.Run(t.Context(), items); err != nil || len(outcomes) != want {
				t.Errorf("with an answer after %s there are %d outcomes, want %d: %v", answerAfter, len(outcomes), want, err)
			}
		})
	}
}
