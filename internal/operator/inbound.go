package operator

import (
	"cmp"
	"context"
	"fmt"

	"github.com/cdc-relay/cdc-relay/inbox"
)

// Inbound lists inbound events.
func (s *Service) Inbound(ctx context.Context, f inbox.Filter, limit int) ([]inbox.Stored, error) {
	if err := s.checkInbound(ctx, f); err != nil {
		return nil, err
	}
	return s.o.Inbox.List(ctx, f, limit)
}

// InboundEvent returns an inbound event with its payload.
func (s *Service) InboundEvent(ctx context.Context, id string) (inbox.Stored, error) {
	return s.o.Inbox.Get(ctx, id)
}

// PreviewInbound counts what an action would change, and returns notes for the operator.
func (s *Service) PreviewInbound(
	ctx context.Context, a inbox.Action, f inbox.Filter,
) (p inbox.Preview, notes []string, err error) {
	if err := s.checkInbound(ctx, f); err != nil {
		return p, nil, err
	}
	p, err = s.o.Inbox.Preview(ctx, a, f)
	unchanged := make(map[inbox.Status]int)
	for _, t := range p.Stays {
		unchanged[t.Status] += t.Count
	}
	return p, noteUnchanged(unchanged), err
}

// OvertakenInbound counts the events of a retry whose entity has a later event that was applied, and returns a note for
// the operator if there are any.
func (s *Service) OvertakenInbound(ctx context.Context, f inbox.Filter) (n int, note string, err error) {
	if err := s.checkInbound(ctx, f); err != nil {
		return 0, "", err
	}
	n, err = s.o.Inbox.Overtaken(ctx, f)
	switch {
	case n > 0 && f.SkipOvertaken:
		note = fmt.Sprintf("%d left out: a newer event of the same entity was applied", n)
	case n > 0:
		note = fmt.Sprintf("%d overtaken: a newer event of the same entity was applied, and a retry can undo its effect", n)
	}
	return n, note, err
}

// ReplayInbound retries inbound events that had no effect, and returns their number.
func (s *Service) ReplayInbound(ctx context.Context, actor string, f inbox.Filter) (int, error) {
	i := Intent{actor, "inbox.replay", "", f}
	return s.changeInbound(ctx, i, f, "replayed", func(f inbox.Filter) (inbox.Change, error) {
		return s.o.Inbox.Replay(ctx, f, batchSize)
	})
}

// DiscardInbound marks inbound events so that they are never processed, and returns their number.
func (s *Service) DiscardInbound(ctx context.Context, actor string, f inbox.Filter, because string) (int, error) {
	because = cmp.Or(because, discardedByHand)
	detail := struct {
		inbox.Filter
		reason
	}{f, reason{because}}
	i := Intent{actor, "inbox.discard", "", detail}
	return s.changeInbound(ctx, i, f, "discarded", func(f inbox.Filter) (inbox.Change, error) {
		return s.o.Inbox.Discard(ctx, f, because, batchSize)
	})
}

// changeInbound changes each matching event at most once, and only events that exist when the action begins.
func (s *Service) changeInbound(
	ctx context.Context, i Intent, f inbox.Filter, done string, change func(inbox.Filter) (inbox.Change, error),
) (int, error) {
	err := s.checkInbound(ctx, f)
	if err != nil {
		return 0, err
	}
	f.UpToSeq, err = s.o.Inbox.Latest(ctx)
	if err != nil {
		return 0, err
	}
	return s.auditBatches(ctx, i, done, func() (int, error) {
		changed, err := change(f)
		f.AfterSeq = changed.LastSeq
		return changed.Count, err
	})
}
