package dispatcher_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher/sender"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// longest is the most that an attempt takes.
const longest = 6 * time.Second

var recipients = []string{"plain", "blocking", "unordered"}

// delivery is one event at one destination.
type delivery struct {
	position  outbox.Position
	recipient string
}

// accepted is how often a receiver took a delivery that was asked for once: by the stream or by one replay.
type accepted struct {
	recorded   bool
	repeatable bool // a kill came before it was recorded
}

type asked struct {
	delivery
	replay string
}

// judge knows what receivers saw, and what is wrong with it. The history's mu guards it.
type judge struct {
	events   map[outbox.Position]*outbox.Event
	lanes    map[string][]*outbox.Event // by aggregate, in commit order
	sending  map[asked]bool
	ended    map[delivery]bool // arrived, or given up
	accepted map[asked]*accepted
	faults   []string
}

func newJudge() judge {
	return judge{
		events: make(map[outbox.Position]*outbox.Event), lanes: make(map[string][]*outbox.Event),
		sending: make(map[asked]bool), ended: make(map[delivery]bool), accepted: make(map[asked]*accepted),
	}
}

func (j *judge) fault(format string, args ...any) {
	j.faults = append(j.faults, fmt.Sprintf(format, args...))
}

func (j *judge) committed(events []*outbox.Event) {
	for _, e := range events {
		j.events[e.Position] = e
		if e.HasAggregate {
			j.lanes[e.AggregateID] = append(j.lanes[e.AggregateID], e)
		}
	}
}

func (j *judge) end(d delivery) { j.ended[d] = true }

func (j *judge) endedDeliveries() (all []delivery) {
	for d := range j.ended {
		all = append(all, d)
	}
	slices.SortFunc(all, func(a, b delivery) int {
		if a.position != b.position {
			return a.position.Compare(b.position)
		}
		return slices.Index(recipients, a.recipient) - slices.Index(recipients, b.recipient)
	})
	return all
}

// open lists deliveries that have neither arrived nor are dead.
func (j *judge) open() (left []string) {
	for position, e := range j.events {
		for _, recipient := range recipients {
			if !j.ended[delivery{position, recipient}] {
				left = append(left, fmt.Sprintf("%s has not arrived at %s", e.ID, recipient))
			}
		}
	}
	return left
}

// send checks that an event may be sent now.
func (j *judge) send(now asked) {
	e := j.events[now.position]
	if j.sending[now] {
		j.fault("G5: %s is sent to %s twice at once, replay %q", e.ID, now.recipient, now.replay)
	}
	if e.HasAggregate && now.recipient != "unordered" {
		for other := range j.sending { // a replay has no order to keep, nor has what was discarded meanwhile
			if other.recipient == now.recipient && other.replay == "" && now.replay == "" &&
				!j.ended[delivery{other.position, other.recipient}] && j.events[other.position].AggregateID == e.AggregateID {
				j.fault("G4: %s is sent to %s while %s is", e.ID, now.recipient, j.events[other.position].ID)
			}
		}
		for _, other := range j.lanes[e.AggregateID] {
			if other.Position.Compare(now.position) < 0 && !j.ended[delivery{other.Position, now.recipient}] {
				j.fault("G4: %s is sent to %s before %s", e.ID, now.recipient, other.ID)
			}
		}
	}
	j.sending[now] = true
}

func (j *judge) accept(what asked) {
	a := j.accepted[what]
	if a == nil {
		a = &accepted{repeatable: true}
		j.accepted[what] = a
	}
	if !a.repeatable {
		j.fault("G5: %s arrived at %s once more, replay %q", j.events[what.position].ID, what.recipient, what.replay)
	}
	a.repeatable, a.recorded = false, false
	j.ended[what.delivery] = true
}

// record takes note of an outcome that is durable.
func (j *judge) record(o outbox.Outcome) {
	d := delivery{o.Event.Position, o.Destination}
	switch {
	case o.Result == outbox.Delivered:
		if a := j.accepted[asked{d, o.ReplayID}]; a == nil {
			j.fault("%s is recorded as delivered to %s, replay %q, and did not arrive", o.Event.ID, o.Destination, o.ReplayID)
		} else {
			a.recorded, a.repeatable = true, false
		}
	case o.Result == outbox.Dead && o.Destination != "blocking":
		j.ended[d] = true
	}
}

// killed forgets what was not recorded.
func (j *judge) killed() {
	clear(j.sending)
	for _, a := range j.accepted {
		a.repeatable = a.repeatable || !a.recorded
	}
}

// endpoint is a destination's, as one process reaches it.
type endpoint struct {
	process *process
	name    string
}

// draw returns a number that is the same whenever a history is repeated, whatever its goroutines do.
func (h *history) draw(n uint64, what ...any) uint64 {
	x := h.seed * 0x9e3779b97f4a7c15
	for _, c := range fmt.Append(nil, what...) {
		x = (x ^ uint64(c)) * 0x100000001b3
	}
	x ^= x >> 29
	x *= 0xbf58476d1ce4e5b9
	x ^= x >> 32
	return x % n
}

func (r *endpoint) Send(ctx context.Context, round sender.Round) (sender.Result, error) {
	p, what := r.process, asked{delivery{round.Event.Position, r.name}, round.ReplayID}
	if !p.point() {
		return sender.Result{}, context.Canceled
	}
	p.mu.Lock()
	p.noteLocked("send %s to %s, attempt %d", round.Event.ID, r.name, round.First)
	if time.Since(p.confirmedAt) >= confirmedFor {
		p.judge.fault("%s is sent to %s without a confirmed term", round.Event.ID, r.name)
	}
	if p.leader == p {
		p.judge.send(what)
	}
	healthy := p.healthy
	p.mu.Unlock()
	if took := r.latency(round); took > 0 && !healthy {
		timer := time.NewTimer(took)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-ctx.Done():
		}
	}
	result := r.answer(round, healthy)
	alive := p.point()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.leader != p { // The result will not be recorded, so the next leader repeats the request.
		return result, nil
	}
	if result.Verdict.Delivered {
		p.judge.accept(what) // whether or not anybody hears of it
	}
	p.noteLocked("%s: %s answers %+v", round.Event.ID, r.name, result.Verdict)
	if !alive {
		p.judge.killed()
		return sender.Result{}, context.Canceled
	}
	delete(p.judge.sending, what)
	return result, nil
}

func (r *endpoint) latency(round sender.Round) time.Duration {
	switch r.process.draw(16, "latency", r.name, round.Event.ID, round.First) {
	case 0:
		return time.Duration(r.process.draw(uint64(longest), "long", r.name, round.Event.ID, round.First))
	case 1, 2, 3:
		return time.Duration(r.process.draw(uint64(time.Second), "short", r.name, round.Event.ID, round.First))
	}
	return 0
}

func (r *endpoint) answer(round sender.Round, healthy bool) sender.Result {
	status, verdict := 200, outbox.Verdict{Delivered: true}
	down := r.process.draw(4, "down", r.name, time.Since(r.process.began)/(10*time.Second)) == 0
	switch n := r.process.draw(20, "answer", r.name, round.Event.ID, round.First); {
	case healthy:
	case down || n < 4:
		status, verdict = 500, outbox.Verdict{}
	case n == 4:
		status, verdict = 410, outbox.Verdict{Permanent: true}
	case n == 5:
		rest := time.Duration(1+r.process.draw(5000, "rest", r.name, round.Event.ID)) * time.Millisecond
		status, verdict = 429, outbox.Verdict{RetryAfter: rest}
	}
	return sender.Result{Verdict: verdict, Attempts: []outbox.Attempt{{At: time.Now(), Status: status}}}
}
