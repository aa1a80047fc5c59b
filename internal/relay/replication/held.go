package replication

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// heldTransaction holds the events of the transaction being read until its changes of destinations are known. An event
// goes to the destinations that exist when its transaction has committed, and a change can come after the event in the
// WAL.
type heldTransaction struct {
	xid       uint32
	events    []*outbox.Event
	next      int // index of the next event to be emitted
	bytes     int
	changes   []outbox.DestinationChange
	announced []outbox.DestinationChange // changes that were emitted, and are stored at the end of the transaction

	phase heldPhase
	end   outbox.LSN // the transaction's end once it was read; otherwise 0
}

// heldPhase is the state of a heldTransaction. Only a large transaction is read on in heldPassing.
//
//	heldCollecting ─► heldAnnouncing ─► heldReleasing ◄─► heldPassing
type heldPhase int

const (
	heldCollecting heldPhase = iota // Events and changes are held.
	heldAnnouncing                  // The changes are emitted next.
	heldReleasing                   // The held events are emitted, and then the commit if it was read.
	heldPassing                     // The changes are known, so later events need not be held.
)

// isReleased reports whether the session has to emit something before it reads on.
func (p heldPhase) isReleased() bool { return p == heldAnnouncing || p == heldReleasing }

// The changes of a larger transaction are looked up in the database before its end.
const (
	heldEvents = 500
	heldBytes  = 1 << 20
)

func (h *heldTransaction) begin(xid uint32) {
	clear(h.events)
	*h = heldTransaction{xid: xid, events: h.events[:0]}
}

func (h *heldTransaction) empty() bool {
	return h.next == len(h.events) && len(h.changes)+len(h.announced) == 0
}

func (h *heldTransaction) add(e *outbox.Event) {
	h.events = append(h.events, e)
	h.bytes += e.Size()
	if len(h.events) >= heldEvents || h.bytes >= heldBytes {
		h.phase = heldAnnouncing
	}
}

func (h *heldTransaction) commit(end outbox.LSN) {
	h.end = end
	if h.phase == heldPassing {
		h.phase = heldReleasing
	} else {
		h.phase = heldAnnouncing
	}
}

// release emits the next part of the held transaction: first the destination changes, then each event, then the
// commit.
func (s *session) release(ctx context.Context) (err error) {
	h := &s.held
	switch {
	case h.phase == heldAnnouncing:
		if h.end == 0 {
			h.changes, err = s.stream.options.Destinations.Of(ctx, h.xid)
			if err != nil {
				return err
			}
		}
		if err := s.announce(ctx, h.changes); err != nil {
			return err
		}
		h.phase, h.announced, h.changes = heldReleasing, h.changes, nil
	case h.next < len(h.events):
		s.pending = h.events[h.next]
		h.next++
	case h.end == 0:
		h.phase = heldPassing
	case len(h.announced) > 0 && s.stream.mustWait():
		s.stream.await(ctx)
	default:
		h.phase = heldPassing
		if err := s.keep(h.announced); err != nil {
			return protocolError(err)
		}
		return protocolError(s.commit(h.end))
	}
	return nil
}

// keep tracks the changes of destinations like an event, until they are stored.
func (s *session) keep(changes []outbox.DestinationChange) error {
	if len(changes) == 0 {
		return nil
	}
	at := outbox.ChangesPosition(s.transaction)
	fresh, err := s.stream.tracker.Track(at, 0)
	if err == nil && fresh {
		s.stream.options.Destinations.Keep(at, changes)
	}
	return err
}

// announce emits changes of destinations, unless that was done before the connection was lost.
func (s *session) announce(ctx context.Context, changes []outbox.DestinationChange) error {
	if len(changes) == 0 || s.transaction <= s.stream.announced {
		return nil
	}
	s.stream.announced = s.transaction
	return s.sendUpdate(ctx, &outbox.DestinationUpdate{Changes: changes})
}

func (s *session) sendUpdate(ctx context.Context, update *outbox.DestinationUpdate) error {
	select {
	case s.stream.options.Events <- outbox.Item{Update: update}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// sendBase emits which destinations exist, before the first event and whenever positions have started over.
func (s *session) sendBase(ctx context.Context) error {
	if s.stream.options.Destinations == nil || s.stream.baseSent {
		return nil
	}
	base, err := s.stream.options.Destinations.Base(ctx, s.afterBacklog)
	if err != nil {
		return err
	}
	if err := s.sendUpdate(ctx, base); err != nil {
		return err
	}
	s.stream.baseSent, s.stream.announced = true, s.afterBacklog-1
	return nil
}
