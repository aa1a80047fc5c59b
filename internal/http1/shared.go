package http1

import (
	"container/list"
	"sync"
	"sync/atomic"
)

// Shared limits the connections of several clients together. It is safe for concurrent use.
type Shared struct {
	limit   int          // of kept connections; 0 for none
	dialing atomic.Int32 // connections that are being opened

	mu   sync.Mutex
	kept list.List // of *conn, the oldest first
}

// NewShared returns a Shared that limits the number of kept connections; 0 is no limit.
func NewShared(limit int) *Shared { return &Shared{limit: limit} }

// add adds a kept connection. If there are too many now, it returns the one that has been kept for longest.
func (s *Shared) add(kept *conn) (surplus *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	kept.listed = s.kept.PushBack(kept)
	if s.limit > 0 && s.kept.Len() > s.limit {
		return s.kept.Front().Value.(*conn)
	}
	return nil
}

// remove removes a connection that is used again, or closed.
func (s *Shared) remove(kept *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept.Remove(kept.listed)
}
