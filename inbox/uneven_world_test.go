package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cdc-relay/cdc-relay/inbox/internal/schedule"
)

// world plays uneven load in simulated time. Scheduler, pauses and the judgement of failures are the processor's own,
// with the service's default settings. The table and the handlers are simulated.
type world struct {
	t      *testing.T
	random *rand.Rand
	now    time.Duration
	agenda []appointment // the latest first
	// rowTakes is how long a search needs for an event. A slow database makes fewer sweeps, and so a quicker test.
	rowTakes time.Duration

	services  map[string]*service // by partner
	processes []*process
	rows      []*row
	open      []*row            // by seq; some may have ended
	entities  map[string][]*row // the open events of each
	applied   map[string]map[string]handlerCall
}

type appointment struct {
	at time.Duration
	do func()
}

const (
	ms, second, minute = time.Millisecond, time.Second, time.Minute

	defaultWorkers, defaultTimeout = 16, 10 * second
)

var defaultSchedule = []time.Duration{minute, 5 * minute, 15 * minute}

// row is an event in the table.
type row struct {
	Event
	seq                 int64
	label               string // of its series
	found               schedule.OpenEvent
	arrival, due, ended time.Duration
	isClaimed           bool
	isQuarantined       bool
	runs                int // that the handler has finished, also after a time-out
	history             []Attempt
}

// service is a handler. It goes on with a request after the time-out.
type service struct {
	isSQL   bool
	workers int // 0 for any number
	known   int // its MinConcurrency
	// answer returns how long a request takes, and one of the behaviours of a flakyService.
	answer func(w *world, e Event) (time.Duration, string)

	busy, requests, refusals, peak int
	queue                          []func()
}

type process struct {
	*world
	scheduler *scheduler
	health    *health
	spent     time.Duration // on the statements of the current claim
	isBusy    bool
	isWoken   bool
	isChanged bool
	hasStored bool
	timer     int
}

func newWorld(t *testing.T, random *rand.Rand, processes int, services map[string]*service) *world {
	w := &world{
		t: t, random: random, rowTakes: 50 * time.Microsecond, services: services,
		entities: make(map[string][]*row),
		applied:  make(map[string]map[string]handlerCall),
	}
	handlers := make(map[string]PartnerHandler)
	for partner, s := range services {
		name := fmt.Sprintf("%p", s)
		handlers[partner] = PartnerHandler{Handler: &HTTPHandler{url: name, timeout: defaultTimeout, minConcurrency: s.known}}
		if s.isSQL {
			handlers[partner] = PartnerHandler{Handler: SQLHandler{Function: []string{name}}}
		}
	}
	all := newRoutes(ProcessorOptions{}, handlers, nil)
	for range processes {
		p := &process{world: w, health: newHealth(w.clock)}
		p.scheduler = newScheduler(p, p.health, func() *routes { return all }, defaultWorkers,
			func() time.Time { return w.clock().Add(p.spent) })
		w.processes = append(w.processes, p)
		p.poll()
	}
	return w
}

var worldBegins = time.Unix(1_700_000_000, 0)

func (w *world) clock() time.Time { return worldBegins.Add(w.now) }

func (w *world) at(at time.Duration, do func()) {
	i, _ := slices.BinarySearchFunc(w.agenda, at, func(a appointment, at time.Duration) int {
		return cmp.Compare(at, a.at)
	})
	w.agenda = slices.Insert(w.agenda, i, appointment{at, do})
}

// series is a number of events. Without every, they arrive at once.
type series struct {
	label, partner, tenant, eventType string
	at, every                         time.Duration
	events, tenants, entities         int // Without entities, each event has its own.
	isReplay                          bool
}

func (w *world) add(s series) {
	var arrive func(n int)
	arrive = func(n int) {
		for w.store(s, n); n+1 < s.events && s.every == 0; n++ {
			w.store(s, n+1)
		}
		receiver := oneOf(w.random, w.processes...)
		receiver.hasStored = true
		receiver.wake()
		if n+1 < s.events {
			w.at(w.now+s.every, func() { arrive(n + 1) })
		}
	}
	w.at(s.at, func() { arrive(0) })
}

var entitySeed = maphash.MakeSeed()

func (w *world) store(s series, n int) {
	r := &row{seq: int64(len(w.rows) + 1), label: s.label, arrival: w.now}
	r.ID, r.Partner, r.Tenant, r.Type = fmt.Sprint(r.seq), cmp.Or(s.partner, "shops"), s.tenant, cmp.Or(s.eventType, "x")
	r.EntityKey = fmt.Sprint(s.label, n%cmp.Or(s.entities, s.events))
	if s.tenants > 0 {
		r.Tenant = fmt.Sprint("t", w.random.IntN(s.tenants))
	}
	if s.isReplay {
		r.Replay = 1
	}
	entity := int64(maphash.String(entitySeed, r.EntityKey))
	r.found = schedule.OpenEvent{Group: r.group(), Entity: entity, BlocksEntity: true}
	r.found.Seq, r.found.Type = r.seq, schedule.TypeOf(r.Type)
	w.rows, w.open, w.entities[r.EntityKey] = append(w.rows, r), append(w.open, r), append(w.entities[r.EntityKey], r)
}

func (w *world) runUntil(end time.Duration) {
	for w.agenda[len(w.agenda)-1].at <= end {
		next := w.agenda[len(w.agenda)-1]
		w.agenda, w.now = w.agenda[:len(w.agenda)-1], next.at
		next.do()
	}
	w.now = end
}

// drain runs until a time, and then until no event is open.
func (w *world) drain(from time.Duration) {
	for w.runUntil(from); w.compact() > 0 && w.now < from+2*time.Hour; {
		w.runUntil(w.now + second)
	}
	if len(w.open) > 0 {
		w.t.Errorf("%d events are still open after two hours", len(w.open))
	}
}

func (w *world) compact() int {
	w.open = slices.DeleteFunc(w.open, func(r *row) bool { return r.ended > 0 })
	return len(w.open)
}

// figures sum up the events of a series.
type figures struct {
	events, repeated, quarantined int
	longestWait, lastEnd          time.Duration // from the arrival to the end
}

func (w *world) figuresOf(label string) (f figures) {
	for _, r := range w.rows {
		if r.label != label {
			continue
		}
		f.events, f.repeated = f.events+1, f.repeated+min(1, max(0, r.runs-1))
		f.longestWait, f.lastEnd = max(f.longestWait, cmp.Or(r.ended, w.now)-r.arrival), max(f.lastEnd, r.ended)
		if r.isQuarantined {
			f.quarantined++
		}
	}
	return f
}

// poll is the service's poll while events are due, at a quarter of its rate.
func (p *process) poll() {
	p.at(p.now+2*second, p.poll)
	p.isChanged = true
	p.wake()
}

func (p *process) wake() {
	p.isWoken = true
	p.step()
}

// step is one pass of the loop in Processor.Run.
func (p *process) step() {
	if p.isBusy {
		return
	}
	if p.isChanged {
		p.scheduler.NoteChange()
	}
	if p.hasStored {
		p.scheduler.NoteStored()
	}
	p.isChanged, p.hasStored = false, false
	p.isBusy, p.isWoken, p.timer = true, false, p.timer+1
	claims, _ := p.scheduler.claim(p.t.Context())
	spent := p.spent
	p.spent = 0
	p.at(p.now+spent, func() {
		p.isBusy = false
		for _, c := range claims {
			p.call(c)
		}
		at, isNeeded := p.scheduler.NextClaim()
		switch timer := p.timer; {
		case p.isWoken:
			p.step()
		case isNeeded:
			p.at(max(p.now, at.Sub(worldBegins)), func() {
				if p.timer == timer {
					p.step()
				}
			})
		}
	})
}

const statementTakes = 300 * time.Microsecond

func (p *process) ReadOpen(
	_ context.Context, after int64, entities []string,
) (chunk, fronts []schedule.OpenEvent, _ error) {
	describe := func(r *row) schedule.OpenEvent {
		e := r.found
		e.IsClaimable = p.isDue(r)
		if r.due > 0 {
			e.DueSince = worldBegins.Add(r.due).Unix()
		}
		return e
	}
	if after == schedule.Beginning {
		p.compact()
	}
	from, _ := slices.BinarySearchFunc(p.open, after+1, func(r *row, seq int64) int { return cmp.Compare(r.seq, seq) })
	chunk = make([]schedule.OpenEvent, 0, min(schedule.Chunk, len(p.open)-from))
	for _, r := range p.open[from:] {
		if len(chunk) == schedule.Chunk {
			break
		}
		if r.ended == 0 {
			chunk = append(chunk, describe(r))
		}
	}
	for _, entity := range entities {
		if waiting := p.entities[entity]; len(waiting) > 0 && p.isDue(waiting[0]) {
			fronts = append(fronts, describe(waiting[0]))
		}
	}
	p.spent += statementTakes + time.Duration(len(chunk))*p.rowTakes
	return chunk, fronts, nil
}

func (w *world) isDue(r *row) bool { return r.ended == 0 && !r.isClaimed && r.due <= w.now }

func (p *process) claimFirst(_ context.Context, lists []schedule.Wanted) (claims []claim, _ error) {
	if len(lists) > 0 {
		p.spent += statementTakes
	}
	for _, list := range lists {
		for _, seq := range list.Seqs {
			if r := p.rows[seq-1]; list.Count > 0 && p.isDue(r) && p.entities[r.EntityKey][0] == r {
				r.isClaimed, r.Attempt, list.Count = true, r.Attempt+1, list.Count-1
				c := claim{Event: r.Event, seq: seq, claimedAt: p.clock()}
				if n := len(r.history); n > 0 {
					c.lastKind = r.history[n-1].Kind
				}
				claims = append(claims, c)
			}
		}
	}
	return claims, nil
}

func (p *process) call(c claim) {
	s, r, began, isOver := p.services[c.Partner], p.rows[c.seq-1], p.now, false
	end := func(answer string) {
		if !isOver {
			isOver = true
			p.record(r, c, p.now-began, answer)
		}
	}
	takes, answer := s.answer(p.world, c.Event)
	s.requests++
	if answer == hangs && !s.isSQL {
		p.at(p.now+defaultTimeout, func() { end(hangs) })
		return
	}
	work := func() {
		s.busy++
		p.at(p.now+takes, func() {
			if answer == works {
				r.runs++
			}
			end(answer)
			if s.busy--; len(s.queue) > 0 {
				next := s.queue[0]
				s.queue = s.queue[1:]
				next()
			}
		})
	}
	if s.workers > 0 && s.busy == s.workers {
		s.queue = append(s.queue, work)
	} else {
		work()
	}
	s.peak = max(s.peak, s.busy+len(s.queue))
	if !s.isSQL && (s.workers > 0 || takes >= defaultTimeout) {
		p.at(p.now+defaultTimeout, func() { end(hangs) })
	}
}

// throttles is the answer 429 with Retry-After: 2.
const throttles = "throttles"

// record is the end of Processor.attempt.
func (p *process) record(r *row, c claim, took time.Duration, answer string) {
	r.isClaimed = false
	switch answer {
	case works:
		c.noteCall(took, nil)
		p.health.gotVerdict(c.Partner, c.asCall(c.lastKind))
		if p.health.succeeded(c.group()) {
			p.endLongWaits(c.Partner)
		}
		if p.applied[c.Partner] == nil {
			p.applied[c.Partner] = make(map[string]handlerCall)
		}
		p.applied[c.Partner][c.Type] = c.asCall(c.lastKind)
		p.end(r)
	case throttles:
		p.services[c.Partner].refusals++
		c.noteCall(took, errors.New(answer))
		p.health.throttled(c.group(), c.Type, p.clock().Add(2*second))
		r.Attempt, r.due = r.Attempt-1, p.now+2*second
	default:
		p.fail(r, c, took, answer)
	}
	p.scheduler.Finished(c.place)
	p.isChanged = p.isChanged || answer != works || c.Replay > 0
	p.wake()
}

func (p *process) fail(r *row, c claim, took time.Duration, answer string) {
	cause := errorOf(answer)
	c.noteCall(took, cause)
	judged := p.health.judge(p.t.Context(), failedCall{
		handlerCall: c.asCall(cause.kind), symptom: cause.symptom, timeout: cause.timeout,
		past: summarizeFailures(r.history, cause.kind), attempt: c.Attempt, schedule: defaultSchedule,
	}, p.world)
	if !judged.isRepeat {
		r.history = append(r.history, judged.entry(c, p.clock()))
	}
	switch {
	case judged.outcome == unreachable:
		r.Attempt, r.due = r.Attempt-1, judged.next.Sub(worldBegins)
	case c.Attempt <= len(defaultSchedule):
		r.due = p.now + defaultSchedule[c.Attempt-1]
	default:
		r.isQuarantined = true
		p.end(r)
	}
}

func (w *world) end(r *row) {
	r.ended, w.entities[r.EntityKey] = w.now, w.entities[r.EntityKey][1:]
}

func (w *world) endLongWaits(partner string) {
	for _, r := range w.open {
		if n := len(r.history); r.Partner == partner && n > 0 && r.history[n-1].What == unreachable {
			r.due = min(r.due, w.now+maxOutageWait)
		}
	}
}

func (w *world) appliedCalls(_ context.Context, partner string) (calls []handlerCall) {
	for _, c := range w.applied[partner] {
		calls = append(calls, c)
	}
	return calls
}

func (w *world) failedCalls(_ context.Context, partner, kind string) (calls []handlerCall) {
	for _, r := range w.open[:min(len(w.open), 1000)] {
		n := len(r.history) - 1
		if n >= 0 && r.ended == 0 && r.Partner == partner && r.history[n].Kind == kind && !r.history[n].OwnFault {
			calls = append(calls, claim{Event: r.Event, seq: r.seq, claimedAt: historyTime(r.history[n].Began)}.asCall(kind))
		}
	}
	return calls
}
