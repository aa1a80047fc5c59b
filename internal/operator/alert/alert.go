// Package alert sends alerts: a POST to each target, in the target's format.
//
//	Notify ─► one group for each key, at most once a minute ─┐
//	Send (a lasting alert opens, repeats or resolves) ───────┴─► one queue for each target ─► POST, with retries
//
// Neither call blocks, and a target that fails delays no other.
package alert

import (
	"context"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/grace"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
)

// Notice is one dead letter, or another failure.
type Notice struct {
	Kind      Kind   `json:"kind"`
	Subject   string `json:"subject"` // the destination, the partner of an inbound event, the slot
	EventID   string `json:"object,omitempty"`
	EventType string `json:"-"`
	Reason    string `json:"reason,omitempty"`
	Status    int    `json:"-"`
}

// Key returns the key of the notice's alert.
func (n Notice) Key() Key { return Key{n.Kind, n.Subject} }

// Group is the content of one message: the notices with one key since the last message.
type Group struct {
	Count int
	Since time.Time
	Last  Notice
	Phase Phase // "" for occurrences
	// Critical means that status shows the trouble of a lasting alert as critical.
	Critical bool
}

// Phase is the point in the life of a lasting alert that a message reports.
type Phase string

// The phases.
const (
	Opened   Phase = "opened" // also when the alert has got a further cause
	Repeated Phase = "repeated"
	Resolved Phase = "resolved"
)

// Options configure a Notifier.
type Options struct {
	Targets      []Target
	Installation string        // "" for none
	Every        time.Duration // the minimum time between two messages about the occurrences with one key
	Now          func() time.Time
	Log          zerolog.Logger
}

// Notifier sends alerts. It is safe for concurrent use.
type Notifier struct {
	options Options
	queues  []*queue
	wake    wakeup.Signal

	mu      sync.Mutex
	waiting map[Key]*Group
	sent    map[Key]time.Time // of the last message
}

// New returns a Notifier.
func New(o Options) *Notifier {
	n := &Notifier{options: o, wake: wakeup.NewSignal(), waiting: make(map[Key]*Group), sent: make(map[Key]time.Time)}
	for i := range o.Targets {
		n.queues = append(n.queues, newQueue(newClient(o, i), o.Log))
	}
	return n
}

// Notify adds an occurrence to the next message with its key.
func (n *Notifier) Notify(notice Notice) { n.NotifyMany(notice, 1) }

// NotifyMany adds a notice that stands for a number of occurrences.
func (n *Notifier) NotifyMany(notice Notice, count int) {
	n.mu.Lock()
	group := n.waiting[notice.Key()]
	if group == nil {
		group = &Group{Since: n.options.Now()}
		n.waiting[notice.Key()] = group
	}
	group.Count += count
	group.Last = notice
	n.mu.Unlock()
	n.wake.Send()
}

// Send queues a message for each target that wants its phase.
func (n *Notifier) Send(message Group) {
	for _, q := range n.queues {
		if q.wants(message.Phase) {
			q.add(message)
		}
	}
}

// IsSending reports whether a message with a key is still queued for any target.
func (n *Notifier) IsSending(key Key) bool {
	for _, q := range n.queues {
		if q.has(key) {
			return true
		}
	}
	return false
}

// exitGrace limits how long a failing target delays the end of Run.
const exitGrace = 3 * time.Second

// Run sends alerts until ctx ends, and then those that are in flight or due.
func (n *Notifier) Run(ctx context.Context) error {
	sending, cancel := grace.Outlive(ctx, exitGrace)
	defer cancel()
	var queues sync.WaitGroup
	defer queues.Wait()
	for _, q := range n.queues {
		queues.Go(func() { q.run(ctx, sending) })
	}
	for {
		n.queueDue()
		select {
		case <-n.wake:
		case <-time.After(time.Second):
		case <-ctx.Done():
			n.Flush(sending)
			return nil
		}
	}
}

// Flush sends the alerts that are due, and waits for that.
func (n *Notifier) Flush(ctx context.Context) {
	n.queueDue()
	n.forEachTarget(func(_ int, q *queue) { q.flush(ctx) })
}

func (n *Notifier) forEachTarget(do func(int, *queue)) {
	var all sync.WaitGroup
	for i, q := range n.queues {
		all.Go(func() { do(i, q) })
	}
	all.Wait()
}

// queueDue sends the groups of occurrences whose time has come.
func (n *Notifier) queueDue() {
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.options.Now()
	for key, group := range n.waiting {
		if last, sent := n.sent[key]; sent && now.Sub(last) < n.options.Every {
			continue
		}
		n.sent[key] = now
		delete(n.waiting, key)
		n.Send(*group)
	}
}
