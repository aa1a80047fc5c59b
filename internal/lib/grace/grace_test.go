package grace

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAStopGivesAWriteMoreTime(t *testing.T) {
	const never, ms = time.Hour, time.Millisecond
	for name, c := range map[string]struct {
		stop, timeout time.Duration // A stop at 0 is before the write. A timeout of 0 is none.
		want          time.Duration
		wantErr       error
	}{
		"stopped before":           {0, 5000 * ms, 0, context.Canceled},
		"stopped":                  {100 * ms, 0, 1100 * ms, context.Canceled},
		"stopped, with a deadline": {100 * ms, 5000 * ms, 1100 * ms, context.Canceled},
		"stopped near a deadline":  {4500 * ms, 5000 * ms, 5000 * ms, context.DeadlineExceeded},
		"timed out":                {never, 5000 * ms, 5000 * ms, context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				ctx, stop := context.WithCancel(t.Context())
				time.AfterFunc(c.stop, stop)
				if c.timeout > 0 {
					var release context.CancelFunc
					ctx, release = context.WithTimeout(ctx, c.timeout)
					defer release()
				}
				if c.stop == 0 {
					<-ctx.Done()
				}
				writing, cancel := ForWrite(ctx)
				defer cancel()
				<-writing.Done()
				if took := time.Since(began); took != c.want || writing.Err() != c.wantErr {
					t.Errorf("the write ends after %s with %v, want %s and %v", took, writing.Err(), c.want, c.wantErr)
				}
			})
		})
	}
}
