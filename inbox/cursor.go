package inbox

import (
	"math"
	"time"
)

// cursor is where the next claim continues, in the order of arrival.
//
// A search from the beginning passes all events that are blocked or not due and, while any session has an old snapshot,
// all that were processed since. So most claims continue after the previous one. Two rules find the events behind the
// cursor:
//
//   - After an attempt, the next event of its entity is looked up directly.
//   - The cursor rewinds as often as a tenth of the time allows. That finds retries, replays and late commits.
//
// `make bench BENCH_FLAGS="-only inbox"` measures the effect.
type cursor struct {
	partner    string // It is set unless this is the common cursor of shares.
	after      int64  // The events up to this seq were searched.
	highest    int64  // No claim has seen a higher seq.
	rewoundAt  time.Time
	cost       time.Duration // This is the slowest search since the last rewind.
	incomplete bool          // The last search found too few events, and had not begun at the beginning.
	entities   []string      // Their attempts have ended since the last claim.
}

const (
	beginning = math.MinInt64

	rewindFactor = 10
	// maxRewindWait limits the effect of a search that was slow for another reason, such as a lock.
	maxRewindWait = 5 * time.Second
)

func (c *cursor) nextRewind() time.Time {
	return c.rewoundAt.Add(min(rewindFactor*c.cost, maxRewindWait))
}

// start returns the seq after which a search begins, and the entities whose next events may be before it.
func (c *cursor) start(now time.Time) (after int64, entities []string) {
	if !now.Before(c.nextRewind()) {
		c.after, c.rewoundAt, c.cost, c.entities = beginning, now, 0, nil
	}
	entities, c.entities, c.incomplete = c.entities, nil, false
	return c.after, entities
}

// advance records a search that has seen events up to the seq last.
func (c *cursor) advance(last int64, reachedEnd bool, took time.Duration) {
	c.incomplete = reachedEnd && c.after != beginning
	c.after, c.highest, c.cost = last, max(c.highest, last), max(c.cost, took)
	if reachedEnd {
		c.after = c.highest
	}
}

// rewindDue returns a channel that fires when an incomplete search may be repeated from the beginning, or else nil.
func (c *cursor) rewindDue() <-chan time.Time {
	if !c.incomplete {
		return nil
	}
	return time.After(time.Until(c.nextRewind()))
}
