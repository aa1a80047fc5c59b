package lifecycle

import (
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// This file has what crashes and gaps excuse, and the points from which they excuse nothing.

// beginFault records that the current action is a fault.
func (e *episode) beginFault(cost production.Cost) (end func()) {
	if max(e.before.shards, e.state.shards) > 1 {
		cost = cost.WithShards()
	}
	return e.history.timeline.Begin(production.Fault{Name: e.action, Cost: cost})
}

// beginInterruption is beginFault for a fault that can lose results.
func (e *episode) beginInterruption(cost production.Cost) (end func()) {
	endFault := e.beginFault(cost)
	e.history.interrupt()
	return func() {
		e.history.interrupt()
		endFault()
	}
}

// crash kills a process.
func (e *episode) crash(p *process) {
	defer e.beginInterruption(production.Kill)()
	p.Kill()
	e.noteCrash()
}

// interrupt notes a crash or a lost connection. Events that are due and not settled may now lack their results.
func (h *history) interrupt() {
	now := time.Now()
	h.locked(func() { h.interruptedAt = now })
	h.each(func(ev *event) { ev.interrupted = ev.interrupted || ev.deliverAt.Before(now) })
}

// interruptIfLogIsOff notes an orderly handover. Only the delivery log prevents duplicates after the slot's position.
func (h *history) interruptIfLogIsOff() {
	var isOff bool
	h.locked(func() { isOff = h.isLogOff() })
	if isOff {
		h.interrupt()
	}
}

// noteGap notes that the relay may go back to the position that it saved last, and look for rows in the tables.
func (h *history) noteGap() {
	h.interrupt()
	h.locked(func() { h.hadGap = true })
	h.each(func(ev *event) {
		ev.mayBeReread = ev.mayBeReread || ev.wasRead && !ev.wasSaved
		ev.delivery(mirror).owed = false
		ev.exposeToGap()
	})
}

// exposeToGap allows for an attached row that isn't reported yet. A gap can't tell it from a row that was missed.
func (ev *event) exposeToGap() {
	if ev.isAttached && ev.leftOut == ruleOnlyReport && !ev.reported {
		ev.leftOut = ""
	}
}

// noteSaved notes that the relay has saved its position, as it does periodically and when it stops.
func (h *history) noteSaved() { h.each(func(ev *event) { ev.wasSaved = ev.wasRead }) }

// slotMove is what another program has done to the slot.
type slotMove int

const (
	notMoved slotMove = iota
	replaced
	advanced
)

// noteCrash notes that the relay has lost the positions that it confirmed last.
func (e *episode) noteCrash() {
	if e.crashed = true; e.slotMove != notMoved {
		e.history.noteUnprovenGap(e.slotMove)
	}
}

// noteRestore notes that results may be lost. A delayed event is then stored twice, and so arrives twice at its time.
func (e *episode) noteRestore() {
	e.noteCrash()
	e.history.each(func(ev *event) { ev.interrupted = ev.interrupted || !ev.wasSaved })
}

// noteUnprovenGap notes a crash together with a moved slot. The crash alone also leaves the slot ahead of the saved
// position, so the relay can't prove that it has missed events.
func (h *history) noteUnprovenGap(move slotMove) {
	h.each(func(ev *event) {
		if ev.wasRead {
			return
		}
		ev.unproven = true
		if ev.kind.keepsRows() {
			// Without marks, an event that was in flight looks finished once one of its results is recorded.
			ev.unnoticed = ev.unnoticed || !ev.kind.hasMarks() && (h.to.logWasOff || ev.wasAttempted())
		} else {
			ev.unnoticed = ev.unnoticed || move == advanced // a replaced slot shows in its statistics
		}
	})
}

// noteCaughtUp notes that the slots have passed the events that were committed when a catch-up began. The stream's
// results for them are therefore stored. A parked or replayed event has its result only when its letter or job says so.
func (e *episode) noteCaughtUp(committed int, began time.Time) {
	passed := time.Now()
	waiting := slices.DeleteFunc(e.letters(), func(l letter) bool { return !l.isOpen() })
	isReplaying := e.isReplaying()
	e.history.each(func(ev *event) {
		if ev.number >= committed {
			return
		}
		limit := passed
		if ev.risk != safe { // the relay may find its row at any time
			limit = began
		}
		for d, r := range ev.deliveries {
			if r.acceptedAt.Before(e.history.interruptedAt) && e.mayBeReported(ev) {
				continue // if the result was lost, the relay doesn't send the row again
			}
			isWaiting := slices.ContainsFunc(waiting, func(l letter) bool {
				return l.Number == ev.number && l.Destination == d.name
			})
			if r.accepted && r.acceptedAt.Before(limit) && !isWaiting && !(r.inReplay && isReplaying) && d != mirror {
				r.settled = true
			}
		}
		ev.wasRead = ev.wasRead || ev.risk == safe || ev.delivery(audit).settled && !ev.delivery(audit).inReplay
	})
}
