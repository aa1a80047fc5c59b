package checkpoint

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// restarted is the History of a process whose server has restarted.
type restarted struct {
	settled   atomic.Uint64
	takenOver bool
}

func (*restarted) IsStreamed(time.Time) bool { return false }

func (h *restarted) SettledBefore(context.Context, postgres.Executor) (outbox.LSN, error) {
	return outbox.LSN(h.settled.Load()), nil
}

func (h *restarted) IsTakenOver(context.Context, postgres.Executor) (bool, error) {
	return h.takenOver, nil
}

// Another process may have read the event again already, and left its row unmarked because the letter was open.
func TestMarkIsWithheldOnlyIfTheEventWillBeReadAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind      outbox.DeliveryKind
		takenOver bool
		want      outbox.Mark
	}{
		"a letter":                            {outbox.KindClaimed, false, outbox.MarkNotYet},
		"a letter, after a takeover":          {outbox.KindClaimed, true, outbox.MarkAfterLookup},
		"an event of the stream, in any case": {outbox.KindStream, true, outbox.MarkNotYet},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, history := settle(t, t.Context(), &ledger{}), &restarted{takenOver: c.takenOver}
			synctest.Wait()
			s.settler.options.History = history
			s.outcomes <- outbox.Outcome{Event: event(1), Kind: c.kind, Result: outbox.Delivered}
			time.Sleep(time.Minute)
			history.settled.Store(200) // The slot has passed the event.
			close(s.outcomes)
			if err := <-s.done; err != nil || len(s.recorded) != 1 || s.recorded[0].Mark != c.want {
				t.Errorf("%s: recorded %+v, %v; want one outcome with mark %d", name, s.recorded, err, c.want)
			}
		})
	}
}
