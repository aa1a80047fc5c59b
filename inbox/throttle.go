package inbox

import (
	"context"
	"fmt"
	"time"
)

// ThrottledError is the error by which a Handler asks for a pause. The attempt doesn't count, and the event keeps its
// place among those of its entity. The processor starts no event of the same partner until the pause ends.
type ThrottledError struct {
	RetryAfter time.Duration // The pause lasts at least a second, and at most an hour.
	Err        error         // Err is the cause that operators see. It may be nil.
}

// Error implements error.
func (e *ThrottledError) Error() string {
	text := fmt.Sprintf("throttled for %s", e.pause().Round(time.Second))
	if e.Err != nil {
		text += ": " + e.Err.Error()
	}
	return text
}

// Unwrap returns the cause.
func (e *ThrottledError) Unwrap() error { return e.Err }

func (e *ThrottledError) pause() time.Duration { return min(max(e.RetryAfter, time.Second), time.Hour) }

// throttle schedules the next attempt for the end of the pause.
func (p *Processor) throttle(ctx context.Context, c claim, cause *ThrottledError) {
	until := p.o.Now().Add(cause.pause())
	began := p.health.pause(c.Partner, until)
	if began {
		p.o.Log.Warn().Err(cause).Str("partner", c.Partner).Time("until", until).
			Msg("the inbox handler is throttled; waiting for Retry-After")
	}
	p.record(ctx, c, result{outcome: throttled, reason: cause.Error(), set: retryUncounted, next: until})
	p.o.Attempted(c.Event, throttled)
}
