package statistics

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
)

// Round is a series of attempts at one delivery. All but the last have failed.
type Round struct {
	Recipient string
	Attempts  []outbox.Attempt // at least one
	Result    flow.Result      // of the last attempt
}

const (
	// delayPerRecipient spaces the flushes of many destinations, so that at most 200 are written in a second.
	delayPerRecipient = 5 * time.Millisecond
	trimInterval      = 15 * time.Minute
)

// Recorder counts attempts in memory, and adds them to the tables. It is safe for concurrent use.
type Recorder struct {
	store *Store
	saved func()

	mu      sync.Mutex
	backlog backlog
	types   map[string]map[string]bool // by recipient; see SaveType

	flushing  sync.Mutex // guards the fields below
	unsaved   *changes   // nil unless the last flush has failed
	flushedAt time.Time
	flushed   int // recipients of the last flush
	trimmedAt time.Time
}

// NewRecorder returns a Recorder that has counted nothing. It calls saved after each flush that has written something.
func (s *Store) NewRecorder(saved func()) *Recorder {
	empty := backlog{pending: make(map[string]*pending), saved: make(map[string]health.Health)}
	return &Recorder{store: s, saved: saved, backlog: empty, types: make(map[string]map[string]bool)}
}

// SetHealth replaces the health of a recipient that the next flush saves.
func (r *Recorder) SetHealth(recipient string, h *health.Health) {
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.backlog.of(recipient, r.store.now())
	if p.health == nil {
		p.health = new(health.Health)
	}
	*p.health = *h
}

// Record counts a round. It allocates only for a recipient's first rounds after a flush.
func (r *Recorder) Record(round Round) {
	now := r.store.now()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.backlog.of(round.Recipient, now).count(round, now)
	r.backlog.of(All, now).count(round, now)
}

func (p *pending) count(round Round, now time.Time) {
	p.rounds++
	p.hasFailure = p.hasFailure || round.Result != flow.Accepted || len(round.Attempts) > 1
	m := entry(p.minutes, now.Unix()/60*60)
	m.Failed += int64(len(round.Attempts) - 1)
	switch round.Result {
	case flow.Accepted:
		m.Succeeded++
	case flow.NotNow:
		m.RateLimited++
	default:
		m.Failed++
	}
	for i := range round.Attempts {
		a := &round.Attempts[i]
		if a.Error == "" || a.Failure == outbox.TimedOut { // A refused connection would look very fast.
			m.Times.add(classOf(a.Duration), 1)
		}
	}
}

// FlushIfDue is Flush, except that recipients with few successes take turns, and that it pauses after a large flush.
func (r *Recorder) FlushIfDue(ctx context.Context) error {
	r.flushing.Lock()
	defer r.flushing.Unlock()
	if r.store.now().Sub(r.flushedAt) < time.Duration(r.flushed)*delayPerRecipient {
		return nil
	}
	return r.flush(ctx, turnsPerFlush)
}

// Flush saves the counted rounds, and now and then deletes expired rows. Without new rounds it runs no statement.
// After an error it keeps the rounds for the next call.
func (r *Recorder) Flush(ctx context.Context) error {
	r.flushing.Lock()
	defer r.flushing.Unlock()
	return r.flush(ctx, math.MaxInt)
}

func (r *Recorder) flush(ctx context.Context, turns int) error {
	if r.unsaved != nil {
		if err := r.save(ctx); err != nil {
			return err
		}
	}
	r.mu.Lock()
	taken := r.backlog.take(r.store.now(), turns)
	r.mu.Unlock()
	if len(taken.health)+len(taken.minutes) == 0 {
		return nil
	}
	r.unsaved, r.flushed = taken, len(taken.health)
	if err := r.save(ctx); err != nil || r.flushedAt.Sub(r.trimmedAt) < trimInterval {
		return err
	}
	r.trimmedAt = r.flushedAt
	r.mu.Lock()
	r.backlog.forgetIdle(r.flushedAt.Add(-trimInterval))
	r.mu.Unlock()
	return r.store.trim(ctx)
}

func (r *Recorder) save(ctx context.Context) error {
	err := r.store.save(ctx, r.unsaved)
	if err == nil {
		r.unsaved, r.flushedAt = nil, r.store.now()
		r.saved()
	}
	return err
}
