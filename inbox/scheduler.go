package inbox

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/flow"
)

// scheduler decides which events the workers of one process get.
//
//	search ─► waiting: candidates by partner and tenant ─► turns ─► claim ─► attempt ─► finished
//	                                                         ▲
//	                                  pauses (health.go), a handler's limit (capacity.go)
//
// Only finished and limitOf may be called concurrently.
type scheduler struct {
	waiting
	search     *search
	table      eventTable
	health     *health
	loadRoutes func() *routes
	now        func() time.Time
	workers    int

	routes    *routes // They stay the same during a claim.
	running   int
	handlers  map[string]*capacity // by route.name; changes need mu
	hasMissed bool                 // The last claim has got fewer events than it had turns.
	isStuck   bool                 // The last claim has failed.

	mu    sync.Mutex
	ended []claim // since the last call of claim
}

// eventTable has the statements of a scheduler.
type eventTable interface {
	// readOpen returns up to searchChunk open events after a seq, in order, and the events of some entities that can be
	// claimed.
	readOpen(ctx context.Context, after int64, entities []string) (chunk, fronts []openEvent, err error)
	// claimFirst claims events of several lists. It must follow each look that has succeeded, if only with no list.
	claimFirst(ctx context.Context, lists []wanted) ([]claim, error)
}

// wanted asks for the first count events that can be claimed among some.
type wanted struct {
	seqs  []int64
	count int
}

const (
	// spares are so many further candidates in a claim, for those that another process has taken.
	spares = 32
	// recheckEvery is how often a scheduler looks whether a pause has ended, or a handler is silent. That takes no
	// statement.
	recheckEvery = 100 * time.Millisecond
)

func newScheduler(table eventTable, h *health, routes func() *routes, workers int, now func() time.Time) *scheduler {
	return &scheduler{
		search: newSearch(table, now), table: table, health: h, loadRoutes: routes, now: now, workers: workers,
		handlers: make(map[string]*capacity),
	}
}

// finished records the end of an attempt.
func (s *scheduler) finished(c claim) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = append(s.ended, c)
}

// collectEnded applies the calls of finished, and returns their claims.
func (s *scheduler) collectEnded() []claim {
	s.mu.Lock()
	ended := s.ended
	s.ended = nil
	s.mu.Unlock()
	for _, c := range ended {
		g := s.groupOf(c.group())
		g.hasWorked = c.place.call.Result == flow.Accepted
		s.count(g, c.place.handler, -1)
		c.place.leave(s.now())
		if c.EntityKey != "" {
			s.search.entities = append(s.search.entities, c.EntityKey)
		}
		s.search.noteChange()
	}
	return ended
}

// count adds attempts in progress.
func (s *scheduler) count(g *group, handler *capacity, n int) {
	g.running, g.party.running, handler.running, s.running = g.running+n, g.party.running+n, handler.running+n, s.running+n
}

// claim claims events for the free workers. The caller must pass each to finished.
func (s *scheduler) claim(ctx context.Context) (claims []claim, err error) {
	defer func() { s.isStuck = err != nil }()
	ended := s.collectEnded()
	s.routes, s.hasMissed = s.loadRoutes(), false
	if s.running >= s.workers {
		return nil, nil
	}
	if err := s.search.look(ctx, &s.waiting); err != nil {
		return nil, err
	}
	for _, c := range ended { // The groups that have arrived during the attempt go first.
		s.endTurn(s.groupOf(c.group()))
	}
	s.dropIdle()
	return s.claimTurns(ctx, s.giveTurns())
}

func (s *scheduler) claimTurns(ctx context.Context, turns []turn) ([]claim, error) {
	lists, total := make([]wanted, len(turns)), 0
	for i, t := range turns {
		lists[i].count, total = t.count, total+t.count
		for _, c := range t.candidates() {
			lists[i].seqs = append(lists[i].seqs, c.seq)
		}
	}
	claims, err := s.table.claimFirst(ctx, lists)
	if err != nil {
		return nil, err
	}
	s.hasMissed = len(claims) < total
	for i, t := range turns {
		t.dropPassed(lists[i].seqs, claims)
	}
	for i := range claims {
		c := &claims[i]
		var given turn
		if at := slices.IndexFunc(turns, func(t turn) bool { return t.group.groupKey == c.group() }); at >= 0 {
			given = turns[at]
		}
		if given.isProbe {
			s.health.probing(c.group())
		}
		handler := s.capacityOf(c.Partner)
		s.count(s.groupOf(c.group()), handler, 1)
		c.place = handler.enter(s.now(), c, given.trial)
	}
	return claims, nil
}

// nextClaim returns when claim must be called again, unless the table changes or an attempt ends before.
func (s *scheduler) nextClaim() (at time.Time, isNeeded bool) {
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

func (s *scheduler) hasCandidates() bool {
	return slices.ContainsFunc(s.parties, func(p *party) bool {
		return slices.ContainsFunc(p.groups, func(g *group) bool { return len(g.events) > 0 })
	})
}

func (s *scheduler) capacityOf(partner string) *capacity {
	r := s.routes.of(partner)
	if s.handlers[r.name] == nil {
		s.mu.Lock()
		s.handlers[r.name] = &capacity{}
		s.mu.Unlock()
	}
	s.handlers[r.name].configure(r, s.workers)
	return s.handlers[r.name]
}

// limitOf returns the limit of a partner's HTTP handler; 0 for another handler, and before its first event.
func (s *scheduler) limitOf(partner string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if handler := s.handlers[s.loadRoutes().of(partner).name]; handler != nil {
		return int(handler.shownLimit.Load())
	}
	return 0
}
