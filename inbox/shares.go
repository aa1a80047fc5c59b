package inbox

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
)

// shares divides the workers among the partners.
//
// While workers are idle, one common cursor finds the events of all partners. If a search finds as many events as it
// has asked for, their partners may have a backlog, and each continues with a cursor of its own. Free workers then go
// first to the common cursor, which skips those partners, and next to the partner with the fewest attempts in progress.
//
// For example, "mail" has 10,000 events and all workers. The common cursor passes its events, and waits at the end of
// the table. So a payment gets the next free worker. The table needs no index of partners for that.
//
// The zero value is ready. Only finished may be called concurrently.
type shares struct {
	common   cursor
	backlogs []*cursor      // The one that has waited longest for a worker is first.
	running  map[string]int // attempts in progress, by partner

	mu    sync.Mutex
	ended []Event // Their attempts have ended since the last claim.
}

// finished records the end of an attempt.
func (s *shares) finished(e Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = append(s.ended, e)
}

// collectEnded applies the calls of finished.
func (s *shares) collectEnded() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range s.ended {
		s.running[e.Partner]--
		if e.EntityKey != "" {
			from := s.cursorOf(e.Partner)
			from.entities = append(from.entities, e.EntityKey)
		}
	}
	s.ended = nil
	maps.DeleteFunc(s.running, func(_ string, n int) bool { return n == 0 })
}

func (s *shares) cursorOf(partner string) *cursor {
	if i := slices.IndexFunc(s.backlogs, func(c *cursor) bool { return c.partner == partner }); i >= 0 {
		return s.backlogs[i]
	}
	return &s.common
}

// separate gives the partners of some claims their own cursors.
func (s *shares) separate(claims []claim) {
	for _, c := range claims {
		if s.cursorOf(c.Partner) == &s.common {
			own := s.common
			own.partner, own.entities = c.Partner, slices.Clone(own.entities)
			s.backlogs = append(s.backlogs, &own)
		}
	}
}

// rejoin returns some partners to the common cursor.
func (s *shares) rejoin(selects func(*cursor) bool) {
	s.backlogs = slices.DeleteFunc(s.backlogs, func(c *cursor) bool {
		if !selects(c) {
			return false
		}
		s.common.incomplete = s.common.incomplete || c.incomplete
		return true
	})
}

// neediest returns the cursor whose partner has the fewest workers, and how many of the free ones it gets.
func (s *shares) neediest(among []*cursor, free int) (from *cursor, share int) {
	from = slices.MinFunc(among, func(a, b *cursor) int { return cmp.Compare(s.running[a.partner], s.running[b.partner]) })
	workers := free
	for _, c := range among {
		workers += s.running[c.partner]
	}
	return from, min(free, max(1, workers/len(among)-s.running[from.partner]))
}

// round is one distribution of the free workers.
type round struct {
	*shares
	free   int
	claims []claim
}

func (r *round) add(claims []claim) {
	if r.running == nil {
		r.running = make(map[string]int)
	}
	for _, c := range claims {
		r.running[c.Partner]++
	}
	r.claims, r.free = append(r.claims, claims...), r.free-len(claims)
}

// claim claims at most limit due events. A failing partner gets only probes, and a paused partner gets nothing. If a
// statement fails, claim returns the earlier claims together with the error.
func (p *Processor) claim(ctx context.Context, s *shares, limit int) ([]claim, error) {
	s.collectEnded()
	held, probes := p.health.split()
	s.rejoin(func(c *cursor) bool { return slices.Contains(held, c.partner) })
	s.common.incomplete = false
	r := &round{shares: s, free: limit}
	err := p.claimProbes(ctx, r, probes)
	if err == nil {
		err = p.claimCommon(ctx, r, held)
	}
	if err == nil {
		err = p.claimBacklogs(ctx, r)
	}
	return r.claims, err
}

func (p *Processor) claimProbes(ctx context.Context, r *round, partners []string) error {
	for _, partner := range partners {
		if r.free == 0 {
			break
		}
		probe, err := p.claimProbe(ctx, partner)
		if err != nil {
			return err
		}
		if len(probe) > 0 || len(r.backlogs) > 0 { // A search in vain reads the backlogs, so it waits its turn too.
			p.health.probing(partner)
		}
		r.add(probe)
	}
	return nil
}

// claimCommon claims the events of partners without a known backlog. Each search takes only a part of the free workers,
// because the events of one partner may hide those of another.
func (p *Processor) claimCommon(ctx context.Context, r *round, held []string) error {
	for r.free > 0 {
		s := search{from: &r.common, limit: min(r.free, max(2, r.free/4)), cursors: len(r.backlogs) + 1}
		s.partners = slices.Clone(held)
		for _, c := range r.backlogs {
			s.partners = append(s.partners, c.partner)
		}
		claims, err := p.claimFrom(ctx, s)
		r.add(claims)
		if err != nil || len(claims) < s.limit {
			return err
		}
		r.separate(claims)
	}
	return nil
}

// claimBacklogs divides the remaining workers equally among the partners that have due events.
func (p *Processor) claimBacklogs(ctx context.Context, r *round) error {
	waiting := slices.Clone(r.backlogs)
	for r.free > 0 && len(waiting) > 0 {
		from, share := r.neediest(waiting, r.free)
		claims, err := p.claimFrom(ctx, search{
			from: from, limit: share, partners: []string{from.partner}, includes: true, cursors: len(r.backlogs) + 1,
		})
		r.add(claims)
		if err != nil {
			return err
		}
		isServed := func(c *cursor) bool { return c == from }
		r.backlogs = append(slices.DeleteFunc(r.backlogs, isServed), from)
		if len(claims) < share {
			waiting = slices.DeleteFunc(waiting, isServed)
		}
	}
	// While workers are scarce, a partner that has some must not get the priority of the common cursor.
	r.rejoin(func(c *cursor) bool { return !slices.Contains(waiting, c) && (r.free > 0 || r.running[c.partner] == 0) })
	return nil
}
