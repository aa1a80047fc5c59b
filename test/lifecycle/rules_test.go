package lifecycle

import (
	"slices"
	"time"
)

// rule is an invariant, worded as its violation.
type rule string

const (
	ruleNoLoss     rule = "an event is lost"
	ruleMarks      rule = "a row is marked without its deliveries"
	ruleRecipient  rule = "an event went to the wrong destination"
	ruleOrder      rule = "events are out of order"
	ruleNotEarly   rule = "a delayed event was sent early"
	ruleReady      rule = "a ready relay doesn't deliver"
	ruleNoPhantom  rule = "an uncommitted event was sent"
	ruleErased     rule = "an erased event was sent"
	ruleDiscarded  rule = "a discarded event was sent"
	ruleCancelled  rule = "a cancelled event was sent"
	ruleSkipped    rule = "a skipped event was sent"
	rulePredates   rule = "a row from before its outbox was sent"
	ruleOnlyReport rule = "a row was sent instead of reported"
	ruleHeals      rule = "a row was reported instead of sent"
	ruleUnmatched  rule = "an event that matched no destination went to a later one"
	ruleDuplicate  rule = "an event was sent again without a reason"
	ruleOldURL     rule = "a request went to an old URL"
	ruleFlows      rule = "events don't flow"
	ruleLate       rule = "events are late in silence"
	ruleAlertEnds  rule = "an alert stays open"
	ruleInbox      rule = "a webhook isn't applied once"
	ruleRecover    rule = "recover sent an event that the destination has"
	ruleIdentity   rule = "a duplicate has another identity"
	ruleRuns       rule = "the relay doesn't run"
	ruleCommands   rule = "a command has the wrong result"
	ruleWritable   rule = "the application can't write"
	ruleHarness    rule = "the test can't go on"
)

// attempt is a request, as the receiver saw and answered it.
type attempt struct {
	to       destination
	number   int // of the event
	url      int // how often the URL had been changed
	identity string
	replay   string // the id of the replay, recovery or retry; "" for none
	health   health
	at       time.Time
}

func (a attempt) isReplay() bool { return a.replay != "" }

// record checks the rules that concern a single request.
func (h *history) record(a attempt) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.number < 0 && a.to == mirror && h.hadGap {
		return // it has read a row that the first installation has erased
	}
	if a.number < 0 || a.number >= len(h.events) || h.events[a.number].rolledBack {
		h.violate(ruleNoPhantom, "%s got event %d", a.to, a.number)
		return
	}
	ev := h.events[a.number]
	record := ev.delivery(a.to)
	if a.isReplay() && ev.isAmbiguous() { // the replay may be that of the earlier event
		record.mayRepeat = true
	} else {
		h.check(ev, a)
	}
	if a.health == healthy && !record.accepted {
		record.accepted, record.acceptedAt = true, a.at
		record.inReplay, record.unlogged = a.isReplay(), h.isLogOff() && a.to != mirror
	}
	if a.health == healthy {
		record.lastAcceptedAt, record.acceptedIn[a.replay] = a.at, a.at
	}
	record.refused = record.refused || a.health == refusing
	// A replay that fails leaves a letter, which recover may send.
	record.mayRepeat = record.mayRepeat || record.accepted && a.isReplay() && a.health != healthy
}

func (h *history) check(ev *event, a attempt) {
	if a.to != mirror { // the second installation has records of its own
		h.checkWithdrawn(ev, a)
		h.checkLeftOut(ev, a)
	}
	h.checkRecipient(ev, a)
	h.checkDuplicate(ev, a)
	h.checkURL(ev, a)
	if early := time.Until(ev.deliverAt); early > 0 {
		h.violate(ruleNotEarly, "%s got %s %s before its time", a.to, ev, early)
	}
	record := ev.delivery(a.to)
	if record.identity != "" && record.identity != a.identity {
		h.violate(ruleIdentity, "%s got %s as %q and as %q", a.to, ev, record.identity, a.identity)
	}
	record.identity = a.identity
	if a.health == healthy && !record.accepted && !a.isReplay() {
		h.checkOrder(ev, a.to)
	}
}

// checkOrder requires that an event overtakes no earlier one of its aggregate, with the documented exceptions.
func (h *history) checkOrder(ev *event, d destination) {
	if ev.risk != safe || ev.isDelayed() {
		return
	}
	for _, earlier := range h.events[:ev.number] {
		if earlier.kind != ev.kind || earlier.aggregate != ev.aggregate || earlier.risk != safe || earlier.isDelayed() {
			continue
		}
		r := earlier.delivery(d)
		if r.owed && !r.accepted && !r.discarded && !earlier.waived && (!r.refused || d.blocks) {
			h.violate(ruleOrder, "%s got %s before %s", d, ev, earlier)
		}
	}
}

// numbersIn returns the events of a table's rows that meet a condition, without the erased ones.
func (e *episode) numbersIn(table, condition string) []int {
	return column[int](e, `SELECT payload::jsonb::int FROM `+table+`
		WHERE jsonb_typeof(payload::jsonb) = 'number' AND `+condition)
}

// checkMarks requires that each marked row has reached its destinations.
func (e *episode) checkMarks() {
	var marked []int
	for k := range kinds {
		if k.hasMarks() && e.state.stages[k] != absent && e.state.installed {
			for _, table := range e.state.tables(k) {
				marked = append(marked, e.numbersIn(table, "processed_at IS NOT NULL")...)
			}
		}
	}
	e.history.each(func(ev *event) {
		if !slices.Contains(marked, ev.number) {
			return
		}
		ev.marked = true
		for d, r := range ev.deliveries {
			if r.owed && !r.accepted && d != mirror && !ev.isAmbiguous() {
				e.history.violate(ruleMarks, "%s never got %s", d, ev)
			}
		}
	})
}

// catchUp waits until the relay streams at the end of the WAL, and requires that it delivers a new event. From then
// on, earlier actions excuse nothing.
func (e *episode) catchUp() {
	var committed int
	e.writer.hold(func() { committed = e.history.count() })
	began := time.Now()
	for range 2 { // A slot that is recreated meanwhile begins beyond the first position, with its backlog unsent.
		end := e.walPosition()
		e.awaitFlow("the slots to reach "+end, func() bool {
			return value[int](e, `SELECT count(*) FROM pg_replication_slots
				WHERE active AND slot_name <> 'mirror'
				AND confirmed_flush_lsn >= $1::text::pg_lsn`, end) >= e.state.shards && e.relay.isStreaming()
		})
	}
	e.noteCaughtUp(committed, began)
	e.crashed, e.slotMove = false, notMoved
	e.writer.hold(func() { e.history.setRisk(safe) })
	probe := e.writer.probe(e.state.file.first)
	e.awaitFlow("the new "+probe.String(), func() bool { return e.history.isAccepted(probe, audit) })
	e.history.locked(func() {
		for len(e.history.urlReplacedAt) < e.state.urlChanges {
			e.history.urlReplacedAt = append(e.history.urlReplacedAt, time.Now())
		}
	})
}

// awaitFlow waits for a condition that a working relay brings about.
func (e *episode) awaitFlow(what string, condition func() bool) {
	if e.poll(e.patience, condition) {
		return
	}
	answer, broken := e.relay.readiness(), ruleRuns
	if answer.Ready {
		broken = ruleReady
	}
	e.fail(broken, "waited %s for %s; /readyz: %+v", e.patience, what, answer)
}
