// Package flow decides, for one destination, whether another request may start now, and if not, when. It is pure:
// attempts and times go in, and decisions come out.
//
//	Admit ─► paused? ─► resting? ─► down? ─► limit ─► rate_limit ─► pace ─► Ticket ─► Retry … ─► Done
//	         └───────── Defer ─────────┘     └────────── Wait ─────────┘
//
// A Controller learns three things from the attempts: how many requests the receiver handles at a time (limit.go), how
// many a second it accepts (pace.go), and whether it is down (circuit.go). Destinations on one server also share a
// Host.
//
// A few bad events must teach it none of these. blame.go decides whose failure it is, and trial.go tries another event
// when nothing succeeds.
package flow

import (
	"cmp"
	"math"
	"time"

	"golang.org/x/time/rate"
)

// Settings are the part of a destination's configuration that concerns its Controller.
type Settings struct {
	Ceiling      int           // of deliveries in flight
	InitialLimit int           // of requests in flight; 0 for the default
	MinLimit     int           // of requests in flight, which no answer or time-out lowers; 0 for none
	Batch        int           // maximum deliveries in one request; 0 stands for 1
	BatchWait    time.Duration // longest wait of deliveries to share a request
	Timeout      time.Duration // of an attempt; 0 for none
	RateLimit    float64       // deliveries a second; 0 for no limit
	OwnRate      float64       // requests a second that the sender's processors can make at most; 0 if unknown
	ShortRest    time.Duration // A longer rest defers deliveries.
	MaxRest      time.Duration // upper limit of the rest, which doubles with repeated refusals; 0 for the default
	Breaker      Breaker
	Host         *Host // may be nil
	// ThrottlesEvents means that the user knows every NotNow to be the event's own.
	ThrottlesEvents bool
}

// Request describes the delivery that is next.
type Request struct {
	Event string // the event's id
	Class
	Committed time.Time
	Urgent    bool          // An operator has retried the delivery, so it may probe a destination that is down.
	Waited    time.Duration // in its lane
	Others    int           // deliveries that wait for their admission behind it
	Trial     Novelty       // Unfit for a request whose turn it is

	Failures     int       // earlier attempts
	FailedAt     time.Time // the end of the last, or a later time
	WasThrottled bool      // The last got NotNow.

	IsSingledOut bool // The last has failed in a batch, with Effect.FailsBesideSuccesses.
	// IsExtra is set for a round that is not part of the event's schedule, such as an operator's retry. Its failure was to
	// be expected, so it uses up none of the event's attempts.
	IsExtra bool
}

// Action is the next step for a Request.
type Action uint8

// The actions.
const (
	Start Action = iota
	Wait         // Keep the delivery in its lane, and ask again.
	Defer        // Park the delivery, because the destination accepts nothing for a while.
)

// Decision is the answer to a Request.
type Decision struct {
	Action Action
	After  time.Duration // when to ask again; 0 for when a delivery has ended
	Cause  State         // the reason for a Defer
}

// Ticket stands for one round of attempts, from Admit to Done.
type Ticket struct {
	Request
	number    int // Tickets are numbered in the order of their admission.
	began     time.Time
	load      int // first attempts in flight at the admission, including this one
	held      int // load, plus the rounds that were past their first attempt
	sharing   int // deliveries that can share the round's request
	weight    int // 1, or a whole batch if the delivery goes alone
	permit    permit
	probe     bool // The round began while the destination was down.
	retrying  bool // The round's first attempt has failed.
	isRetry   bool // An earlier round has failed.
	isAside   bool // see setAside
	isWasted  bool // see places.go
	batchWait time.Duration
	host      *Host // may be nil
	hostLoad  int64 // rounds in flight at the host at the admission, including this one
}

// BatchWait returns how long the delivery waits for others to share its request.
func (t *Ticket) BatchWait() time.Duration { return t.batchWait }

// GoesAlone reports whether the delivery must not share its request, although the destination has batches.
func (t *Ticket) GoesAlone() bool { return t.weight > 1 }

// Result classifies an attempt by the state of the receiver that it shows.
type Result uint8

// The results of an attempt.
const (
	Unknown     Result = iota // No request was made, or it was cancelled.
	Accepted                  // delivered
	Rejected                  // a permanent refusal, such as 410
	NotNow                    // 429, or 503 with a Retry-After
	Refused                   // The application answered with an error, which may be due to the event.
	Overloaded                // 503
	Unreachable               // no connection, or a gateway's status such as 502
	TimedOut                  // no response in time, or a gateway's status such as 504
)

// Attempt is one request that has ended.
type Attempt struct {
	Result     Result
	Took       time.Duration
	RetryAfter time.Duration // of NotNow
}

// Effect has the consequences of a round for the destination's other deliveries.
type Effect struct {
	IsOwn bool          // The failure is the event's own, and has no consequences.
	Rest  time.Duration // After NotNow, nothing is sent for this long.
	// FailsBesideSuccesses means that another request has succeeded since the event's previous failure.
	FailsBesideSuccesses bool
	// AcceptsRefused means that the receiver has lately accepted an event to which it had said NotNow.
	AcceptsRefused bool
	// OutageEnded means that the deliveries that have failed since LastSuccess are due at once.
	OutageEnded bool
	LastSuccess time.Time // zero if the Controller has seen none
}

const acceptsRefusedFor = 10 * time.Second

// Controller controls the flow to one destination. It is not safe for concurrent use.
type Controller struct {
	settings Settings
	paused   bool
	inFlight int       // the weights of the tickets in flight; invariant: retrying <= onLimit <= inFlight
	counted  []*Ticket // the tickets that count towards the limit, the oldest first
	onLimit  int       // their weights
	retrying int       // counted tickets past their first attempt, which mostly wait between attempts
	wasted   int       // the weights of the tickets that hang or whose classes fail
	admitted int       // the number of the newest ticket
	// overtaken means that the receiver has accepted the newest request. The older requests in flight are then not ahead
	// of the next request in the receiver's queue, so the next request may start whatever the limit.
	//
	// For example, a few slow answers have lowered the limit to one, and one request hangs. Without this rule, that
	// request would hold up all others for its whole round.
	overtaken bool

	refusedAccepted time.Time // the last success after a NotNow

	limit   limit
	tokens  *rate.Limiter // nil without a rate limit
	pace    pace
	circuit circuit
	blame   blame
	trials  trials
}

// New returns the Controller of a healthy destination.
func New(s Settings) *Controller {
	initial := float64(cmp.Or(s.InitialLimit, initialLimit))
	c := &Controller{limit: limit{initial: initial, value: initial}}
	c.Configure(s)
	return c
}

// Configure replaces the settings. The learned limits stay. The circuit is reset if its own settings change.
func (c *Controller) Configure(s Settings) {
	s.Batch = max(1, s.Batch)
	if s.RateLimit != c.settings.RateLimit {
		c.tokens = nil
		if s.RateLimit > 0 {
			c.tokens = rate.NewLimiter(rate.Limit(s.RateLimit), max(1, int(s.RateLimit/10)))
		}
	}
	if s.Breaker != c.settings.Breaker {
		c.circuit = circuit{Breaker: s.Breaker, probes: c.circuit.probes}
	}
	c.settings = s
	c.limit.configure(s, c.requests(s.Ceiling))
}

// Reset closes the circuit and forgets the receiver's capacity, because the destination was changed. An operator's
// pause and the rest after a refusal stay.
func (c *Controller) Reset(now time.Time) {
	c.circuit = circuit{Breaker: c.settings.Breaker, changed: now, probes: c.circuit.probes}
	c.limit.restart()
	c.blame, c.trials = blame{}, trials{}
}

// Pause pauses or resumes the destination, and reports whether that is a change. After a resume, a destination that
// is down is tested at once.
func (c *Controller) Pause(now time.Time, paused bool) (changed bool) {
	changed, c.paused = c.paused != paused, paused
	if changed && !paused && c.circuit.open {
		c.circuit.nextProbe = now
	}
	return changed
}

// Admit decides about a request. After Start, the caller must pass the ticket to Done.
func (c *Controller) Admit(now time.Time, t *Ticket) Decision {
	if d := c.decide(now, t.Request); d.Action != Start {
		return d
	}
	c.Begin(now, t)
	return Decision{Action: Start}
}

// Begin starts a request without asking, for a caller that has decided by FreePlaces. It must pass the ticket to
// Done.
func (c *Controller) Begin(now time.Time, t *Ticket) {
	if c.tokens != nil {
		c.tokens.ReserveN(now, 1)
	}
	sharing, weight := c.settings.Batch, 1
	if c.blame.goesAlone(t.Request) {
		sharing, weight = 1, c.settings.Batch
	}
	c.inFlight += weight
	c.onLimit += weight
	c.admitted++
	c.counted = append(c.counted, t)
	c.trials.begin(now, t.Request)
	c.overtaken = false
	batchWait := c.batchWait(now, t.Request)
	*t = Ticket{
		Request: t.Request, number: c.admitted, began: now, load: c.load(), held: c.requests(c.onLimit),
		sharing: sharing, weight: weight, permit: c.pace.begin(now, sharing, batchWait),
		probe: c.circuit.begin(), batchWait: batchWait, isRetry: t.Failures > 0,
	}
	c.settings.Host.begin(t)
	if c.blame.wastesPlaces(t.Class) {
		c.noteWasted(t)
	}
}

// decide applies the limits. A trial obeys only those that the user or the receiver has stated.
func (c *Controller) decide(now time.Time, r Request) Decision {
	isTrial, asked := r.Trial != Unfit, c.pace.askedLeft(now)
	rest, wait := c.pace.restLeft(now), c.pace.wait(now)
	if isTrial {
		rest, wait = asked, asked
	}
	switch {
	case c.paused:
		return Decision{Defer, time.Second, Paused}
	case rest > c.settings.ShortRest: // A trial may end the part of the rest that the receiver has not asked for.
		return Decision{Defer, min(rest, max(asked, time.Second)), Throttled}
	case !isTrial && !c.circuit.allows(now, r):
		return Decision{Defer, max(c.circuit.nextProbe.Sub(now), time.Second), Down}
	case c.inFlight >= c.settings.Ceiling, c.free() <= 0 && !c.circuit.open && !isTrial:
		return Decision{Action: Wait}
	case c.settings.Host.isFull(c.inFlight):
		return Decision{Action: Wait, After: recheckHost}
	}
	wait = max(wait, c.tokenWait(now))
	if wait > 0 {
		return Decision{Action: Wait, After: wait}
	}
	return Decision{Action: Start}
}

// batchWait returns how long a batch waits that begins with a delivery. The delivery's earlier wait counts, or each
// event of an aggregate would wait anew. But under a rate limit, small batches only need more requests. So the batch
// also waits for the deliveries that the limit still holds back.
func (c *Controller) batchWait(now time.Time, r Request) time.Duration {
	longest := c.settings.BatchWait
	var forOthers float64 // seconds
	if c.tokens != nil {
		forOthers = float64(r.Others) / c.settings.RateLimit
	}
	if c.pace.episode > 0 && r.Others > 0 {
		forOthers = max(forOthers, 1/c.pace.current(now), burst.Seconds())
	}
	return max(longest-r.Waited, time.Duration(min(forOthers*float64(time.Second), float64(longest))))
}

// Retry notes a failed attempt that is not the last of its round, and reports whether the next may follow. If not, the
// caller ends the round with the result Unknown, and asks for another ticket later.
func (c *Controller) Retry(now time.Time, t *Ticket, a Attempt) (mayFollow, isOwn bool) {
	isOwn, full := c.observe(now, t, a)
	if isOwn {
		c.setAside(t)
	} else if a.Result == TimedOut { // Count the time-out now, because the end of the round may be far off.
		c.circuit.suspect(now, t, a.Result)
	}
	if !t.retrying && !t.isAside {
		c.retrying++
	}
	t.retrying = true
	if c.blame.wastesPlaces(t.Class) {
		c.noteWasted(t)
	}
	isTooMany := full && c.onLimit > c.Limit() || t.isWasted && c.wasted > c.maxWasted()
	return !isTooMany, isOwn
}

// observe decides whose failure an attempt is, and passes it on to the limit.
func (c *Controller) observe(now time.Time, t *Ticket, a Attempt) (isOwn, full bool) {
	switch {
	case a.Result == Unknown, a.Result == Accepted, a.Result == Rejected:
	case a.Result == NotNow && c.settings.ThrottlesEvents:
		isOwn = true
	default:
		isOwn = c.blame.fail(now, t, a)
	}
	if a.Result == Overloaded && c.showsBadEvents(t, isOwn) {
		c.limit.forgetFailures()
	}
	if isOwn {
		return true, false
	}
	return false, c.limit.observe(t, a, c.load())
}

// showsBadEvents reports whether a 503 shows that the earlier ones were not about load either: the receiver refuses a
// lone request too, or the request's class has just proved to be bad.
func (c *Controller) showsBadEvents(t *Ticket, isOwn bool) bool {
	return t.load == 1 && c.limit.tooMany > 0 || isOwn && c.blame.failing.relapses(t.Class) == sureRelapses
}

// Done ends a round with its last attempt.
func (c *Controller) Done(now time.Time, t *Ticket, a Attempt) Effect {
	besideSuccesses := c.blame.failsBesideSuccesses(t.Request)
	isOwn, _ := c.observe(now, t, a)
	t.host.end(t, a, c.settings.Timeout)
	c.uncount(t)
	c.inFlight -= t.weight
	if t.isWasted {
		c.wasted -= t.weight
	}

	wasDown, result := c.circuit.open, a.Result
	if isOwn && !wasDown {
		result = Unknown
	}
	effect := c.circuit.end(now, t, result)
	effect.IsOwn, effect.FailsBesideSuccesses = isOwn, besideSuccesses
	effect.AcceptsRefused = now.Sub(c.refusedAccepted) < acceptsRefusedFor
	switch {
	case a.Result == NotNow && isOwn: // It says nothing about the rate.
	case a.Result == NotNow:
		effect.Rest = c.pace.refuse(now, t.permit, a.RetryAfter, c.settings.MaxRest)
	case a.Result != Unknown:
		c.pace.accept(now, t.permit, a.Result == Accepted)
	}
	if a.Result == Accepted {
		c.succeed(now, t, a.Took)
	}
	if wasDown && !c.circuit.open { // The receiver may have come back smaller, or with cold caches.
		c.limit.restart()
	}
	return effect
}

// succeed takes back what bad events have made the Controller believe.
func (c *Controller) succeed(now time.Time, t *Ticket, took time.Duration) {
	isTrial := t.Trial != Unfit
	if t.WasThrottled {
		c.refusedAccepted = now
	}
	c.overtaken = c.overtaken || t.number == c.admitted
	c.trials.succeed(now, isTrial, len(c.counted) > 0)
	isQuick := took <= c.limit.target()
	if isQuick {
		c.setHangingAside(now, t)
	}
	if isQuick && isTrial {
		c.limit.forgetFailures()
	}
	c.blame.succeed(now, t)
	wasRefuted := c.blame.refusals.areAboutEvents(now)
	isRefuted := c.blame.refusals.accept(now, t)
	if isRefuted && !wasRefuted { // Later 429s are excused, so a limit that falls again has another cause.
		c.limit.forgetFailures()
	}
	if isRefuted {
		c.pace = pace{}
	} else if c.blame.refusals.mayBeAboutEvents(now) {
		c.pace.forget()
	}
}

// FailsAs reports whether the last events of a class have all failed or hung, and no rate limit explains that. If the
// type fails at all tenants, the returned class has no tenant.
func (c *Controller) FailsAs(now time.Time, class Class) (as Class, fails bool) {
	switch b := &c.blame; {
	case len(b.failing) == 0, b.refusals.areAboutRate(now) && !b.isSurelyBad(class):
		return class, !c.HasPlaceFor(class)
	case b.isBad(class.withoutTenant()):
		return class.withoutTenant(), true
	default:
		return class, b.failing[class].areMany() || !c.HasPlaceFor(class)
	}
}

func (c *Controller) tokenWait(now time.Time) time.Duration {
	if c.tokens == nil {
		return 0
	}
	const maxWait = float64(time.Hour) // A tiny rate must not overflow.
	missing := max(0, 1-c.tokens.TokensAt(now))
	return time.Duration(math.Ceil(min(missing/c.settings.RateLimit*float64(time.Second), maxWait)))
}

// requests returns how many requests carry a number of deliveries.
func (c *Controller) requests(deliveries int) int {
	return max(1, (deliveries+c.settings.Batch-1)/c.settings.Batch)
}

// load returns how many first attempts are in flight.
func (c *Controller) load() int { return c.requests(c.onLimit - c.retrying) }

// Limit returns how many deliveries may be in flight now.
func (c *Controller) Limit() int { return min(c.limit.requests()*c.settings.Batch, c.settings.Ceiling) }

// free returns how many more deliveries the limit allows now. It is negative after the limit has fallen.
func (c *Controller) free() int {
	free := c.Limit() - c.onLimit
	if c.overtaken {
		free = max(1, free)
	}
	return min(free, c.settings.Ceiling-c.inFlight)
}

// FreePlaces returns for how many deliveries it is worth calling Admit now.
func (c *Controller) FreePlaces() int {
	if c.paused || c.circuit.open {
		return max(1, c.free())
	}
	return c.free()
}
