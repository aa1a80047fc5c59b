package lifecycle

import (
	"fmt"
	"slices"
	"time"
)

// destination is the identity of a destination. Each has a URL of its own.
type destination struct {
	name string
	customer
	blocks bool // on_dead: block
}

var audit, search = destination{name: "audit"}, destination{name: "search"}

// mirror is the destination of the second installation.
var mirror = destination{name: "mirror"}

func (d destination) String() string {
	if d.generation == 0 {
		return d.name
	}
	return fmt.Sprintf("%s-%d", d.name, d.generation)
}

// isPermanent reports whether every config has the destination.
func (d destination) isPermanent() bool { return d == audit || d.name == billing.String() }

func (d destination) wants(ev *event) bool {
	switch {
	case d == mirror:
		return ev.inFirstOutbox
	case d.isPermanent():
		return !ev.isJob
	}
	return d.tenant == "" || d.tenant == ev.tenant
}

// event is a row or message that the application wrote.
type event struct {
	number     int // in commit order, from 0
	id         string
	kind       kind
	tenant     string
	aggregate  int
	partition  int
	zone       zone // by which created_at is shifted
	rolledBack bool
	isJob      bool // no permanent destination matches its type
	isSlow     bool // billing and customer answer it after slowResponse
	writtenAt  time.Time
	isOld      bool      // its row is from last month
	isAttached bool      // its row came with a partition
	deliverAt  time.Time // zero unless it is delayed
	sameID     []*event  // the earlier events of its table that had its id

	// The installation at the time of the commit.
	inFirstOutbox bool
	afterInstall  bool
	allTables     bool   // the publication was FOR ALL TABLES
	customers     [2]int // the generations of the dynamic destination that may have existed

	// What has happened to the stream.
	risk        risk
	wasRead     bool // the relay had it at a catch-up
	wasSaved    bool // after that, the relay has saved the slot's position
	mayBeReread bool // the stream broke between the two
	metSearch   bool // search may have existed before wasRead
	metCustomer int  // the last generation of the dynamic destination that may have existed before isClosed
	interrupted bool // a crash or a lost connection came after its commit
	unproven    bool // a moved slot may have passed it, and a crash has destroyed the proof
	unnoticed   bool // like unproven, and nothing is left that the relay could report

	// What the operator has done to it.
	undone    bool // a restore has removed it
	truncated bool // its row is deleted
	waived    bool // no destination has to get it
	leftOut   rule // what a request breaks unless the operator asks for the event; "" if it may be sent
	cancelled bool
	erasedAt  time.Time // when the command returned
	released  bool      // reported --send has selected it

	marked     bool // a check has seen its row marked
	reported   bool // a preview has listed it
	deliveries map[destination]*delivery
}

func (ev *event) String() string {
	return fmt.Sprintf("event %d (%s, aggregate %d)", ev.number, ev.kind, ev.aggregate)
}

func (ev *event) table() string { return ev.kind.table(ev.tenant) }

func (ev *event) isDelayed() bool { return !ev.deliverAt.IsZero() }

// outlastsEpisode reports whether the event must still be stored as delayed at the end.
func (ev *event) outlastsEpisode() bool { return time.Until(ev.deliverAt) > longDelay/2 }

// isClosed reports whether the event is finished for good, so that it can't reach destinations that are added later.
func (ev *event) isClosed() bool { return ev.wasRead && !ev.mayBeReread }

// isAmbiguous reports whether nothing in the row distinguishes it from an earlier one with its id.
func (ev *event) isAmbiguous() bool {
	return !ev.kind.hasCreatedAt() &&
		slices.ContainsFunc(ev.sameID, func(earlier *event) bool { return earlier.aggregate == ev.aggregate })
}

// hasDoubtfulID reports whether the row reuses an id without the proof that lets the relay send it from the table.
func (ev *event) hasDoubtfulID() bool {
	return slices.ContainsFunc(ev.sameID, func(earlier *event) bool {
		return !ev.kind.hasCreatedAt() || ev.zone < earlier.zone || earlier.wasGivenUp()
	})
}

// mayPassForALaterRow reports whether the event may have records that the relay can't attribute to its row. Without
// created_at only the row's transaction does that, and a restore or an update replaces it.
func (ev *event) mayPassForALaterRow() bool { return ev.kind == text && ev.wasAttempted() }

func (ev *event) wasAttempted() bool {
	for _, r := range ev.deliveries {
		if r.attempted {
			return true
		}
	}
	return false
}

// wasGivenUp reports whether the event may have been skipped, discarded, cancelled or erased.
func (ev *event) wasGivenUp() bool {
	for _, r := range ev.deliveries {
		if r.discarded {
			return true
		}
	}
	return ev.waived || ev.leftOut != ""
}

func (ev *event) delivery(d destination) *delivery {
	if ev.deliveries[d] == nil {
		ev.deliveries[d] = &delivery{acceptedIn: make(map[string]time.Time)}
	}
	return ev.deliveries[d]
}

// oweOnlyTo replaces the destinations that must get the event.
func (ev *event) oweOnlyTo(destinations ...destination) {
	for _, r := range ev.deliveries {
		r.owed = false
	}
	for _, d := range destinations {
		ev.delivery(d).owed = d.wants(ev) && !ev.rolledBack && !ev.undone
	}
}

// risk is what the operator's actions may have done to an event.
type risk int

const (
	safe   risk = iota // the stream has it
	late               // its outbox is new, so it may come from the table and out of order
	missed             // the stream may have lost it; without a row, an alert is all that the relay can do
)

// delivery is the record of one event and one destination.
type delivery struct {
	owed        bool // the destination existed at the commit, and it and the outbox still do
	recoverable bool // recover may send it
	requested   bool // recover must send it
	attempted   bool // a request has arrived
	refused     bool // the receiver has made it a dead letter

	discarded    bool      // the operator has tried to discard it, so it may be missing or out of order
	discardedAt  time.Time // when the command succeeded; zero again after dlq retry
	restored     bool      // dlq retry has undone the discard
	finishedLate bool      // a request has arrived after the event was withdrawn

	accepted   bool
	acceptedAt time.Time // the first time
	inReplay   bool      // that request had the replay header
	unlogged   bool      // the delivery log was off at that time
	settled    bool      // a catch-up has shown that the result is stored
	mayRepeat  bool      // even without a crash
	identity   string    // by which a receiver recognizes a duplicate

	lastAcceptedAt time.Time
	acceptedIn     map[string]time.Time // the last time, by the id of the replay; "" for none
}
