package dispatcher

import (
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/flow"
	"github.com/cdc-relay/cdc-relay/internal/lib/streak"
	"github.com/cdc-relay/cdc-relay/internal/outbox/health"
)

// observe calls pass with the controller, adds the attempt to the destination's health, and returns the new health.
// attempt is nil if a round ends without a new attempt.
func (d *destination) observe(attempt *health.Attempt, pass func(*flow.Controller, time.Time)) health.Health {
	l := d.lanes
	l.mu.Lock()
	now := d.now()
	from := l.flow.Circuit(now)
	pass(l.flow, now)
	to := l.flow.Circuit(now)
	if attempt != nil {
		attempt.CircuitOpen = to.HasTripped()
		l.health.Note(now, *attempt)
		if attempt.Result == flow.Accepted {
			l.delivered.count++
		}
		if d.options.Statistics != nil {
			d.options.Statistics.SetHealth(d.recipient, &l.health)
		}
	}
	current := l.health
	l.mu.Unlock()
	if from != to {
		d.logCircuit(current, from, to)
	}
	return current
}

func (d *destination) health() health.Health {
	d.lanes.mu.Lock()
	defer d.lanes.mu.Unlock()
	return d.lanes.health
}

// failureLogInterval bounds the log of a destination that fails for some events only.
const failureLogInterval = time.Minute

// failureLog decides which failures of a destination are logged. It is safe for concurrent use.
type failureLog struct {
	open atomic.Bool  // A failure was logged, and no success since.
	last atomic.Int64 // time of the last logged failure, in Unix nanoseconds

	circuit streak.Streak // the changes of the circuit since it was last closed
}

// logRound logs when the failures of a destination begin and end.
func (d *destination) logRound(h health.Health, delivered bool) {
	l := &d.failureLog
	switch {
	case delivered && l.open.Load() && l.open.Swap(false):
		d.options.Log.Info().Str("destination", d.name()).Msg("deliveries succeed again")
	case !delivered && h.FailedAt.Sub(time.Unix(0, l.last.Load())) >= failureLogInterval && !l.open.Swap(true):
		l.last.Store(h.FailedAt.UnixNano())
		d.warn(h).Msg("a delivery failed")
	}
}

// warn begins a log entry with the health of the destination.
func (d *destination) warn(h health.Health) *zerolog.Event {
	entry := d.options.Log.Warn().Str("destination", d.name()).Str("last_error", h.LastError)
	if since := h.FailingSince(); !since.IsZero() {
		entry.Time("failing_since", since)
	}
	if !h.SucceededAt.IsZero() {
		entry.Time("last_success", h.SucceededAt)
	}
	return entry
}

func (d *destination) logCircuit(h health.Health, from, to flow.Circuit) {
	entry := d.warn(h).Str("from", string(from)).Str("to", string(to))
	if to.HasTripped() {
		d.failureLog.circuit.Failed(entry, "deliver to "+d.name())
	} else {
		d.failureLog.circuit.Reset()
	}
	if to == flow.CircuitOpen {
		s, _, _ := d.lanes.status()
		entry.Time("next_attempt", s.NextProbe)
	}
	entry.Msg("circuit breaker changed")
}

// Health returns the health of a recipient since the process started; see outbox.Recipient. It may be called from any
// goroutine.
func (d *Dispatcher) Health(recipient string) health.Health {
	destination := d.registry.of(recipient)
	if destination == nil {
		return health.Health{}
	}
	return destination.health()
}
