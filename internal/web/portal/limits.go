package portal

import (
	"context"
	"errors"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
)

// A tenant's budget is counted in reads.
const (
	budgetPerSecond = 10
	budgetBurst     = 600
	actionCost      = 10

	// databaseTurns is how many requests use the database at a time. Status and metrics share the same connections.
	databaseTurns = 2
	// forgetAfter is long enough for a budget to fill up, and for every request to end.
	forgetAfter = 5 * time.Minute
)

var (
	errTooManyRequests = errors.New("too many requests; please wait a moment")
	errExporting       = errors.New("another export is under way; please wait until it has ended")
)

// limits keep one tenant from slowing down the others, and all tenants from slowing down the relay.
type limits struct {
	database *semaphore.Weighted

	mu      sync.Mutex
	tenants map[string]*tenantLimits
	swept   time.Time
}

type tenantLimits struct {
	budget *rate.Limiter
	turn   *semaphore.Weighted // Only one request of a tenant uses the database, or waits for it.
	used   time.Time

	isExporting atomic.Bool
}

func newLimits() *limits {
	return &limits{database: semaphore.NewWeighted(databaseTurns), tenants: make(map[string]*tenantLimits)}
}

// admit charges a request to its tenant, and waits for its turn. release may be called more than once.
func (l *limits) admit(ctx context.Context, tenant string, cost int, now time.Time) (release func(), err error) {
	t := l.of(tenant, now)
	if !t.budget.AllowN(now, cost) {
		return nil, errTooManyRequests
	}
	if err := t.turn.Acquire(ctx, 1); err != nil {
		return nil, errTooManyRequests
	}
	if err := l.database.Acquire(ctx, 1); err != nil {
		t.turn.Release(1)
		return nil, err
	}
	return sync.OnceFunc(func() {
		l.database.Release(1)
		t.turn.Release(1)
	}), nil
}

// beginExport charges an export like an action. A tenant has one at a time, since each has thousands of rows in memory.
func (l *limits) beginExport(tenant string, now time.Time) (finish func(), err error) {
	t := l.of(tenant, now)
	switch {
	case !t.budget.AllowN(now, actionCost):
		return nil, errTooManyRequests
	case t.isExporting.Swap(true):
		return nil, errExporting
	}
	return func() { t.isExporting.Store(false) }, nil
}

func (l *limits) of(tenant string, now time.Time) *tenantLimits {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.swept) > forgetAfter {
		maps.DeleteFunc(l.tenants, func(_ string, t *tenantLimits) bool {
			return now.Sub(t.used) > forgetAfter && !t.isExporting.Load()
		})
		l.swept = now
	}
	t := l.tenants[tenant]
	if t == nil {
		t = &tenantLimits{budget: rate.NewLimiter(budgetPerSecond, budgetBurst), turn: semaphore.NewWeighted(1)}
		l.tenants[tenant] = t
	}
	t.used = now
	return t
}
