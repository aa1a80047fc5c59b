package broker

import "sync"

// Roster knows which destinations publish to the same queue. FIFO queues and Service Bus drop a repeated id without
// saying so, and would give such destinations only one message for an event.
//
// A queue stays shared after a destination has left it, because the queue still remembers that destination's ids. The
// zero value is empty, and it is safe for concurrent use.
type Roster struct {
	mu     sync.Mutex
	first  map[string]string // the first recipient of each queue
	shared map[string]bool
}

// Add notes that a recipient publishes to a queue; see outbox.Recipient.
func (r *Roster) Add(queue, recipient string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.first == nil {
		r.first, r.shared = make(map[string]string), make(map[string]bool)
	}
	first, isKnown := r.first[queue]
	if !isKnown {
		r.first[queue] = recipient
	} else if first != recipient {
		r.shared[queue] = true
	}
}

// IsShared reports whether several recipients publish to a queue.
func (r *Roster) IsShared(queue string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.shared[queue]
}
