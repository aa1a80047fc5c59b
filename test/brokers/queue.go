package brokers

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
)

// Clock is the time of a stand-in: the real one until Advance is called. From then on it moves only by Advance, and
// requests for messages don't wait.
type Clock struct{ stopped atomic.Pointer[time.Time] }

// Now returns the time.
func (c *Clock) Now() time.Time {
	if now := c.stopped.Load(); now != nil {
		return *now
	}
	return time.Now()
}

// Advance moves the time forward.
func (c *Clock) Advance(d time.Duration) { c.stopped.Store(new(c.Now().Add(d))) }

// IsStopped reports whether Advance was called.
func (c *Clock) IsStopped() bool { return c.stopped.Load() != nil }

const (
	visibilityTimeout = 5 * time.Second
	MaxReceives       = 5 // This is the lowest dead-letter limit that Pub/Sub allows.
)

// receiveQueue has the messages that consumers can receive.
type receiveQueue struct {
	Clock
	redrive atomic.Bool // The queue has a dead-letter queue.

	mu       sync.Mutex
	items    []*item // The oldest is first.
	receipts int
	dead     int
}

type item struct {
	body, receipt string // Only the receipt of the last receive is valid.
	visible       time.Time
	receives      int
}

// DeadLettered returns how many messages were received too often.
func (q *receiveQueue) DeadLettered() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.dead
}

func (q *receiveQueue) put(body string, delay time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items = append(q.items, &item{body: body, visible: q.Now().Add(delay)})
}

// receive waits for messages, and hides those that it returns.
func (q *receiveQueue) receive(ctx context.Context, limit int, wait time.Duration) []item {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		received := q.receiveVisible(limit)
		if len(received) > 0 || q.IsStopped() || backoff.Sleep(ctx, 10*time.Millisecond) != nil {
			return received
		}
	}
}

func (q *receiveQueue) receiveVisible(limit int) (received []item) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now, before := q.Now(), len(q.items)
	q.items = slices.DeleteFunc(q.items, func(i *item) bool {
		return q.redrive.Load() && i.receives == MaxReceives && !i.visible.After(now)
	})
	q.dead += before - len(q.items)
	for _, i := range q.items {
		if len(received) < limit && !i.visible.After(now) {
			q.receipts++
			i.receipt, i.visible, i.receives = strconv.Itoa(q.receipts), now.Add(visibilityTimeout), i.receives+1
			received = append(received, *i)
		}
	}
	return received
}

func (q *receiveQueue) remove(receipt string) (found bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	before := len(q.items)
	q.items = slices.DeleteFunc(q.items, func(i *item) bool { return i.receipt == receipt })
	return len(q.items) < before
}

func (q *receiveQueue) hide(receipt string, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, i := range q.items {
		if i.receipt == receipt {
			i.visible = q.Now().Add(wait)
		}
	}
}
