package wiring

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
)

// Clock is the clock of the database's server. Processes compare times of due events and of leases, and the clocks
// of their hosts can differ by minutes. Until it is set it is the host's own. It is safe for concurrent use.
type Clock struct{ ahead atomic.Int64 } // of the host's, in nanoseconds

// Now returns the server's time.
func (c *Clock) Now() time.Time { return time.Now().Add(time.Duration(c.ahead.Load())) }

// tolerance is a difference that doesn't matter: due times need no more precision, and the round
// trip to the server can take as long.
const tolerance = time.Second

// Set compares the host's clock with the server's.
func (c *Clock) Set(ctx context.Context, server interface {
	QueryRow(ctx context.Context, sql string, args ...any) pgx.Row
},
) error {
	var serverTime time.Time
	asked := time.Now()
	if err := server.QueryRow(ctx, `SELECT clock_timestamp()`).Scan(&serverTime); err != nil {
		return fmt.Errorf("ask for the server's time: %w", err)
	}
	ahead := serverTime.Sub(asked.Add(time.Since(asked) / 2))
	if ahead.Abs() < tolerance {
		ahead = 0
	}
	if known := time.Duration(c.ahead.Load()); (ahead - known).Abs() >= tolerance {
		c.ahead.Store(int64(ahead))
	}
	return nil
}
