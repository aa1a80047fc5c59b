package replication

import (
	"net"
	"time"
)

// smallestTransaction is fewer bytes than any transaction with an event has on the wire. Its Begin and Commit alone
// have 107, and a keepalive has 23.
const smallestTransaction = 150

// waker decides how many bytes must arrive before the kernel wakes the process.
//
// The server follows each commit of another table with a keepalive. In a busy database, waking for each of those would
// be most of the relay's work. So after a keepalive between transactions, only as many bytes as a transaction has wake
// the reader. No event is later for that, but a keepalive's position, or its request for a reply, by up to a tick.
// `make bench BENCH_FLAGS='-only busy'` measures the effect.
type waker struct {
	isLull   bool // The last message was a keepalive between transactions.
	deadline time.Time
	extra    int // The socket wakes a reader from this many bytes more than one.
}

// beginRead sets the threshold and the deadline of the next read.
func (w *waker) beginRead(conn net.Conn) error {
	bytes := 1
	if w.isLull {
		bytes = smallestTransaction
	}
	w.isLull = false // If the read times out, the next one takes whatever has arrived.
	w.set(conn, bytes)
	// The deadline stays while it lasts, because moving the runtime's next timer wakes another thread.
	now := time.Now()
	if now.Before(w.deadline) {
		return nil
	}
	w.deadline = now.Add(tick)
	return conn.SetReadDeadline(w.deadline)
}

// sleep rests while the server keeps sending. The runtime polls all sockets in one call, so every message would wake a
// thread even with no reader waiting. To save both sides that cost, the socket wakes a thread only when more than quiet
// bytes have arrived. beginRead must follow.
func (w *waker) sleep(conn net.Conn, d time.Duration, quiet int) {
	if d > 0 {
		w.set(conn, quiet)
		time.Sleep(d)
	}
}

// set makes a system call only for a change.
func (w *waker) set(conn net.Conn, bytes int) {
	if w.extra != bytes-1 {
		w.extra = bytes - 1
		wakeFrom(conn, bytes)
	}
}
