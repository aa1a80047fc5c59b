package schedule

import (
	"context"
	"math"
	"slices"
	"time"
)

// search keeps the candidates up to date. It reads the open events in the order of arrival, and in chunks, so it needs
// no index of partners or tenants.
//
// A pass from the beginning reads the whole backlog and, while any session has an old snapshot, all events that were
// processed since. So most looks read only what can have changed:
//
//   - New events follow the highest seq that was read.
//   - An event can be committed after a later one. Now and then, a look begins at the first seq that is missing among
//     the last LateCommits.
//   - After an attempt, the next event of its entity is looked up directly.
//   - A sweep passes all open events, in a twentieth of the time. It finds retries, replays and expired leases. Neither
//     a new event nor a finished one starts it.
//
// `make bench BENCH_FLAGS="-only inbox"` measures the effect.
type search struct {
	table Table
	now   func() time.Time

	highest   int64
	entities  []string // Their attempts have ended since the last look.
	isChanged bool     // The table may have changed since the last look.

	holes       []hole    // among the last LateCommits seqs, in their order
	wantsReread bool      // An event was stored since the holes were last read.
	rereadAt    time.Time // when the next look may include the holes

	sweep       *pass // nil between two sweeps
	wantsSweep  bool  // An earlier event may have become due since the last sweep began.
	nextSweepAt time.Time
}

// OpenEvent is what a search reads of an event.
type OpenEvent struct {
	Candidate
	Group        GroupKey
	Entity       int64 // a hash of its key, or 0
	BlocksEntity bool
	IsClaimable  bool // unless an earlier event of its entity blocks it
	seemsBlocked bool // The pass sets it.
}

// hole has the seqs between two events that were read. Their events were processed, or are not committed yet.
type hole struct{ after, before int64 }

// pass is one reading of the open events from some seq to the end.
type pass struct {
	after   int64
	blocked map[int64]bool // the entities with an event that later ones wait for
}

const (
	// Beginning precedes each seq.
	Beginning = math.MinInt64
	// Chunk is how many events a search reads in one statement.
	Chunk = 2000
	// LateCommits is how many events may get a seq while the transaction of an earlier one is open.
	LateCommits = 1000
	// maxNewChunks ends a look after about half a second, so that the workers get events meanwhile.
	maxNewChunks = 100
	rereadEvery  = 250 * time.Millisecond
	sweepFactor  = 20
	// maxSweepWait limits the effect of a statement that was slow for another reason, such as a lock.
	maxSweepWait = 5 * time.Second
	// maxBlocked bounds the memory of a pass. A forgotten entity costs one claim in vain.
	maxBlocked = 100_000
)

func newSearch(table Table, now func() time.Time) *search {
	return &search{table: table, now: now, highest: Beginning, isChanged: true, wantsSweep: true}
}

// noteChange says that events may have been stored, or have become due.
func (s *search) noteChange() {
	s.noteStored()
	s.wantsSweep = true
}

func (s *search) noteStored() { s.isChanged, s.wantsReread = true, true }

// noteEnded says that an attempt has ended, at an event of an entity or of none.
func (s *search) noteEnded(entity string) {
	s.isChanged = true
	if entity != "" {
		s.entities = append(s.entities, entity)
	}
}

// dueAt returns when the next look has something to do, or false if only a change leads to one.
func (s *search) dueAt() (time.Time, bool) {
	sweeps := s.sweep != nil || s.wantsSweep
	switch {
	case s.isChanged:
		return s.now(), true
	case s.needsReread() && (!sweeps || s.rereadAt.Before(s.nextSweepAt)):
		return s.rereadAt, true
	}
	return s.nextSweepAt, sweeps
}

func (s *search) needsReread() bool { return s.wantsReread && len(s.holes) > 0 }

// look reads what has changed, and the next chunk of a sweep if that is due.
func (s *search) look(ctx context.Context, into *waiting) error {
	if (s.sweep != nil || s.wantsSweep) && !s.now().Before(s.nextSweepAt) {
		if err := s.continueSweep(ctx, into); err != nil {
			return err
		}
	}
	recent := &pass{after: s.highest}
	switch now := s.now(); {
	case s.needsReread() && !now.Before(s.rereadAt):
		recent.after = max(s.holes[0].after, s.highest-LateCommits)
		s.isChanged, s.wantsReread, s.rereadAt = true, false, now.Add(rereadEvery)
	case !s.isChanged:
		return nil
	case len(s.holes) == 0:
		s.wantsReread = false // This look finds all events that were stored so far.
	}
	for range maxNewChunks {
		if isAtEnd, err := s.read(ctx, recent, into); isAtEnd || err != nil {
			return err
		}
	}
	return nil
}

func (s *search) continueSweep(ctx context.Context, into *waiting) error {
	if s.sweep == nil {
		s.sweep, s.wantsSweep = &pass{after: Beginning}, false
	}
	began, isFirst := s.now(), s.sweep.after == Beginning
	wasChanged := s.isChanged
	isAtEnd, err := s.read(ctx, s.sweep, into)
	s.nextSweepAt = began.Add(min(sweepFactor*s.now().Sub(began), maxSweepWait))
	if isAtEnd {
		s.sweep = nil
	}
	if !isFirst {
		s.isChanged = wasChanged
	} else if isAtEnd {
		s.wantsReread = false // One statement has read all open events.
	}
	return err
}

// read reads the next chunk of a pass.
func (s *search) read(ctx context.Context, p *pass, into *waiting) (isAtEnd bool, err error) {
	chunk, fronts, err := s.table.ReadOpen(ctx, p.after, s.entities)
	if err != nil {
		return false, err
	}
	p.markBlocked(chunk)
	last := p.after
	if len(chunk) > 0 {
		last = chunk[len(chunk)-1].Seq
	}
	isNew := p.after == s.highest
	s.advance(chunk)
	s.entities, isAtEnd = nil, len(chunk) < Chunk
	if isAtEnd {
		s.isChanged, last = false, s.highest
	}
	if isNew && isAtEnd { // This is the usual look, which must not visit every group.
		into.add(chunk)
	} else {
		into.replace(p.after, last, chunk)
	}
	into.add(fronts)
	p.after = last
	return isAtEnd, nil
}

// advance moves the highest seq behind a chunk, and notes the holes that it passes.
func (s *search) advance(chunk []OpenEvent) {
	for _, e := range chunk {
		if e.Seq > s.highest+1 {
			s.holes = append(s.holes, hole{s.highest, e.Seq})
		}
		s.highest = max(s.highest, e.Seq)
	}
	s.holes = slices.DeleteFunc(s.holes, func(h hole) bool { return h.before <= s.highest-LateCommits })
}

// markBlocked keeps the events behind one entity from being claimed in vain, one after the other.
func (p *pass) markBlocked(chunk []OpenEvent) {
	for i := range chunk {
		e := &chunk[i]
		e.seemsBlocked = p.blocked[e.Entity]
		if e.Entity != 0 && e.BlocksEntity {
			if p.blocked == nil || len(p.blocked) >= maxBlocked {
				p.blocked = make(map[int64]bool, len(chunk))
			}
			p.blocked[e.Entity] = true
		}
	}
}
