package retry

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"
)

// Schedule has the waits before the second and later rounds.
type Schedule []time.Duration

// After returns the wait that follows a number of failed rounds: 0 after none, and the last wait beyond the schedule.
func (s Schedule) After(rounds int) time.Duration {
	if steps := min(rounds, len(s)); steps > 0 {
		return s[steps-1]
	}
	return 0
}

// maxRateLimited is how long a delivery may be rate limited before it is dead. A rate-limit response uses up no round.
// The limit is longer than a daily quota.
const maxRateLimited = 25 * time.Hour

// ownWait returns how long an event waits after a 429 of its own: 1 s after its second attempt, and twice as long after
// each further one, up to a minute.
func ownWait(attempts int) time.Duration {
	doublings := min(max(0, attempts-2), 6)
	return min(time.Second<<doublings, time.Minute)
}

// maxSpread is the time over which refused events return while the receiver accepts some of them.
const maxSpread = 8 * time.Second

// spreadWait returns a random part of ownWait. Events that were refused together would otherwise return together, find
// their quota used up by the first few, and wait ever longer.
//
// While refused events are being accepted, the quota only needs a steady flow of them. Otherwise the part is at least
// a half, or an event that is always refused would be sent much more often.
func spreadWait(event string, attempts int, acceptsRefused bool) time.Duration {
	digest := sha256.Sum256(fmt.Appendf(nil, "%s %d", event, attempts))
	part, whole := time.Duration(binary.BigEndian.Uint16(digest[:])), ownWait(attempts)
	if acceptsRefused {
		return min(whole, maxSpread) * part >> 16
	}
	return whole/2 + whole*part>>17
}
