// Package grace gives work that has begun some time to finish after its context has ended.
package grace

import (
	"context"
	"time"
)

// Outlive returns a context that ends d after ctx.
func Outlive(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(d, cancel) })
	return longer, func() { stop(); cancel() }
}

// ForWrite returns the context for a statement whose row the process deletes when it stops. Postgres can commit a
// canceled statement after that deletion. So a statement that has begun gets another second, within the deadline of
// ctx.
func ForWrite(ctx context.Context) (context.Context, context.CancelFunc) {
	if ctx.Err() != nil {
		return ctx, func() {}
	}
	longer, cancel := Outlive(ctx, time.Second)
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		return longer, cancel
	}
	limited, release := context.WithDeadline(longer, deadline)
	return limited, func() { release(); cancel() }
}
