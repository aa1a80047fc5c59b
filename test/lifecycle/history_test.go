package lifecycle

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/cdc-relay/cdc-relay/test/production"
)

// history records what was committed, what is owed, and what arrived.
type history struct {
	mu           sync.Mutex
	events       []*event
	stages       [kinds]stage
	destinations []destination // that new events are owed to
	customers    [2]int        // for new events
	risk         risk          // for new events
	alerted      bool          // about something other than a failing destination
	violations   []violation   // the first of each rule
	from, to     state         // between which the installation is
	hadGap       bool          // an action has broken the stream or restarted the server
	beforeMirror int           // the number of events before the second installation

	interruptedAt time.Time // the last crash or lost connection
	timeline      production.Timeline
	urlReplacedAt []time.Time // for each former URL of the dynamic destination, when a catch-up had confirmed the next

	recoveries []string          // the ids of the replays that recover has started
	duplicates map[string]string // the first of each replay, by its id
}

// violate requires mu.
func (h *history) violate(broken rule, format string, args ...any) {
	if !breaks(h.violations, broken) {
		h.violations = append(h.violations, violation{broken, fmt.Sprintf(format, args...)})
	}
}

func (h *history) allViolations() []violation {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.checkRecoveries()
	return slices.Clone(h.violations)
}

func (h *history) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.events)
}

// locked calls f with mu held.
func (h *history) locked(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
}

// each calls f for every event, with mu held.
func (h *history) each(f func(*event)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, ev := range h.events {
		f(ev)
	}
}

func (h *history) add(ev *event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ev.number, ev.risk, ev.customers = len(h.events), h.risk, h.customers
	ev.inFirstOutbox, ev.afterInstall = ev.kind == h.to.file.first, h.from.installed
	ev.allTables, ev.metSearch = h.from.allTables || h.to.allTables, h.mayHaveSearch()
	ev.interrupted = h.risk == missed // the relay may lose its connection until it has caught up
	if !h.to.hasLocalTimes(ev.kind) {
		ev.zone = sameZone
	}
	ev.writtenAt = time.Now()
	ev.deliveries = make(map[destination]*delivery)
	if h.stages[ev.kind] < streamed {
		ev.risk = max(ev.risk, late)
	}
	for _, d := range h.destinations {
		ev.delivery(d).owed = d.wants(ev) && !ev.rolledBack && h.stages[ev.kind] >= ev.kind.owedFrom()
	}
	// The test reads neither the reports nor the letters of the second installation.
	if h.hadGap || ev.outlastsEpisode() {
		ev.delivery(mirror).owed = false
	}
	h.events = append(h.events, ev)
}

func (h *history) setID(ev *event, id string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ev.id = id
	for _, earlier := range h.events[:ev.number] {
		if earlier.id == id && earlier.table() == ev.table() && !earlier.rolledBack {
			ev.sameID = append(ev.sameID, earlier)
		}
	}
}

// mayHaveSearch requires mu.
func (h *history) mayHaveSearch() bool { return h.from.mayHaveSearch || h.to.mayHaveSearch }

// isLogOff requires mu.
func (h *history) isLogOff() bool { return h.from.running.logOff || h.to.running.logOff }

// expect promises only what holds in both states, because an action takes effect at some time between them. It
// cancels the deliveries of outboxes and destinations that are gone.
func (h *history) expect(from, to state) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.from, h.to = from, to
	for k := range kinds {
		h.stages[k] = min(from.stages[k], to.stages[k])
	}
	h.destinations = slices.DeleteFunc(from.destinations(), func(d destination) bool {
		return !slices.Contains(to.destinations(), d)
	})
	for i, c := range []customer{from.customer, to.customer} {
		if h.customers[i] = c.generation; c.tenant == "" {
			h.customers[i] = 0
		}
	}
	for _, ev := range h.events {
		ev.metSearch = ev.metSearch || !ev.wasRead && h.mayHaveSearch()
		if !ev.isClosed() {
			ev.metCustomer = max(ev.metCustomer, h.customers[0], h.customers[1])
		}
		if h.stages[ev.kind] == absent && !ev.wasRead { // if its outbox returns, the row is part of a backlog
			ev.risk = max(ev.risk, late)
			ev.exposeToGap()
		}
		for d, record := range ev.deliveries {
			record.requested = record.requested && !h.isLogOff()
			if h.stages[ev.kind] == absent || !slices.Contains(h.destinations, d) {
				record.owed, record.requested = false, false
			}
		}
	}
}

// setRisk sets the risk of new events. Earlier ones may still be in the stream, so they get at least the same.
func (h *history) setRisk(r risk) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if r != safe {
		r = max(r, h.risk)
	}
	h.risk = r
	for _, ev := range h.events {
		ev.risk = max(ev.risk, r)
	}
}

// undo cancels the events from a number on, which a restore has removed.
func (h *history) undo(from int) {
	h.each(func(ev *event) {
		if ev.number >= from {
			ev.undone = true
			ev.oweOnlyTo()
		}
	})
}

func (h *history) isAccepted(ev *event, d destination) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return ev.delivery(d).accepted
}

func (h *history) isSlow(number int) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return number >= 0 && number < len(h.events) && h.events[number].isSlow
}
