package dispatcher

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
)

// loadedLetters are the dead letters that a destination has in memory, from their claim until their outcome is
// recorded. A claim leaves out these letters and their lanes, so no letter is loaded twice. The zero value is empty,
// and it is safe for concurrent use.
type loadedLetters struct {
	mu     sync.Mutex
	byID   map[int64]loadedLetter
	inLane map[string]int // letters of each lane

	slow, unordered, bytes int

	// interrupted has the lanes that were cut for a letter in front of them, until they can be claimed again.
	interrupted map[string]bool
}

type loadedLetter struct {
	lane  string // "" if the letter keeps no order
	slow  bool   // The letter was not claimed, but parked during its attempt.
	turn  outbox.TenantKey
	bytes int
}

// stock counts the letters that claims have loaded. A letter that keeps no order counts as a lane.
type stock struct{ letters, lanes, bytes int }

func (l *loadedLetters) add(id int64, letter loadedLetter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID == nil {
		l.byID, l.inLane, l.interrupted = make(map[int64]loadedLetter), make(map[string]int), make(map[string]bool)
	}
	l.forget(id)
	l.byID[id] = letter
	l.count(letter, 1)
}

func (l *loadedLetters) remove(id int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.forget(id)
}

func (l *loadedLetters) forget(id int64) {
	if letter, loaded := l.byID[id]; loaded {
		l.count(letter, -1)
		delete(l.byID, id)
	}
}

func (l *loadedLetters) count(letter loadedLetter, n int) {
	l.bytes += n * letter.bytes
	if letter.slow {
		l.slow += n
	}
	if letter.lane == "" {
		l.unordered += n
		return
	}
	l.inLane[letter.lane] += n
	if l.inLane[letter.lane] == 0 {
		delete(l.inLane, letter.lane)
	}
}

func (l *loadedLetters) has(id int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, loaded := l.byID[id]
	return loaded
}

// claimed counts the letters that claims have loaded.
func (l *loadedLetters) claimed() int { return l.stock().letters }

func (l *loadedLetters) stock() stock {
	l.mu.Lock()
	defer l.mu.Unlock()
	return stock{letters: len(l.byID) - l.slow, lanes: max(0, len(l.inLane)+l.unordered-l.slow), bytes: l.bytes}
}

// lanesByTurn counts the lanes of each tenant.
func (l *loadedLetters) lanesByTurn() map[outbox.TenantKey]int {
	l.mu.Lock()
	defer l.mu.Unlock()
	lanes, seen := make(map[outbox.TenantKey]int), make(map[string]bool)
	for _, letter := range l.byID {
		if letter.lane == "" || !seen[letter.lane] {
			seen[letter.lane] = true
			lanes[letter.turn]++
		}
	}
	return lanes
}

// excludeFrom returns a request that leaves out the letters in memory.
func (l *loadedLetters) excludeFrom(r deadletter.Request) deadletter.Request {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Loaded, r.LoadedLanes = slices.Collect(maps.Keys(l.byID)), slices.Collect(maps.Keys(l.inLane))
	return r
}

func (l *loadedLetters) interrupt(lane string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.interrupted[lane] = true
}

// takeInterrupted forgets and counts the interrupted lanes that have no letter in memory any more.
func (l *loadedLetters) takeInterrupted() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := len(l.interrupted)
	maps.DeleteFunc(l.interrupted, func(lane string, _ bool) bool { return l.inLane[lane] == 0 })
	return before - len(l.interrupted)
}

// reviewRest is the pause after a review, for each claim. It is about a hundred times what Postgres needs for one.
const reviewRest = 2 * time.Millisecond

// reviewClaims compares the leader's claims with the letters in memory.
//
// A claim on a letter that is not in memory is released. For example, the answer to the claim was lost.
//
// A lane is cut if a retry or a replay has put a letter in front of it. For example, the letters 5 to 60 are in memory,
// 5 is being sent, and an operator retries 2. Then 6 to 60 leave the memory, and the claim after 5 loads 2, 6, 7 and so
// on.
func (p *parking) reviewClaims(ctx context.Context) error {
	claims, err := p.letters.OwnClaims(ctx)
	if err != nil {
		return err
	}
	p.reviewAt = time.Now().Add(min(time.Duration(len(claims))*reviewRest, shortWait))
	var unused []int64
	for _, c := range claims {
		switch d := p.destinations.of(c.Recipient); {
		case d == nil || !d.loaded.has(c.Letter):
			unused = append(unused, c.Letter)
		case c.IsPreceded:
			d.lanes.cut(c.Key)
			d.loaded.interrupt(c.Key)
			p.reviewAt = time.Time{}
		}
	}
	p.hasClaims = len(claims) > 0 ||
		slices.ContainsFunc(p.destinations.list(), func(d *destination) bool { return d.loaded.claimed() > 0 })
	if len(unused) == 0 {
		return nil
	}
	p.stale.Store(true)
	return p.letters.ReleaseClaims(ctx, unused)
}

// cut forgets the claimed deliveries behind the first delivery of a lane.
func (l *lanes) cut(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	of := l.byKey[key]
	if of == nil {
		return
	}
	for i := range of.queue.Len() {
		d := of.queue.Pop()
		if i == 0 || !d.kind.HasLetter() {
			of.queue.Push(d)
			continue
		}
		l.count(d, -1)
		d.releaseClaim()
	}
}

// passClaim makes the outcome of a lane's first delivery pass its claim to the next letter, if that is in memory. The
// caller holds lanes.mu.
func (l *lane) passClaim(s *step) {
	if l.queue.Len() > 1 && l.queue.Front().kind.HasLetter() && l.queue.At(1).kind.HasLetter() {
		next := l.queue.At(1).letter
		s.outcome.Parking.NextLetter, s.outcome.Parking.NextHeldUntil = next.ID, next.Lease
	}
}
