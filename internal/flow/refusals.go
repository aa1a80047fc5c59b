package flow

import "time"

// refusals finds out what a receiver's 429s are about:
//
//   - They are about the rate if a refused event is accepted at one of its next attempts.
//   - They are about single events if one is refused again, and a later request is accepted before the Retry-After is
//     over.
//
// The second evidence can be chance. So it excuses only some further 429s, and the first evidence overrules it.
type refusals struct {
	aboutRate, aboutEvents time.Time // the latest evidence
	excuses                int       // that are left

	// The Retry-After that a success would refute:
	from, until time.Time
}

const (
	// evidenceLasts spans two of the pace's attempts at a higher rate.
	evidenceLasts = 2*maxClimb + minClimb
	// soonAccepted is the number of refusals after which a success still shows a rate limit. An event that was refused
	// more often has probably waited for a quota of its own.
	soonAccepted = 3
	// maxExcuses is also the number of extra requests for a rate limit that begins right after bad events.
	maxExcuses = 16
)

func (r *refusals) areAboutRate(now time.Time) bool { return now.Sub(r.aboutRate) < evidenceLasts }

func (r *refusals) areAboutEvents(now time.Time) bool { return now.Sub(r.aboutEvents) < evidenceLasts }

// mayBeAboutEvents reports whether a refused event has been refused again, and nothing shows a rate limit.
func (r *refusals) mayBeAboutEvents(now time.Time) bool {
	return r.areAboutEvents(now) || now.Sub(r.until) < evidenceLasts && !r.areAboutRate(now)
}

// takeExcuse reports whether a 429 is the event's own, because the last ones were.
func (r *refusals) takeExcuse(now time.Time) bool {
	if r.excuses == 0 || !r.areAboutEvents(now) {
		return false
	}
	r.excuses--
	return true
}

func (r *refusals) refuseAgain(now time.Time, retryAfter time.Duration) {
	if !now.Before(r.until) {
		r.from, r.until = now, now.Add(retryAfter)
	}
}

// accept notes a success, and reports whether it shows that the refusals are about events.
func (r *refusals) accept(now time.Time, t *Ticket) bool {
	if t.WasThrottled && t.Failures <= soonAccepted {
		*r = refusals{aboutRate: now}
	}
	// Requests that start together arrive in any order. A trial counts all the same, or it would have to break a rest.
	isLater := t.Trial != Unfit || !t.began.Before(r.from)
	if !isLater || !t.began.Before(r.until) || r.areAboutRate(now) {
		return false
	}
	*r = refusals{aboutEvents: now, excuses: maxExcuses}
	return true
}
