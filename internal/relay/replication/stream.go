// Package replication reads the outbox's inserts from a logical replication slot and confirms to the slot what is
// settled.
//
//	session.receive ─► Decoder.Decode ─► barrier ─► Tracker.Track ─► session.emit ─► channel of Event
//	Stream.Settle(positions) ─► Tracker.Settle ─► Watermark ─► session.confirm
//
// One goroutine, that of Run, owns the connection. It reads with short deadlines, so that it sends the standby status
// on time, also when there is nothing to read, and while the window is full and it must not read.
//
// A Stream survives a lost connection: it connects again with growing waits and recognizes repeated events by their
// Position.
//
// https://www.postgresql.org/docs/current/protocol-replication.html
package replication

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/checkpoint"
	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Stream reads one slot. Run is called once; the other methods may be called from any goroutine.
type Stream struct {
	options Options

	// Owned by the goroutine of Run:
	tracker   *checkpoint.Tracker
	settledAt time.Time // when an event was settled last, or none was in flight
	paused    bool      // The window was full when last checked.
	switches  bool      // The last connection has ended only to change the protocol.
	backlog   backlogPhase
	baseSent  bool          // Destinations.Base was emitted
	announced outbox.LSN    // the last transaction whose changes of destinations were emitted
	stale     bool          // The tracker's positions are no longer valid.
	tracking  bool          // A connection has streamed with the tracker.
	stuck     Stuck         // It counts from the first failure, and the status shows it from stuckAfter on.
	wasGone   bool          // The last connection found no valid slot.
	walsender uint32        // the process id of the last connection's walsender
	failing   bool          // The status has a Failure.
	freedAt   time.Time     // when the stream, as a standby, last saw the slot become free
	losses    streak.Streak // of connections, since the stream last streamed or stood by

	// fallbackAt is the position at which streaming has failed, until the slot has passed it. Otherwise it is 0.
	fallbackAt atomic.Uint64

	reached   atomic.Uint64 // see Reached
	unheard   atomic.Uint32 // the walsender for CheckWalsender; 0 for none
	finished  atomic.Bool
	awaits    atomic.Bool // see AwaitsSettling
	awaitsAll atomic.Bool // see AwaitsAll
	held      atomic.Bool
	restart   atomic.Bool
	yield     atomic.Pointer[string] // why the current connection has to end

	mu      sync.Mutex
	settled []outbox.Position // reported by Settle and not yet seen by Run
	status  Status
	notify  wakeup.Signal // Positions were added to settled.
}

// NewStream returns a Stream that is not connected.
func NewStream(o Options) *Stream {
	return &Stream{
		options: o, tracker: checkpoint.NewTracker(),
		notify: wakeup.NewSignal(), status: Status{State: Connecting},
	}
}

// Succeed takes over the counters and the failures of a Stream that has ended, because its relay has lost the lead. It
// precedes Run. The stream begins as a standby, so that the process stays ready.
func (s *Stream) Succeed(ended *Stream) {
	last := ended.Status()
	s.stuck, s.walsender = ended.stuck, ended.walsender
	s.update(func(st *Status) { st.Sessions, st.Switches, st.Strays = last.Sessions, last.Switches, last.Strays })
	s.standBy()
}

// Settle reports settled events. It never blocks.
func (s *Stream) Settle(positions []outbox.Position) {
	s.mu.Lock()
	s.settled = append(s.settled, positions...)
	s.mu.Unlock()
	s.notify.Send()
}

// AwaitsSettling reports whether the stream waits for events to be settled, or has used a quarter of its window.
func (s *Stream) AwaitsSettling() bool { return s.awaits.Load() }

// AwaitsAll reports whether the stream can't go on until all its events are settled.
func (s *Stream) AwaitsAll() bool { return s.awaitsAll.Load() }

// Reached returns how far the last connection has read.
func (s *Stream) Reached() outbox.LSN { return outbox.LSN(s.reached.Load()) }

// Finished reports whether the stream has reached Until and everything before that is settled.
func (s *Stream) Finished() bool { return s.finished.Load() }

// Hold pauses or resumes reading. The connection stays open.
func (s *Stream) Hold(held bool) {
	s.held.Store(held)
	s.update(func(st *Status) { st.Held = held })
}

// Yield ends the current connection, if there is one, for a reason. Run connects again.
func (s *Stream) Yield(reason string) { s.yield.Store(&reason) }

// yielded returns the reason of a Yield as an error. A connection checks it in each wait for settled events, because a
// server that shuts down settles none, and waits for the connection to end.
func (s *Stream) yielded() error {
	if reason := s.yield.Load(); reason != nil {
		return errors.New(*reason)
	}
	return nil
}

// Restart ends the current connection after the transaction that is being read, once the events in flight are settled.
// Run connects again at once.
func (s *Stream) Restart() { s.restart.Store(true) }

const (
	firstReconnect = 100 * time.Millisecond
	lastReconnect  = 5 * time.Second
	// outageReconnect replaces lastReconnect while the server is away, so that the leader is back before a standby
	// takes over.
	outageReconnect = 2 * time.Second
)

// Run streams until intake ends. Then it keeps the connection alive until the events in flight are settled and
// confirmed, or until drain ends.
//
// Run connects again when the connection is lost. It returns an error only for a lost slot, if
// Options.RecreateSlot is false.
func (s *Stream) Run(intake, drain context.Context) error {
	defer s.update(func(st *Status) { st.State = Stopped })
	closeEvents := sync.OnceFunc(func() { close(s.options.Events) })
	defer closeEvents()
	s.deferToLeader(intake)
	for failures := 0; ; failures++ {
		session := &session{stream: s, outboxes: make(map[string]bool)}
		err := session.run(intake, drain, closeEvents)
		s.options.Relay.Disconnected(intake, session.confirmed, false)
		s.disconnected()
		// A connection that restarts before it streams passes its reason on.
		isPassedOn := s.switches && session.phase < phaseStreaming && errors.Is(err, errRestart)
		s.switches = errors.Is(err, errOtherProtocol) && session.phase >= phaseStreaming || isPassedOn
		if errors.Is(err, errRestart) && intake.Err() == nil {
			continue
		}
		stuck := s.noteStuck(session, err)
		if session.useful() {
			failures = 0
			s.clearFailure()
		}
		if intake.Err() != nil || session.phase == phaseEnded {
			s.finished.Store(session.phase == phaseEnded && err == nil && s.drained())
			if err != nil && !errors.Is(err, context.Canceled) {
				s.options.Log.Warn().Err(err).
					Msg("replication ended with unconfirmed events; the next start resends them")
			}
			return nil
		}
		s.setFailure(err)
		if err := s.handleEnd(intake, err); err != nil {
			return err
		}
		wait := backoff.Wait(firstReconnect, lastReconnect, failures)
		if stuck {
			wait *= 2
		}
		if session.connection == nil && postgres.IsUnavailable(err) {
			wait = min(wait, outageReconnect)
		}
		if s.Status().State == Standby {
			s.awaitFreeSlot(intake)
			continue
		}
		_ = backoff.Sleep(intake, wait) // The next session ends at once if intake has ended.
	}
}

// recreateSlot recreates a lost slot. It returns the error if recreation is disabled.
func (s *Stream) recreateSlot(ctx context.Context, lost error) error {
	if !s.options.RecreateSlot {
		return lost
	}
	s.clearStuck()
	s.update(func(st *Status) { st.State, st.Reason = Recovering, lost.Error() })
	if !s.startOver(ctx) {
		return nil
	}
	if err := s.options.Relay.RecreateSlot(ctx, lost); err != nil && ctx.Err() == nil {
		s.options.Log.Error().Err(err).Msg("could not recreate the lost slot; retrying")
	}
	return nil
}

// startOver is awaitDrained and forgetPositions between two connections. It returns false if ctx ended first.
func (s *Stream) startOver(ctx context.Context) bool {
	if s.awaitDrained(ctx, ctx.Err) != nil {
		return false
	}
	s.forgetPositions()
	return true
}

// awaitDrained waits until nothing is in flight, or until interrupted returns an error.
func (s *Stream) awaitDrained(ctx context.Context, interrupted func() error) error {
	s.awaitsAll.Store(true)
	defer s.awaitsAll.Store(false)
	for s.absorb(); !s.drained(); s.absorb() {
		s.await(ctx)
		if err := interrupted(); err != nil {
			return err
		}
	}
	return nil
}

// forgetPositions is for positions that have lost their meaning. Nothing may be in flight.
func (s *Stream) forgetPositions() {
	s.tracker, s.backlog, s.baseSent = checkpoint.NewTracker(), backlogUnread, false
	s.stale, s.tracking = false, false
}

// await waits for a settled event, or for the next tick.
func (s *Stream) await(ctx context.Context) {
	s.awaits.Store(true)
	select {
	case <-s.notify:
	case <-time.After(tick):
	case <-ctx.Done():
	}
}

// absorb passes settled positions to the tracker.
func (s *Stream) absorb() {
	s.mu.Lock()
	settled := s.settled
	s.settled = nil
	s.mu.Unlock()
	for _, position := range settled {
		s.tracker.Settle(position)
	}
	if len(settled) > 0 || s.drained() {
		s.settledAt = time.Now()
	}
}

// mustWait reports whether no event may be emitted now.
func (s *Stream) mustWait() bool { return s.held.Load() || s.full() }

// full reports whether the window is full. The kept rows of open transactions don't count: the dispatcher can't see
// them, so it would not park a slow destination's events although the stream waits. They have keptLimit.
func (s *Stream) full() bool {
	events, bytes := s.tracker.InFlight()
	window := s.options.Window
	s.awaits.Store(4*events >= window.Events || 4*bytes >= window.Bytes)
	return events >= window.Events || bytes >= window.Bytes
}

func (s *Stream) drained() bool {
	events, _ := s.tracker.InFlight()
	return events == 0
}

func (s *Stream) isRecorded() bool {
	select {
	case <-s.options.Recorded:
		return true
	default:
		return s.options.Recorded == nil
	}
}
