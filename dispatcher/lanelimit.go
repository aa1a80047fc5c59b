package dispatcher

import (
	"context"

	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// A destination that is down can have a parked lane for each of its events. If parking has no bound, the memory for
// these lanes needs one. Beyond it, the destination with the most lanes forgets them, and treats all lanes as parked.
// That keeps the order, because the dead letters know which event of a lane is the first.
//
//	lanesKnown ── too many ──► lanesForgotten ── half its letters are gone ──► lanesLoading ──► lanesKnown

// laneKnowledge says whether parkedLanes has all parked lanes. It always has those with unrecorded deliveries.
type laneKnowledge uint8

const (
	lanesKnown laneKnowledge = iota
	lanesForgotten
	lanesLoading
)

// limitEvery is how many lanes are loaded between two checks of the limit.
const limitEvery = 10_000

// recallLanes takes the number of parked events of each recipient. A destination that has forgotten its lanes
// loads them before the next event, if they are few again.
func (d *Dispatcher) recallLanes(events map[string]int) {
	for _, known := range d.registry.list() {
		if known.lanes.mayRecall(events[known.recipient]) {
			d.stale.add(known.recipient)
		}
	}
}

// loadLanes reads the parked lanes of some recipients; nil means all.
func (p *parking) loadLanes(ctx context.Context, recipients []string) error {
	p.loading.Lock()
	defer p.loading.Unlock()
	var loaded []*destination
	if recipients == nil {
		loaded = p.destinations.list()
	}
	for _, recipient := range recipients {
		if d := p.destinations.of(recipient); d != nil {
			loaded = append(loaded, d)
		}
	}
	for _, d := range loaded {
		d.lanes.moveKnowledge(lanesForgotten, lanesLoading)
	}
	count := 0
	err := p.letters.EachLane(ctx, recipients, func(lane deadletter.Lane, isLagging bool) {
		if d := p.destinations.of(lane.Recipient); d != nil {
			d.lanes.noteParked(lane.Key, false)
			if isLagging && !d.inPlace {
				d.lanes.noteLagging()
			}
		}
		count++
		if count%limitEvery == 0 {
			p.limitLanes()
		}
	})
	if err != nil {
		return err
	}
	p.limitLanes()
	for _, d := range loaded {
		d.lanes.moveKnowledge(lanesLoading, lanesKnown)
	}
	return nil
}

// limitLanes makes destinations forget their lanes, the largest first, until the others are within the limit.
func (p *parking) limitLanes() {
	for limit := int(p.maxLanes.Load()); limit > 0; {
		var largest *destination
		total, most := 0, 0
		for _, d := range p.destinations.list() {
			n := d.lanes.countKnown()
			total += n
			if n > most {
				largest, most = d, n
			}
		}
		if total <= limit {
			return
		}
		largest.lanes.forgetParked()
	}
}

func (l *lanes) countKnown() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.parked.knowledge == lanesForgotten {
		return 0
	}
	return len(l.parked.lanes)
}

func (l *lanes) forgetParked() {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &l.parked
	if p.knowledge == lanesKnown {
		p.recallBelow = len(p.lanes)/2 + 1
	}
	unrecorded := make(map[[2]uint64]parkedLane) // A map never shrinks.
	for hash, lane := range p.lanes {
		if lane.unrecorded > 0 {
			unrecorded[hash] = lane
		}
	}
	p.knowledge, p.lanes = lanesForgotten, unrecorded
}

// mayRecall reports whether forgotten lanes should be loaded. They can still be too many, because dead letters that
// block are not counted. So the next try needs half as many events again.
func (l *lanes) mayRecall(events int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.parked.knowledge != lanesForgotten || events >= l.parked.recallBelow {
		return false
	}
	l.parked.recallBelow = (events + 1) / 2
	return true
}

// moveKnowledge changes the state if it is from.
func (l *lanes) moveKnowledge(from, to laneKnowledge) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.parked.knowledge == from {
		l.parked.knowledge = to
	}
}
