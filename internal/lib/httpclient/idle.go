package httpclient

import (
	"container/list"
	"sync"
)

// IdleLimit limits the idle connections of several transports together. Beyond the limit, the transport that has been
// unused longest closes its idle connections. It is safe for concurrent use, and nil has no limit.
type IdleLimit struct {
	max int

	mu      sync.Mutex
	idle    int
	holders list.List // each *Transport that has idle connections, the least recently used first
}

// NewIdleLimit returns a limit of at least 1.
func NewIdleLimit(connections int) *IdleLimit { return &IdleLimit{max: max(1, connections)} }

// usage is what one Transport has.
type usage struct {
	connections, requests int
	listed                *list.Element // in IdleLimit.holders
}

// idle takes each request for a connection in use, although HTTP/2 may need fewer.
func (u *usage) idle() int { return max(0, u.connections-u.requests) }

// open counts a connection, and returns the function that counts its end.
func (l *IdleLimit) open(t *Transport) (closed func()) {
	l.count(t, 1, 0)
	l.enforce()
	// net/http holds its locks while it closes a connection, so this function must not close others.
	return sync.OnceFunc(func() { l.count(t, -1, 0) })
}

func (l *IdleLimit) begin(t *Transport) { l.count(t, 0, 1) }

func (l *IdleLimit) end(t *Transport) {
	l.count(t, 0, -1)
	l.enforce()
}

func (l *IdleLimit) count(t *Transport, connections, requests int) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	u := &t.usage
	l.idle -= u.idle()
	u.connections, u.requests = u.connections+connections, u.requests+requests
	l.idle += u.idle()
	switch {
	case u.idle() > 0 && u.listed == nil:
		u.listed = l.holders.PushBack(t)
	case u.idle() == 0 && u.listed != nil:
		l.holders.Remove(u.listed)
		u.listed = nil
	case u.listed != nil && requests != 0:
		l.holders.MoveToBack(u.listed)
	}
}

func (l *IdleLimit) enforce() {
	if t := l.nextToClose(); t != nil {
		t.CloseIdleConnections()
	}
}

// nextToClose returns nil within the limit.
func (l *IdleLimit) nextToClose() *Transport {
	if l == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.idle <= l.max {
		return nil
	}
	oldest := l.holders.Front()
	l.holders.MoveToBack(oldest) // It closes nothing if the bodies of its responses are still being read.
	return oldest.Value.(*Transport)
}
