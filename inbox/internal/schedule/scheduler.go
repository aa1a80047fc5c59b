// Package schedule decides which inbound events the workers of one process get.
//
//	search ─► waiting: candidates by partner and tenant ─► turns ─► claim ─► attempt ─► Finished
//	                                                         ▲
//	                                          Pauses, a handler's limit (capacity.go)
//
// It has no statement and no goroutine. docs/development/inbox.md has its rules.
package schedule

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

// Scheduler gives the turns of one process. Only Finished and LimitOf may be called concurrently.
type Scheduler struct {
	waiting
	search     *search
	pauses     Pauses
	loadRoutes func() Routes
	now        func() time.Time
	workers    int

	routes    Routes // They stay the same during a claim.
	running   int
	handlers  map[string]*capacity // by Route.Name; changes need mu
	hasMissed bool                 // The last claim has got fewer events than it had turns.
	isStuck   bool                 // The last claim has failed.

	mu    sync.Mutex
	ended []*Place // since the last call of Claim
}

const (
	// spares are so many further candidates in a claim, for those that another process has taken.
	spares = 32
	// recheckEvery is how often a scheduler looks whether a pause has ended, or a handler is silent. That takes no
	// statement.
	recheckEvery = 100 * time.Millisecond
)

// New returns a Scheduler that knows no events yet.
func New(table Table, pauses Pauses, routes func() Routes, workers int, now func() time.Time) *Scheduler {
	return &Scheduler{
		search: newSearch(table, now), pauses: pauses, loadRoutes: routes, now: now, workers: workers,
		handlers: make(map[string]*capacity),
	}
}

// NoteChange says that events may have been stored, or have become due.
func (s *Scheduler) NoteChange() { s.search.noteChange() }

// NoteStored says that new events have been stored. Unlike NoteChange, it starts no sweep.
func (s *Scheduler) NoteStored() { s.search.noteStored() }

// Finished records the end of an attempt.
func (s *Scheduler) Finished(p *Place) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = append(s.ended, p)
}

// collectEnded applies the calls of Finished, and returns their places.
func (s *Scheduler) collectEnded() []*Place {
	s.mu.Lock()
	ended := s.ended
	s.ended = nil
	s.mu.Unlock()
	for _, p := range ended {
		g := s.groupOf(p.event.Group)
		g.hasWorked = p.call.Result == flow.Accepted
		s.count(g, p.handler, -1)
		p.leave(s.now())
		s.search.noteEnded(p.event.Entity)
	}
	return ended
}

// count adds attempts in progress.
func (s *Scheduler) count(g *group, handler *capacity, n int) {
	g.running, g.party.running, handler.running, s.running = g.running+n, g.party.running+n, handler.running+n, s.running+n
}

// Claim claims events for the free workers, and returns a place for each, in the order in which claim has returned
// them. The caller must pass each to Finished.
func (s *Scheduler) Claim(ctx context.Context, claim ClaimFunc) (places []*Place, err error) {
	defer func() { s.isStuck = err != nil }()
	ended := s.collectEnded()
	s.routes, s.hasMissed = s.loadRoutes(), false
	if s.running >= s.workers {
		return nil, nil
	}
	if err := s.search.look(ctx, &s.waiting); err != nil {
		return nil, err
	}
	for _, p := range ended { // The groups that have arrived during the attempt go first.
		s.endTurn(s.groupOf(p.event.Group))
	}
	s.dropIdle()
	return s.claimTurns(ctx, s.giveTurns(), claim)
}

func (s *Scheduler) claimTurns(ctx context.Context, turns []turn, claim ClaimFunc) ([]*Place, error) {
	lists, total := make([]Wanted, len(turns)), 0
	for i, t := range turns {
		lists[i].Count, total = t.count, total+t.count
		for _, c := range t.candidates() {
			lists[i].Seqs = append(lists[i].Seqs, c.Seq)
		}
	}
	claims, err := claim(ctx, lists)
	if err != nil {
		return nil, err
	}
	s.hasMissed = len(claims) < total
	for i, t := range turns {
		t.dropPassed(lists[i].Seqs, claims)
	}
	places := make([]*Place, len(claims))
	for i, c := range claims {
		var given turn
		if at := slices.IndexFunc(turns, func(t turn) bool { return t.group.GroupKey == c.Group }); at >= 0 {
			given = turns[at]
		}
		if given.isProbe {
			s.pauses.Probing(c.Group)
		}
		handler := s.capacityOf(c.Group.Partner)
		s.count(s.groupOf(c.Group), handler, 1)
		places[i] = handler.enter(s.now(), c, given.trial)
	}
	return places, nil
}

// NextClaim returns when Claim must be called again, unless the table changes or an attempt ends before.
func (s *Scheduler) NextClaim() (at time.Time, isNeeded bool) {
	switch {
	case s.isStuck, s.running >= s.workers:
		return at, false
	case s.hasMissed:
		return s.now(), true
	}
	at, isNeeded = s.search.dueAt()
	if recheck := s.now().Add(recheckEvery); (!isNeeded || recheck.Before(at)) && s.hasCandidates() {
		return recheck, true
	}
	return at, isNeeded
}

// HasMore reports whether another call of Claim may find events that the last one has not.
func (s *Scheduler) HasMore() bool { return s.hasMissed || s.search.isChanged }

// SearchAnew makes the next look read all open events.
func (s *Scheduler) SearchAnew() { s.search = newSearch(s.search.table, s.now) }

func (s *Scheduler) hasCandidates() bool {
	return slices.ContainsFunc(s.parties, func(p *party) bool {
		return slices.ContainsFunc(p.groups, func(g *group) bool { return len(g.events) > 0 })
	})
}

func (s *Scheduler) capacityOf(partner string) *capacity {
	r := s.routes.RouteOf(partner)
	if s.handlers[r.Name] == nil {
		s.mu.Lock()
		s.handlers[r.Name] = &capacity{}
		s.mu.Unlock()
	}
	s.handlers[r.Name].configure(r, s.workers)
	return s.handlers[r.Name]
}

// LimitOf returns the limit of a partner's HTTP handler; 0 for another handler, and before its first event.
func (s *Scheduler) LimitOf(partner string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if handler := s.handlers[s.loadRoutes().RouteOf(partner).Name]; handler != nil {
		return int(handler.shownLimit.Load())
	}
	return 0
}
