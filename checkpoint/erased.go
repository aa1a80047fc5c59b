package checkpoint

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// erase flags the outcomes of events that were erased while in flight, so that no recorder stores these events again.
func (s *Settler) erase(part []outbox.Outcome) {
	for i := range part {
		if o := &part[i]; s.options.Erased != nil && s.options.Erased(o.Event) {
			o.Erase()
		}
	}
}

// AwaitWrite waits until the current settle transaction, if any, has ended. It may be called from any goroutine.
func (s *Settler) AwaitWrite(ctx context.Context) error {
	select {
	case s.writing <- struct{}{}:
		<-s.writing
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
