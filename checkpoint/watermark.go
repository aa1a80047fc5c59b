// Package checkpoint decides which LSN may be confirmed, and records outcomes durably before that.
//
// The Tracker is pure: it gets the events that the stream has read and, in any order, those that are settled. From them
// it computes the Watermark, which moves in commit order only. The Settler collects outcomes and records each batch of
// them in one transaction, after which their events count as settled.
//
//	Stream ──Begin/Track/Commit──► Tracker ──Watermark──► Stream
//	                                  ▲
//	Outcome ──► Settler ──one transaction──► Settle(Position)
//
// The Settler's Recorders mark outbox rows (marker.go), and write the delivery log and messages (package records).
// After a restart, Resume looks up which deliveries are recorded already.
package checkpoint

import (
	"fmt"
	"sort"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Tracker holds the transactions that were read and that the watermark has not passed, and counts the settled events of
// each. It belongs to one goroutine.
//
// A Tracker outlives connections: it recognizes events that the server sends again by their Position. A transaction
// without events may come on one connection and not on the next: PostgreSQL 15 and newer omit it unless they stream it.
type Tracker struct {
	// watermark is the highest LSN below which everything is settled. It never falls.
	watermark outbox.LSN

	// transactions are those ahead of the watermark, in commit order. Only the last can be incomplete (end 0): it is being
	// read, or the connection was lost within it.
	transactions []*transaction

	// open is the transaction being read, nil between transactions. It is an element of transactions, unless the watermark
	// or an earlier connection has passed it.
	open *transaction

	// inFlight has the size of each event that was emitted and isn't settled.
	inFlight map[outbox.Position]int
	bytes    int
}

// transaction counts the events of one transaction. Invariant: settled <= sent <= seen.
type transaction struct {
	commit  outbox.LSN
	at      time.Time  // the commit time by the server's clock
	end     outbox.LSN // may be confirmed when all events are settled; 0 until the Commit is read
	read    uint32     // the lowest index that may come next on this connection
	seen    uint32     // the lowest index that no connection has read
	sent    uint32     // events emitted, over all connections
	settled uint32

	wasOmitted bool // An earlier connection has passed it without getting it, so it can't have events.
}

func (t *transaction) done() bool { return t.end != 0 && t.settled == t.sent }

// NewTracker returns a Tracker that has read nothing.
func NewTracker() *Tracker {
	return &Tracker{inFlight: make(map[outbox.Position]int)}
}

// Begin opens the transaction that has the given commit LSN and commit time.
func (t *Tracker) Begin(commit outbox.LSN, at time.Time) error {
	if t.open != nil {
		return fmt.Errorf("transaction %s begins within transaction %s", commit, t.open.commit)
	}
	if i, found := t.find(commit); found {
		t.open = t.transactions[i]
		t.open.read = 0
		return nil
	}
	if commit < t.watermark {
		// The transaction is settled, but the server sends it again, because the confirmation did not arrive.
		t.open = &transaction{commit: commit, seen: ^uint32(0)}
		return nil
	}
	if n := len(t.transactions); n > 0 && t.transactions[n-1].commit > commit {
		t.open = &transaction{commit: commit, wasOmitted: true}
		return nil
	}
	t.dropOmitted(commit)
	t.open = &transaction{commit: commit, at: at}
	t.transactions = append(t.transactions, t.open)
	return nil
}

// dropOmitted forgets a transaction in which the last connection ended before any event, if the server has now reached
// a later position without sending it. It would hold the watermark forever.
func (t *Tracker) dropOmitted(reached outbox.LSN) {
	n := len(t.transactions)
	if n == 0 {
		return
	}
	if last := t.transactions[n-1]; last.end == 0 && last.sent == 0 && last.commit < reached {
		t.transactions = t.transactions[:n-1]
	}
}

// Retime corrects the commit time of the open transaction.
func (t *Tracker) Retime(at time.Time) { t.open.at = at }

// Track adds the next event of the open transaction. Indexes rise and may have gaps. It returns false if the event was
// emitted before and must not be emitted again.
func (t *Tracker) Track(position outbox.Position, size int) (fresh bool, err error) {
	if t.open == nil || t.open.commit != position.Commit || position.Index < t.open.read {
		return false, fmt.Errorf("event %s is not the next of the open transaction", position)
	}
	if t.open.wasOmitted {
		return false, fmt.Errorf("event %s is before transactions that were read without it", position)
	}
	t.open.read = position.Index + 1
	if position.Index < t.open.seen {
		return false, nil
	}
	t.open.seen = position.Index + 1
	t.open.sent++
	t.inFlight[position] = size
	t.bytes += size
	return true, nil
}

// Commit ends the open transaction.
func (t *Tracker) Commit(end outbox.LSN) error {
	if t.open == nil {
		return fmt.Errorf("commit that ends at %s without a transaction", end)
	}
	t.open.end = max(t.open.end, end)
	t.open = nil
	t.advance()
	return nil
}

// Keepalive reports how far the server has read its WAL: everything committed before walEnd has been sent.
//
// Within a transaction, Keepalive ignores walEnd. After a complete transaction, walEnd may be confirmed as soon as that
// transaction is settled, because no event lies between them. For example, a transaction ends at 100 and a keepalive
// reports 150: when the transaction is settled, the watermark moves to 150.
func (t *Tracker) Keepalive(walEnd outbox.LSN) {
	if t.open != nil {
		return
	}
	t.dropOmitted(walEnd)
	if n := len(t.transactions); n > 0 {
		if last := t.transactions[n-1]; last.end != 0 {
			last.end = max(last.end, walEnd)
		}
		return
	}
	t.watermark = max(t.watermark, walEnd)
}

// Disconnect closes the open transaction, which the server will send again from its start. Its emitted events stay in
// flight.
func (t *Tracker) Disconnect() { t.open = nil }

// Settle marks an event as settled. It ignores positions that are not in flight.
func (t *Tracker) Settle(position outbox.Position) {
	size, ok := t.inFlight[position]
	if !ok {
		return
	}
	delete(t.inFlight, position)
	t.bytes -= size
	if i, found := t.find(position.Commit); found {
		t.transactions[i].settled++
		t.advance()
	}
}

// Watermark returns the LSN that may be confirmed: every event that was committed before it is settled. It is 0 at
// first.
func (t *Tracker) Watermark() outbox.LSN { return t.watermark }

// InFlight returns the number and bytes of the events that were emitted and are not settled.
func (t *Tracker) InFlight() (events, bytes int) { return len(t.inFlight), t.bytes }

// Oldest returns the commit time of the first transaction that isn't settled, the zero time if there is none.
func (t *Tracker) Oldest() time.Time {
	if len(t.transactions) == 0 {
		return time.Time{}
	}
	return t.transactions[0].at
}

// Open reports whether a transaction is being read.
func (t *Tracker) Open() bool { return t.open != nil }

func (t *Tracker) find(commit outbox.LSN) (int, bool) {
	n := len(t.transactions)
	i := sort.Search(n, func(i int) bool { return t.transactions[i].commit >= commit })
	return i, i < n && t.transactions[i].commit == commit
}

// advance moves the watermark over the settled transactions at the front.
func (t *Tracker) advance() {
	n := 0
	for n < len(t.transactions) && t.transactions[n].done() {
		t.watermark = max(t.watermark, t.transactions[n].end)
		t.transactions[n] = nil
		n++
	}
	t.transactions = t.transactions[n:]
}
