package dispatcher

import (
	"hash/maphash"
	"sync"
)

// parkedLanes are the lanes of one destination that have dead letters, or parked events that are not recorded yet.
// Later events of such a lane are parked too. lanes.mu guards parkedLanes.
//
// There can be as many parked lanes as parked events, so the keys are not kept: 128 bits of a seeded hash identify each
// lane.
type parkedLanes struct {
	seeds [2]maphash.Seed
	lanes map[[2]uint64]parkedLane
	ended map[string]struct{} // keys of lanes that may be empty, because one of their dead letters has ended

	knowledge   laneKnowledge
	recallBelow int    // parked events below which forgotten lanes are loaded
	additions   uint32 // to all lanes
}

// parkedLane counts the parked deliveries of a lane. When all are recorded, a query can show whether any is left. The
// query's result is out of date if additions has changed meanwhile.
type parkedLane struct {
	unrecorded  uint32
	additions   uint32 // parkedLanes.additions when a delivery was last parked, or seen in the dead letters
	isReturning bool   // see returning.go
}

func newParkedLanes() parkedLanes {
	return parkedLanes{
		seeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		lanes: make(map[[2]uint64]parkedLane), ended: make(map[string]struct{}),
	}
}

func (p *parkedLanes) hash(key string) [2]uint64 {
	return [2]uint64{maphash.String(p.seeds[0], key), maphash.String(p.seeds[1], key)}
}

// holds reports whether a delivery has to wait behind a parked one.
func (p *parkedLanes) holds(d *delivery) bool {
	if !d.ordered || p.isEmpty() {
		return false
	}
	_, parked := p.lanes[p.hash(d.lane)]
	return parked || p.knowledge != lanesKnown
}

func (p *parkedLanes) isEmpty() bool { return len(p.lanes) == 0 && p.knowledge == lanesKnown }

func (p *parkedLanes) set(hash [2]uint64, lane parkedLane) {
	if p.knowledge == lanesForgotten && lane.unrecorded == 0 {
		delete(p.lanes, hash)
		return
	}
	p.lanes[hash] = lane
}

// add notes a parked delivery. unrecorded is 1 until the delivery is stored in the dead letters.
func (p *parkedLanes) add(key string, unrecorded uint32) {
	hash := p.hash(key)
	p.additions++
	lane := p.lanes[hash]
	lane.unrecorded, lane.additions = lane.unrecorded+unrecorded, p.additions
	p.set(hash, lane)
}

// remove forgets a lane that has no dead letters left, unless an event was added since takeEnded.
func (p *parkedLanes) remove(key string, additions uint32) (removed bool) {
	hash := p.hash(key)
	lane, parked := p.lanes[hash]
	if !parked || lane.unrecorded > 0 || lane.additions != additions {
		return false
	}
	delete(p.lanes, hash)
	return true
}

func (p *parkedLanes) mayBeFree(key string) bool {
	_, ended := p.ended[key]
	return ended
}

func (p *parkedLanes) isReturning(key string) bool {
	return len(p.lanes) > 0 && p.lanes[p.hash(key)].isReturning
}

func (p *parkedLanes) setReturning(key string, isReturning bool) {
	hash := p.hash(key)
	if lane, parked := p.lanes[hash]; parked {
		lane.isReturning = isReturning
		p.lanes[hash] = lane
	}
}

// noteParked notes that a lane has dead letters. ended means that these letters may have ended already, which parking
// then checks.
func (l *lanes) noteParked(key string, ended bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parked.add(key, 0)
	if ended {
		l.parked.ended[key] = struct{}{}
	}
}

// noteRecorded notes that an outcome of a lane is recorded. If the outcome has ended a dead letter, the lane may be
// free.
func (l *lanes) noteRecorded(key string, parked, ended bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if parked {
		hash := l.parked.hash(key)
		if known := l.parked.lanes[hash]; known.unrecorded > 0 {
			known.unrecorded--
			l.parked.set(hash, known)
		}
	}
	if ended {
		l.parked.ended[key] = struct{}{}
	}
}

// takeEnded returns the parked lanes that may be empty, each with the additions to pass to free. Lanes with unrecorded
// outcomes stay for the next call.
func (l *lanes) takeEnded() (ended map[string]uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p := &l.parked
	for key := range p.ended {
		known, parked := p.lanes[p.hash(key)]
		if known.unrecorded > 0 {
			continue
		}
		delete(p.ended, key)
		if parked {
			if ended == nil {
				ended = make(map[string]uint32)
			}
			ended[key] = known.additions
		}
	}
	return ended
}

// staleLanes lists the recipients whose dead letters may hold lanes that parkedLanes lacks, such as a destination that
// was just enabled. Run loads their lanes before the next event. staleLanes is safe for concurrent use.
type staleLanes struct {
	mu         sync.Mutex
	recipients []string
}

func (s *staleLanes) add(recipient string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recipients = append(s.recipients, recipient)
}

// take returns the recipients, and empties the list.
func (s *staleLanes) take() (recipients []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	recipients, s.recipients = s.recipients, nil
	return recipients
}
