package wakeup

import (
	"slices"
	"sync"
)

// Signal wakes one goroutine, which receives from it. Sends that precede a receive count as one.
type Signal chan struct{}

// NewSignal returns a Signal that has not been sent.
func NewSignal() Signal { return make(Signal, 1) }

// Send sends the signal. It never blocks.
func (s Signal) Send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Take reports whether the signal was sent since the last receive. It never blocks.
func (s Signal) Take() bool {
	select {
	case <-s:
		return true
	default:
		return false
	}
}

// Topics sends signals to the subscribers of named topics. Its zero value is ready, and safe for concurrent use.
type Topics struct {
	mu          sync.Mutex
	subscribers map[Signal][]string
	times       map[string]uint64 // of Publish
	timesOfAll  uint64
}

// Subscribe returns a signal that is sent when one of the topics is published, until cancel is called. The signal has
// been sent already, because the subscriber has missed all earlier changes.
func (t *Topics) Subscribe(topics ...string) (_ Signal, cancel func()) {
	signal := NewSignal()
	signal.Send()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.subscribers == nil {
		t.subscribers = make(map[Signal][]string)
	}
	t.subscribers[signal] = topics
	return signal, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.subscribers, signal)
	}
}

// Publish wakes the subscribers of a topic.
func (t *Topics) Publish(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.times == nil {
		t.times = make(map[string]uint64)
	}
	t.times[topic]++
	for signal, topics := range t.subscribers {
		if slices.Contains(topics, topic) {
			signal.Send()
		}
	}
}

// PublishAll wakes all subscribers.
func (t *Topics) PublishAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timesOfAll++
	for signal := range t.subscribers {
		signal.Send()
	}
}

// Times returns how often a topic has been published. That includes the time for which a subscriber has just woken.
func (t *Topics) Times(topic string) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.times[topic] + t.timesOfAll
}
