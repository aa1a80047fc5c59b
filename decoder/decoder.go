// Package decoder turns the bytes of pgoutput messages into the few messages that the relay acts on: Begin, Insert with
// its Event, Changed with a destination's new definition, Commit.
//
// A Decoder reads protocol 1. An Assembler in front of it adds the streamed transactions of protocol 2.
//
// The package is pure: no I/O, no goroutine, no clock. It remembers Relation messages, which the protocol sends before
// the first change of a table on each connection, so one Decoder belongs to one connection and to one goroutine.
//
// A row that can't be delivered becomes an Event with a Defect, because the stream must continue past it. Bytes that
// break the protocol are an error, because nothing after them can be trusted.
//
// pglogrepl has a parser, too. It allocates for each column of each row, which this one does not.
//
// https://www.postgresql.org/docs/current/protocol-logicalrep-message-formats.html
//
// Known limits:
//   - For a session with a replication origin, Postgres streams only the commit time that the session sets, as a
//     subscriber does. Without one, an event has the time at which it was read from the WAL, also in a replay from a
//     held checkpoint.
//   - If the column has a new domain type that rounds, now() can count as a delay until the relay reconnects.
package decoder

import (
	"errors"
	"fmt"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Decoder decodes the messages of one connection, in the order of their arrival.
type Decoder struct {
	sources   Sources
	relations map[uint32]*relation // An ignored relation is nil.

	// These fields describe the current transaction. commit is 0 between transactions.
	commit outbox.LSN
	clock  commitClock
	xid    uint32
	next   uint32 // index of the next event

	inPrepared bool // between Begin Prepare and Prepare

	tuple []value // It holds the current row, and is reused for its memory.
}

// New returns a Decoder for the messages of a new connection.
func New(sources Sources) *Decoder {
	return &Decoder{sources: sources, relations: make(map[uint32]*relation)}
}

// Decode decodes one message of protocol version 1, which the server has sent at the given time of its clock. It
// returns nil for messages that don't concern the relay. The result shares no memory with data.
//
// The error is a *MissingColumnError if the outbox has lost a column, and otherwise describes the fault in the message.
func (d *Decoder) Decode(data []byte, sent time.Time) (m Message, err error) {
	r := &reader{rest: data}
	kind := r.uint8("message type")
	if r.err != nil {
		return nil, r.err
	}
	switch kind {
	case 'B':
		m, err = d.readBegin(r, sent)
	case 'O':
		m, err = d.origin(r, sent)
	case 'C':
		m, err = d.readCommit(r)
	case 'R':
		err = d.relation(r)
	case 'I':
		m, err = d.insert(r)
	case 'M':
		m, err = d.logical(r)
	case 'b', 'P', 'K', 'r':
		err = d.prepared(kind)
	case 'U', 'D', 'T', 'Y': // Update, Delete, Truncate and Type
	default:
		err = errors.New("unknown type")
	}
	if err != nil {
		return nil, fmt.Errorf("pgoutput message %q: %w", kind, err)
	}
	return m, nil
}

// Ignores reports whether Decode needs only this beginning of the next message.
func (d *Decoder) Ignores(beginning []byte) bool {
	r := &reader{rest: beginning}
	switch r.uint8("message type") {
	case 'U', 'D':
		return true
	case 'I':
		relation, described := d.relations[r.uint32("relation id")]
		return described && relation == nil
	case 'M':
		_, ours := d.sources.Messages[r.logicalHeader().prefix]
		return r.err == nil && !ours
	}
	return false
}

// InTransaction reports whether a Begin awaits its Commit.
func (d *Decoder) InTransaction() bool { return d.commit != 0 }

func (d *Decoder) readBegin(r *reader, sent time.Time) (Message, error) {
	m := Begin{FinalLSN: r.lsn("final LSN"), CommitTime: r.timestamp("commit time")}
	m.XID = r.uint32("transaction id")
	if r.err != nil {
		return nil, r.err
	}
	return d.begin(m, sent)
}

func (d *Decoder) begin(m Begin, sent time.Time) (Message, error) {
	if err := d.checkBetweenTransactions(); err != nil {
		return nil, err
	}
	if m.FinalLSN == 0 {
		return nil, errors.New("the final LSN is 0")
	}
	d.commit, d.clock, d.xid, d.next = m.FinalLSN, newCommitClock(m.CommitTime, sent), m.XID, 0
	m.CommitTime = d.clock.shown
	return m, nil
}

// commit reads the fields that Commit and Stream Commit have in common.
func (r *reader) commit() (m Commit, at time.Time) {
	r.uint8("flags")
	m = Commit{CommitLSN: r.lsn("commit LSN"), TransactionEndLSN: r.lsn("end LSN")}
	return m, r.timestamp("commit time")
}

func (d *Decoder) readCommit(r *reader) (Message, error) {
	m, _ := r.commit()
	if r.err != nil {
		return nil, r.err
	}
	return d.end(m)
}

func (d *Decoder) end(m Commit) (Message, error) {
	if m.CommitLSN != d.commit {
		return nil, fmt.Errorf("commit LSN %s ends the transaction that began with %s", m.CommitLSN, d.commit)
	}
	if m.TransactionEndLSN <= m.CommitLSN {
		return nil, fmt.Errorf("end LSN %s is not after commit LSN %s", m.TransactionEndLSN, m.CommitLSN)
	}
	d.commit = 0
	return m, nil
}

// insert reads an Insert message.
func (d *Decoder) insert(m *reader) (Message, error) {
	id := m.uint32("relation id")
	if m.err != nil {
		return nil, m.err
	}
	r, described := d.relations[id]
	switch {
	case !described:
		return nil, fmt.Errorf("relation %d was never described", id)
	case r == nil:
		return nil, nil
	case d.inPrepared:
		return nil, errTwoPhase
	case d.commit == 0:
		return nil, errors.New("row outside of a transaction")
	}
	return d.row(m, r)
}

// row decodes an inserted row into an event or a destination change.
func (d *Decoder) row(m *reader, r *relation) (Message, error) {
	if marker := m.uint8("tuple marker"); m.err == nil && marker != 'N' {
		return nil, fmt.Errorf("tuple marker is %q, not 'N'", marker)
	}
	if err := d.readTuple(m, len(r.columns)); err != nil {
		return nil, err
	}
	if r.changes {
		return d.change(r)
	}
	var event *outbox.Event
	switch {
	case r.outbox == nil: // The queue that wakes the inbox's workers needs only the id.
		id := d.text(r.at[atID])
		event = &outbox.Event{ID: id, EventType: "inbox", Payload: []byte(`{"id": "` + id + `"}`), Origin: outbox.FromInbox}
	case !d.isProcessed(r):
		event = d.event(r)
	case d.hasZeroMark(r):
		return ZeroMarked(d.place(d.zeroMarked(r))), nil
	default:
		d.next++
		return nil, nil
	}
	return d.place(event), nil
}

// place makes an event the next one of the current transaction.
func (d *Decoder) place(e *outbox.Event) Insert {
	e.Position = outbox.Position{Commit: d.commit, Index: d.next}
	e.CommitTime, e.Written.By = d.clock.shown, d.xid
	d.next++
	return Insert{Event: e}
}

// Message is a Begin, Retimed, Insert, ZeroMarked, Changed, Stray, Unread or Commit.
type Message interface{ message() }

// Begin opens a transaction. The server sends only committed transactions, so the LSN of the commit record is known
// from the start.
type Begin struct {
	FinalLSN   outbox.LSN // It equals the CommitLSN of the Commit that follows.
	CommitTime time.Time
	XID        uint32
}

// Insert is an event: a row inserted into an outbox or the inbox, or a logical message.
type Insert struct {
	Event *outbox.Event
}

// ZeroMarked is a row that is not sent, but reported; see outbox.Event.HasZeroMark.
type ZeroMarked Insert

// Changed is a change of a dynamic destination.
type Changed struct {
	Change outbox.DestinationChange
}

// Commit closes the transaction.
type Commit struct {
	CommitLSN         outbox.LSN
	TransactionEndLSN outbox.LSN // It may be confirmed when every event is settled.
}

func (Begin) message()      {}
func (Insert) message()     {}
func (ZeroMarked) message() {}
func (Changed) message()    {}
func (Commit) message()     {}
