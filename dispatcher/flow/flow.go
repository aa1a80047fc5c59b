// Package flow decides, for one destination, whether another request may start now, and if not, when. It is pure:
// attempts and times go in, and decisions come out.
//
//	Admit ─► paused? ─► resting? ─► down? ─► limit ─► rate_limit ─► pace ─► Ticket ─► Retry … ─► Done
//	         └───────── Defer ─────────┘     └────────── Wait ─────────┘
//
// A Controller learns three things from the attempts: how many requests the receiver handles at a time (limit.go), how
// many a second it accepts (pace.go), and whether it is down (circuit.go). Destinations on one server also share a
// Host.
package flow

import (
	"math"
	"time"

	"golang.org/x/time/rate"
)

// Settings are the part of a destination's configuration that concerns its Controller.
type Settings struct {
	Ceiling   int           // of deliveries in flight
	Batch     int           // maximum deliveries in one request; 0 stands for 1
	BatchWait time.Duration // longest wait of deliveries to share a request
	Timeout   time.Duration // of an attempt; 0 for none
	RateLimit float64       // deliveries a second; 0 for no limit
	ShortRest time.Duration // A longer rest defers deliveries.
	MaxRest   time.Duration // upper limit of the rest, which doubles with repeated refusals; 0 for the default
	Breaker   Breaker
	Host      *Host // may be nil
}

// State is the state of a destination.
type State string

// The states of a destination.
const (
	Healthy   State = "healthy"
	Throttled State = "throttled" // The receiver has asked for a wait or for fewer requests.
	Down      State = "down"      // The circuit is open or half-open.
	Paused    State = "paused"    // An operator has paused the destination.
)

// Bound names the limit that keeps a destination from going faster.
type Bound string

// The bounds of a destination. A Controller knows the first three.
const (
	ByReceiver    Bound = "receiver"
	ByConcurrency Bound = "concurrency"
	ByRateLimit   Bound = "rate_limit"
	ByOrder       Bound = "order"                  // Events wait only for earlier events of their aggregates.
	ByWorkers     Bound = "dispatcher.concurrency" // Other destinations use the workers.
)

// Bounds lists all bounds.
func Bounds() []Bound { return []Bound{ByReceiver, ByConcurrency, ByRateLimit, ByOrder, ByWorkers} }

// Request describes the delivery that is next.
type Request struct {
	Event     string // the event's id
	Type      string
	Committed time.Time
	Tried     bool          // An earlier attempt has failed.
	Urgent    bool          // An operator has retried the delivery, so it may probe a destination that is down.
	Waited    time.Duration // in its lane
	Others    int           // deliveries that wait for their admission behind it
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
	permit    permit
	probe     bool // The round began while the destination was down.
	retrying  bool // The round's first attempt has failed.
	batchWait time.Duration
	host      *Host // may be nil
	hostLoad  int64 // rounds in flight at the host at the admission, including this one
}

// BatchWait returns how long the delivery waits for others to share its request.
func (t *Ticket) BatchWait() time.Duration { return t.batchWait }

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
	Unreachable               // no connection, or 502
	TimedOut                  // no response in time, or 504
)

// Attempt is one request that has ended.
type Attempt struct {
	Result     Result
	Took       time.Duration
	RetryAfter time.Duration // of NotNow
}

// Effect has the consequences of a round for the destination's other deliveries.
type Effect struct {
	Rest time.Duration // After NotNow, nothing is sent for this long.
	// OutageEnded means that the deliveries that have failed since LastSuccess are due at once.
	OutageEnded bool
	LastSuccess time.Time // zero if the Controller has seen none
}

// Controller controls the flow to one destination. It is not safe for concurrent use.
type Controller struct {
	settings Settings
	paused   bool
	inFlight int // tickets in flight; invariant: retrying <= inFlight
	retrying int // tickets past their first attempt, which mostly wait between attempts
	admitted int // the number of the newest ticket
	// overtaken means that the receiver has accepted the newest request. The older requests in flight are then not ahead
	// of the next request in the receiver's queue, so the next request may start whatever the limit.
	//
	// For example, a few slow answers have lowered the limit to one, and one request hangs. Without this rule, that
	// request would hold up all others for its whole round.
	overtaken bool

	limit   limit
	tokens  *rate.Limiter // nil without a rate limit
	pace    pace
	circuit circuit
}

// New returns the Controller of a healthy destination.
func New(s Settings) *Controller {
	c := &Controller{limit: limit{value: initialLimit}}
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
	c.limit.configure(c.requests(s.Ceiling), s.Timeout)
}

// Reset closes the circuit and forgets the receiver's capacity, because the destination was changed. An operator's
// pause and the rest after a refusal stay.
func (c *Controller) Reset(now time.Time) {
	c.circuit = circuit{Breaker: c.settings.Breaker, changed: now, probes: c.circuit.probes}
	c.limit.restart()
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
	rest := c.pace.restLeft(now)
	switch {
	case c.paused:
		return Decision{Defer, time.Second, Paused}
	case rest > c.settings.ShortRest:
		return Decision{Defer, rest, Throttled}
	case !c.circuit.allows(now, t.Request):
		return Decision{Defer, max(c.circuit.nextProbe.Sub(now), time.Second), Down}
	case c.free() <= 0 && (!c.circuit.open || c.inFlight >= c.settings.Ceiling):
		return Decision{Action: Wait}
	case c.settings.Host.isFull(c.inFlight):
		return Decision{Action: Wait, After: recheckHost}
	}
	if wait := max(c.tokenWait(now), c.pace.wait(now)); wait > 0 {
		return Decision{Action: Wait, After: wait}
	}
	if c.tokens != nil {
		c.tokens.ReserveN(now, 1)
	}
	c.inFlight++
	c.admitted++
	c.overtaken = false
	batchWait := c.batchWait(now, t.Request)
	*t = Ticket{
		Request: t.Request, number: c.admitted, began: now, load: c.load(), held: c.requests(c.inFlight),
		sharing: c.settings.Batch, permit: c.pace.begin(now, c.settings.Batch, batchWait),
		probe: c.circuit.begin(), batchWait: batchWait,
	}
	c.settings.Host.begin(t)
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
func (c *Controller) Retry(now time.Time, t *Ticket, a Attempt) bool {
	full := c.limit.observe(t, a, c.load())
	if a.Result == TimedOut { // Count the time-out now, because the end of the round may be far off.
		c.circuit.suspect(now, t, a.Result)
	}
	if !t.retrying {
		t.retrying = true
		c.retrying++
	}
	return !full || c.inFlight <= c.Limit()
}

// Done ends a round with its last attempt.
func (c *Controller) Done(now time.Time, t *Ticket, a Attempt) Effect {
	c.limit.observe(t, a, c.load())
	t.host.end(t, a, c.settings.Timeout)
	c.inFlight--
	if t.retrying {
		c.retrying--
	}
	if t.number == c.admitted && a.Result == Accepted {
		c.overtaken = true
	}
	wasDown := c.circuit.open
	effect := c.circuit.end(now, t, a.Result, c.inFlight)
	if wasDown && !c.circuit.open { // The receiver may have come back smaller, or with cold caches.
		c.limit.restart()
	}
	if a.Result == NotNow {
		effect.Rest = c.pace.refuse(now, t.permit, a.RetryAfter, c.settings.MaxRest)
	} else if a.Result != Unknown {
		c.pace.accept(now, t.permit)
	}
	return effect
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
func (c *Controller) load() int { return c.requests(c.inFlight - c.retrying) }

// Limit returns how many deliveries may be in flight now.
func (c *Controller) Limit() int { return min(c.limit.requests()*c.settings.Batch, c.settings.Ceiling) }

// free returns how many more deliveries the limit allows now. It is negative after the limit has fallen.
func (c *Controller) free() int {
	if c.overtaken && c.inFlight < c.settings.Ceiling {
		return max(1, c.Limit()-c.inFlight)
	}
	return c.Limit() - c.inFlight
}

// Room returns for how many deliveries it is worth calling Admit now.
func (c *Controller) Room() int {
	if c.paused || c.circuit.open {
		return max(1, c.free())
	}
	return c.free()
}

// Status is the state of a Controller at one time.
type Status struct {
	State     State
	Circuit   Circuit
	NextProbe time.Time // when an open circuit allows the next attempt
	DownSince time.Time // zero unless the circuit is open or half-open
	HeldUntil time.Time // end of the rest that the receiver asked for; zero for none
	Limit     int       // of deliveries in flight
	Bound     Bound     // the limit that a further delivery would wait for

	// Rate is how many deliveries a second the destination is expected to make at its current limit. It and the
	// recent ResponseTime are 0 before the first response.
	Rate         float64
	ResponseTime time.Duration
	// Probing means that one delivery at a time tests whether the receiver accepts any.
	Probing bool
}

// Status returns the current state.
func (c *Controller) Status(now time.Time) Status {
	s := Status{State: Healthy, Circuit: c.Circuit(now), NextProbe: c.circuit.nextProbe, Limit: c.Limit()}
	if rest := c.pace.restLeft(now); rest > 0 {
		s.HeldUntil = now.Add(rest)
	}
	if c.circuit.open {
		s.DownSince = c.circuit.changed
	}
	paced := c.pace.throughput(now) * float64(c.settings.Batch)
	allowed := paced
	if c.tokens != nil {
		allowed = min(paced, c.settings.RateLimit)
	}
	atLimit, atCeiling := c.limit.rates(s.Limit, c.settings.Ceiling)
	throttled := !s.HeldUntil.IsZero() || c.pace.closed || paced < atCeiling
	s.Rate, s.ResponseTime = min(atLimit, allowed), c.limit.mean
	s.Probing = s.Circuit == CircuitHalfOpen || c.pace.closed
	switch {
	case c.paused:
		s.State = Paused
	case c.circuit.open:
		s.State = Down
	case throttled:
		s.State = Throttled
	}
	switch {
	case c.inFlight >= c.settings.Ceiling:
		s.Bound = ByConcurrency
	case c.inFlight < s.Limit && allowed < paced && s.HeldUntil.IsZero():
		s.Bound = ByRateLimit
	case s.Limit == c.settings.Ceiling && !throttled:
		s.Bound = ByConcurrency
	default:
		s.Bound = ByReceiver
	}
	return s
}

// Circuit returns the state of the circuit breaker.
func (c *Controller) Circuit(now time.Time) Circuit {
	switch {
	case c.circuit.FailureShare == 0:
		return CircuitOff
	case !c.circuit.open:
		return CircuitClosed
	case now.Before(c.circuit.nextProbe):
		return CircuitOpen
	default:
		return CircuitHalfOpen
	}
}
