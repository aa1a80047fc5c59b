package demo

import (
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"
)

// Ledger compares committed with received events. It is safe for concurrent use. Its memory grows only with the
// number of events in flight and of orders.
type Ledger struct {
	mu        sync.Mutex
	inFlight  map[string]time.Time // by outbox id: when its commit was sent
	last      map[uuid.UUID]int64  // by order: the last change that was received
	latencies []latency            // of the last seconds, in order
	figures   Figures
}

// Figures are the ledger's counts.
type Figures struct {
	Committed    int `json:"committed"`
	Delivered    int `json:"delivered"`
	Missing      int `json:"missing"`
	RolledBack   int `json:"rolled_back"`   // rows that must never be received
	Invented     int `json:"invented"`      // rolled back rows that were received
	Duplicates   int `json:"duplicates"`    // events that were received again, and not by a replay
	Replayed     int `json:"replayed"`      // events that a replay sent again
	OutOfOrder   int `json:"out_of_order"`  // events that were received before an earlier change of their order
	BadSignature int `json:"bad_signature"` // requests that don't verify

	// From sending the commit to the receipt, over the last seconds.
	P50 time.Duration `json:"p50_ns"`
	P99 time.Duration `json:"p99_ns"`
}

// Clean reports whether every committed event was received once, in order and signed, and nothing else was.
func (f Figures) Clean() bool {
	return f.Committed == f.Delivered && f.Missing == 0 && f.Invented == 0 &&
		f.Duplicates == 0 && f.OutOfOrder == 0 && f.BadSignature == 0
}

// latency is that of one event.
type latency struct {
	at   time.Time
	took time.Duration
}

// latenciesFor is how long latencies are kept.
const latenciesFor = 5 * time.Second

// NewLedger returns an empty ledger.
func NewLedger() *Ledger {
	return &Ledger{inFlight: make(map[string]time.Time), last: make(map[uuid.UUID]int64)}
}

func (l *Ledger) committing(ids []uuid.UUID, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range ids {
		l.inFlight[id.String()] = now
	}
	l.figures.Committed += len(ids)
}

func (l *Ledger) count(add func(*Figures)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	add(&l.figures)
}

func (l *Ledger) arrived(id string, p payload, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	committed, expected := l.inFlight[id]
	last := l.last[p.Order]
	switch {
	case p.RolledBack:
		l.figures.Invented++
		return
	case !expected:
		l.figures.Duplicates++
		return
	case p.Change != last+1:
		l.figures.OutOfOrder++
	}
	delete(l.inFlight, id)
	l.last[p.Order] = max(last, p.Change)
	l.figures.Delivered++
	l.latencies = append(l.latencies, latency{now, now.Sub(committed)})
	l.forgetLatencies(now)
}

// missingOf counts the events from before a time that have not arrived.
func (l *Ledger) missingOf(before time.Time) (missing int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, committed := range l.inFlight {
		if committed.Before(before) {
			missing++
		}
	}
	return missing
}

func (l *Ledger) forgetLatencies(now time.Time) {
	for len(l.latencies) > 0 && now.Sub(l.latencies[0].at) > latenciesFor {
		l.latencies = l.latencies[1:]
	}
}

// Figures returns the current counts.
func (l *Ledger) Figures() Figures {
	l.mu.Lock()
	defer l.mu.Unlock()
	f := l.figures
	f.Missing = len(l.inFlight)
	l.forgetLatencies(time.Now())
	if n := len(l.latencies); n > 0 {
		sorted := make([]time.Duration, n)
		for i, of := range l.latencies {
			sorted[i] = of.took
		}
		slices.Sort(sorted)
		f.P50, f.P99 = sorted[n/2], sorted[n*99/100]
	}
	return f
}
