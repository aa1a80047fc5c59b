package dispatcher

import (
	"context"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/flow"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// outageEnd is the last evidence that a destination works again. It is safe for concurrent use.
type outageEnd struct {
	mu      sync.Mutex
	at      time.Time
	since   time.Time // when the outage began; zero if unknown
	seen    bool      // This process has seen the outage. If false, the evidence is only the process's first success.
	pending bool      // The dead letters are not expedited yet.

	retried time.Time // time of the last operator's retry that led to a probe; only for parking's goroutine
}

func (r *outageEnd) note(now, since time.Time, seen bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.pending || !r.seen {
		r.since, r.seen = since, seen
	}
	r.at, r.pending = now, true
}

// recorded notes that a parked delivery is now stored. A delivery that was parked before the outage ended has to be
// expedited too.
func (r *outageEnd) recorded(parkedAt time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = r.pending || r.seen && parkedAt.Before(r.at)
}

func (r *outageEnd) take() (since time.Time, seen, pending bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	pending, r.pending = r.pending, false
	return r.since, r.seen, pending
}

func (r *outageEnd) putBack() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending = true
}

// expedite makes parked deliveries due if the outage of their destination has ended.
func (p *parking) expedite(ctx context.Context, all []*destination) error {
	var outages []deadletter.Outage
	var working []*destination
	for _, d := range all {
		since, seen, pending := d.outageEnd.take()
		if !pending {
			continue
		}
		outage := deadletter.Outage{Recipient: d.recipient, Since: since}
		if !seen {
			outage.UnseenBefore = p.started
		}
		outages, working = append(outages, outage), append(working, d)
	}
	if len(outages) == 0 {
		return nil
	}
	p.stale.Store(true)
	err := p.letters.Expedite(ctx, outages)
	if err != nil {
		for _, d := range working {
			d.outageEnd.putBack()
		}
	}
	return err
}

// probeRetried tests the destinations that are down with the deliveries that operators have retried.
func (p *parking) probeRetried(ctx context.Context, all []*destination) error {
	down := make(map[string]time.Time)
	for _, d := range all {
		if s, _, _ := d.lanes.status(); s.State == flow.Down && !d.current.Load().removed {
			down[d.recipient] = s.DownSince
			if d.outageEnd.retried.After(s.DownSince) {
				down[d.recipient] = d.outageEnd.retried
			}
		}
	}
	if len(down) == 0 {
		return nil
	}
	retried, err := p.letters.Retried(ctx, down)
	if err != nil {
		return err
	}
	for recipient, at := range retried {
		d := p.destinations.of(recipient)
		if d == nil {
			continue
		}
		p.hasClaims = true
		letters, err := p.letters.ClaimRetried(ctx, d.loaded.excludeFrom(d.claimRequest(flow.Status{})))
		if err != nil {
			return err
		}
		d.outageEnd.retried = at
		probes, err := p.deliveriesOf(ctx, d, letters)
		if err != nil {
			return err
		}
		for _, probe := range probes {
			probe.urgent = true
		}
		d.lanes.pushClaimed(probes)
	}
	return nil
}
