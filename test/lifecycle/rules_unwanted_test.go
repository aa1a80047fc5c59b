package lifecycle

import (
	"fmt"
	"slices"
	"time"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// This file has the rules about requests that must not arrive. All its functions require the history's mu.

// checkWithdrawn requires that a discarded, cancelled or erased event isn't sent. A delivery has one request at a time,
// so only one can have begun before the command returned.
func (h *history) checkWithdrawn(ev *event, a attempt) {
	r := ev.delivery(a.to)
	check := func(broken rule, at time.Time) {
		if at.IsZero() {
			return
		}
		if since := a.at.Sub(at); r.finishedLate || since > production.Transit {
			h.violate(broken, "%s got %s %s after the command", a.to, ev, since.Round(time.Millisecond))
		}
	}
	if ev.cancelled { // before its time, so no request had begun
		h.violate(ruleCancelled, "%s got %s", a.to, ev)
	}
	check(ruleErased, ev.erasedAt)
	if !r.accepted || !a.isReplay() { // a replay repeats what was delivered, also if one of its letters was discarded
		check(ruleDiscarded, r.discardedAt)
	}
	r.finishedLate = !ev.erasedAt.IsZero() || !r.discardedAt.IsZero()
}

// checkLeftOut requires that the relay doesn't send a skipped, earlier or reported row by itself.
func (h *history) checkLeftOut(ev *event, a attempt) {
	if r := ev.delivery(a.to); ev.leftOut != "" && !r.accepted && !r.recoverable && !ev.released {
		h.violate(ev.leftOut, "%s got %s", a.to, ev)
	}
}

// checkRecipient requires that the destination matches the event, and existed in time.
func (h *history) checkRecipient(ev *event, a attempt) {
	r := ev.delivery(a.to)
	defer func() { r.attempted = true }()
	switch {
	case r.attempted && !r.accepted: // the first attempt has shown that the delivery may exist
	case !a.to.wants(ev):
		h.violate(ruleRecipient, "%s of tenant %q got %s of tenant %s", a.to, a.to.tenant, ev, ev.tenant)
	case a.to.isPermanent(), slices.Contains(ev.customers[:], a.to.generation) && a.to.generation > 0:
	case a.to == mirror:
		if ev.number < h.beforeMirror {
			h.violate(rulePredates, "the second installation sent %s", ev)
		}
		if ev.isAttached && !h.hadGap {
			h.violate(ruleOnlyReport, "the second installation sent %s", ev)
		}
	case a.to.generation > 0 && h.existedBefore(ev, a.to):
		h.violate(ruleRecipient, "%s was deleted before the commit of %s", a.to, ev)
	case r.recoverable, ev.released:
	case a.to == search && (ev.metSearch || !ev.isClosed()): // it gets what the relay reads while it is in the config
	// A row from the table goes to the destinations that exist when the relay reads it. Its first request to one of them
	// can come much later, behind a failed event of its aggregate.
	case ev.risk != safe && (!ev.isClosed() || a.to.generation > 0 && a.to.generation <= ev.metCustomer):
	case ev.isJob && !ev.metSearch && ev.customers == [2]int{}:
		h.violate(ruleUnmatched, "%s got %s", a.to, ev)
	default:
		h.violate(ruleRecipient, "%s was added after the commit of %s", a.to, ev)
	}
}

func (h *history) existedBefore(ev *event, d destination) bool {
	return slices.ContainsFunc(h.events[:ev.number], func(earlier *event) bool {
		return slices.Contains(earlier.customers[:], d.generation)
	})
}

// checkDuplicate requires a reason for a request whose event the destination has accepted before.
func (h *history) checkDuplicate(ev *event, a attempt) {
	r := ev.delivery(a.to)
	if !r.accepted || r.mayRepeat {
		return
	}
	first, isSameSend := r.acceptedIn[a.replay]
	if !isSameSend {
		first = r.acceptedAt
	}
	unexplained := h.timeline.CheckDuplicate(a.to.name, first, a.at)
	// A gap can lose older results, and without the log only the slot's position says what was delivered.
	mayLackRecord := ev.interrupted && (ev.risk == missed || h.to.logWasOff)
	switch {
	case (unexplained == nil || mayLackRecord) && (!r.settled || isSameSend && a.isReplay()):
	case r.unlogged && (h.hadGap || ev.risk != safe): // a search of the table finds no record of the delivery
	case a.isReplay() && r.inReplay && r.refused && !r.settled: // a retry and a recovery run at the same time
	case a.isReplay() && !isSameSend:
		if h.duplicates[a.replay] == "" {
			h.duplicates[a.replay] = fmt.Sprintf("%s got %s again", a.to, ev)
		}
	case unexplained != nil:
		h.violate(ruleDuplicate, "%s, replay %q: %v", ev, a.replay, unexplained)
	default:
		h.violate(ruleDuplicate, "%s got %s again after %s", a.to, ev, a.at.Sub(r.acceptedAt).Round(time.Millisecond))
	}
}

// checkURL requires that no request starts to a former URL once the slots have confirmed the change.
func (h *history) checkURL(ev *event, a attempt) {
	if a.to.name != dynamic.String() || a.url >= len(h.urlReplacedAt) {
		return
	}
	if err := h.timeline.CheckOldURL(a.to.name, h.urlReplacedAt[a.url], a.at); err != nil {
		h.violate(ruleOldURL, "%s: %v", ev, err)
	}
}

// checkRecoveries requires that recover sends no duplicates. Its first request can arrive before its id is known.
func (h *history) checkRecoveries() {
	for _, id := range h.recoveries {
		if duplicate := h.duplicates[id]; duplicate != "" {
			h.violate(ruleRecover, "%s", duplicate)
		}
	}
}
