package statistics

import (
	"context"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Ending is how the last attempt of a round has ended.
type Ending uint8

// The endings.
const (
	Delivered   Ending = iota
	Rejected           // a permanent refusal, such as 410
	RateLimited        // 429, or 503 with a Retry-After
	Failed             // The application answered with an error, which may be due to the event.
	Unreachable        // no connection, a time-out, or 502 to 504
)

// Round is a series of attempts at one delivery. All but the last have failed.
type Round struct {
	Recipient   string
	Attempts    []outbox.Attempt // It has at least one.
	Ending      Ending
	Error       string // It is the cause of a failure.
	RetryAfter  time.Duration
	CircuitOpen bool
}

const (
	// delayPerRecipient spaces the flushes of many destinations, so that at most 200 are written in a second.
	delayPerRecipient = 5 * time.Millisecond
	trimInterval      = 15 * time.Minute
)

// Recorder counts attempts in memory, and adds them to the tables. It is safe for concurrent use.
type Recorder struct {
	store *Store

	mu      sync.Mutex
	pending *changes

	flushing  sync.Mutex // It guards the fields below.
	unsaved   *changes   // It is nil unless the last flush has failed.
	flushedAt time.Time
	trimmedAt time.Time
}

// NewRecorder returns a Recorder that has counted nothing.
func (s *Store) NewRecorder() *Recorder {
	return &Recorder{store: s, pending: newChanges()}
}

// Record counts a round. It allocates only for a recipient's first rounds after a flush.
func (r *Recorder) Record(round Round) {
	now := r.store.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	entry(r.pending.health, round.Recipient).note(now, round)
	m := entry(r.pending.minutes, bucketKey{round.Recipient, time.Minute, now.Unix() / 60 * 60})
	m.Failed += int64(len(round.Attempts) - 1)
	switch round.Ending {
	case Delivered:
		m.Succeeded++
	case RateLimited:
		m.RateLimited++
	default:
		m.Failed++
	}
	for i := range round.Attempts {
		if a := &round.Attempts[i]; a.Error == "" || a.TimedOut { // A refused connection would look very fast.
			m.Times.add(classOf(a.Duration), 1)
		}
	}
}

// FlushIfDue is Flush, except that it waits longer the more destinations have had attempts.
func (r *Recorder) FlushIfDue(ctx context.Context) error {
	r.flushing.Lock()
	r.mu.Lock()
	early := r.store.now().Sub(r.flushedAt) < time.Duration(len(r.pending.health))*delayPerRecipient
	r.mu.Unlock()
	r.flushing.Unlock()
	if early {
		return nil
	}
	return r.Flush(ctx)
}

// Flush saves the counted rounds, and now and then deletes expired rows. Without new rounds it runs no statement.
// After an error it keeps the rounds for the next call.
func (r *Recorder) Flush(ctx context.Context) error {
	r.flushing.Lock()
	defer r.flushing.Unlock()
	if r.unsaved != nil {
		if err := r.save(ctx); err != nil {
			return err
		}
	}
	r.mu.Lock()
	taken := r.pending
	r.pending = newChanges()
	r.mu.Unlock()
	if len(taken.health) == 0 {
		return nil
	}
	r.unsaved = taken
	if err := r.save(ctx); err != nil || r.flushedAt.Sub(r.trimmedAt) < trimInterval {
		return err
	}
	r.trimmedAt = r.flushedAt
	return r.store.trim(ctx)
}

func (r *Recorder) save(ctx context.Context) error {
	err := r.store.save(ctx, r.unsaved)
	if err == nil {
		r.unsaved, r.flushedAt = nil, r.store.now()
	}
	return err
}
