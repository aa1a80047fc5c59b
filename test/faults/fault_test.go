package faults

import (
	"fmt"
	"sync/atomic"
	"time"
)

// kind is an effect at a moment of a statement.
type kind struct {
	name   string
	moment moment
	effect effect
}

type moment int

const (
	before  moment = iota // The server doesn't get the statement.
	after                 // The server finishes the statement, and the program gets nothing of the reply.
	midCopy               // Half of a COPY's first data has passed, or the BEGIN of a streamed transaction.
)

type effect int

const (
	closes effect = iota // both sides of the connection
	// silences passes nothing more in either direction, not even a close. The proxy keeps reading, as a load balancer
	// does, so TCP keepalives don't help.
	silences
	kills // the process, by SIGKILL
)

var (
	closeBefore  = kind{"close", before, closes}
	dropReply    = kind{"drop-reply", after, closes}
	closeInCopy  = kind{"close-in-copy", midCopy, closes}
	killAfter    = kind{"kill", after, kills}
	silentBefore = kind{"silent-before", before, silences}
	silentAfter  = kind{"silent-after", after, silences}
	silentInCopy = kind{"silent-in-copy", midCopy, silences}

	allKinds = []kind{closeBefore, dropReply, closeInCopy, killAfter, silentBefore, silentAfter, silentInCopy}
)

func (k kind) appliesTo(s statement) bool { return k.moment != midCopy || s.isCopy() }

// fault is a kind at a statement.
type fault struct {
	kind      kind
	statement statement
}

func (f fault) String() string { return f.kind.name + " at " + f.statement.String() }

// injection is a fault that a run has chosen for one of its connections.
type injection struct {
	fault
	// struckAt is nil until the moment of the fault has come. It stays nil if a stream ends without a transaction.
	struckAt atomic.Pointer[time.Time]
	// isOver is set when the program's side of the connection is closed. After a silence, only the program does that.
	isOver atomic.Bool
}

func (i *injection) hasStruck() bool { return i.struckAt.Load() != nil }

func (i *injection) String() string {
	if i.kind.effect == silences && i.hasStruck() && !i.isOver.Load() {
		return fmt.Sprint(i.fault, "; the program has not given up the connection")
	}
	return i.fault.String()
}
