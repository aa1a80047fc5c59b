package flow

import "time"

// blame decides whether a failure is the event's own. Such a failure changes neither limit, pace nor circuit.
//
// From any other failure to the next success, the receiver is in doubt, and gets the blame. So no verdict lasts into an
// outage. Otherwise a failure is the event's own in three cases:
//
//   - The event gets 429 or times out again, although another event has succeeded since its previous failure.
//   - Its class keeps failing, although other classes succeed.
//   - It gets 429 from a receiver that is known to refuse single events; see refusals.
type blame struct {
	lastSuccess time.Time
	isInDoubt   bool
	hasFailed   bool // since lastSuccess, whoever was to blame
	failing     failingClasses
	slow        slowClasses
	refusals    refusals
}

const (
	// worksFor is how long a success shows that the receiver works, if only failing classes follow.
	worksFor = time.Minute
	// sureRelapses are too many for chance, even at a rate limit that refuses every other request. The 429s of such a
	// class are its own also in doubt, which costs no attempts. Otherwise each of its events would cause a rest.
	sureRelapses = 8
)

// isBad reports whether a class has kept failing while another has succeeded.
func (b *blame) isBad(c Class) bool { return b.failing.relapses(c) > 0 }

func (b *blame) isSurelyBad(c Class) bool { return b.failing.relapses(c) >= sureRelapses }

func (b *blame) judge(now time.Time, t *Ticket, r Result) (isOwn bool) {
	// After an outage all events are repeats, so each success vouches for only one.
	isRepeat := b.failsBesideSuccesses(t.Request) && !b.hasFailed
	switch {
	case r == NotNow && b.isSurelyBad(t.Class):
		return true
	case b.isInDoubt:
		return false
	case r == NotNow && b.refusals.areAboutRate(now):
		return isRepeat && t.Failures > soonAccepted
	case r == NotNow:
		return isRepeat || b.refusals.takeExcuse(now)
	case r == TimedOut && isRepeat:
		return true
	}
	return b.isBad(t.Class) && now.Sub(b.lastSuccess) < worksFor
}

// The events of a batch fail together, and are due together. If they always stayed together, one event that hangs would
// make dead letters of all. If they never did, a backlog after an outage would need a request for each event.

// failsBesideSuccesses reports whether another request has succeeded since the last failure of a delivery. Its next
// failure is then probably due to the event, or to another in its batch.
func (b *blame) failsBesideSuccesses(r Request) bool {
	return r.Failures > 0 && r.FailedAt.Before(b.lastSuccess)
}

// goesAlone reports whether a delivery must not share its request.
func (b *blame) goesAlone(r Request) bool {
	return r.IsSingledOut || r.WasThrottled && r.Failures > soonAccepted && b.failsBesideSuccesses(r)
}

// fail notes a failed attempt, and reports whether the failure is the event's own.
func (b *blame) fail(now time.Time, t *Ticket, a Attempt) (isOwn bool) {
	b.suspect(now, t, now.Sub(t.began) >= minPatience)
	b.slow.remove(t.Class)
	isOwn = b.judge(now, t, a.Result)
	b.hasFailed, b.isInDoubt = true, b.isInDoubt || !isOwn
	if a.Result == NotNow && (isOwn || t.WasThrottled) {
		b.refusals.refuseAgain(now, a.RetryAfter)
	}
	t.Failures, t.FailedAt = t.Failures+1, now
	return isOwn
}

// suspect counts a request that has failed or hangs against its class.
func (b *blame) suspect(now time.Time, t *Ticket, hangs bool) {
	if b.failing == nil {
		b.failing = make(failingClasses)
	}
	b.failing.add(t.Class, t.Event, now, b.lastSuccess)
	if hangs {
		b.failing.addHanging(t.Class)
	}
}

func (b *blame) succeed(now time.Time, t *Ticket) {
	b.lastSuccess, b.isInDoubt, b.hasFailed = now, false, false
	b.failing.remove(t.Class)
	if t.isAside {
		b.slow.add(t.Class)
	}
}
