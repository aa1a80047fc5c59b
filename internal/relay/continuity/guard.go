// Package continuity makes sure that a stream has missed no rows, and reports those that it has missed.
//
// Package reconcile lists missed rows at a connection, before the stream's first event. So a check that finds a gap
// beside the running stream only has to make the stream connect again.
package continuity

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/operator/alert"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/relay/job"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Options configure a Guard.
type Options struct {
	Slot          *provision.Slot
	Continuity    *reconcile.Continuity
	Stream        *replication.Stream
	Cutover       outbox.LSN // where the stream ends because of a reshard; 0 for no end
	NamedOutboxes bool       // Tables can become outboxes while the relay runs.
	Leased        bool       // Other processes may have the other shards.
	// Changed is sent after each of the SweepTopics.
	Changed wakeup.Signal
	// CountLate is called with the number of rows that are sent from their table.
	CountLate func(rows int64)
	Alerts    *alert.Notifier
	Log       zerolog.Logger
}

// Guard watches the stream of one slot. The stream calls Connect, StreamStarts, Reads and Disconnected. Periodic jobs
// call Verify, FollowOutboxes, Sweep and DeleteSettledBacklog.
type Guard struct {
	o Options

	mu          sync.Mutex      // serializes the checks
	streaming   bool            // The gap of the current connection is closed.
	connected   context.Context // ends when that connection is lost
	retryOutbox map[string]failedOutbox

	disconnect  context.CancelFunc // ends connected; only for the stream's goroutine
	sweepTarget int64              // Sweep must search the rows of earlier transactions; only for its goroutine

	restarting atomic.Bool  // A check has asked for a new connection, which has not begun to stream yet.
	reported   atomic.Int64 // rows, as last counted
	symptoms   atomic.Value // see Symptoms
	settledAt  atomic.Int64 // Unix nanoseconds
}

// NewGuard returns the Guard of a stream that is not connected.
func NewGuard(o Options) *Guard { return &Guard{o: o, retryOutbox: make(map[string]failedOutbox)} }

// Connect returns the gap between the slot's last stream and a connection that has just got the slot.
func (g *Guard) Connect(ctx context.Context) (replication.Gap, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if err := g.o.Slot.Registry.Adopt(ctx, false); err != nil {
		return nil, err
	}
	g.addOutboxes(ctx)
	found, err := g.o.Continuity.Connect(ctx, g.o.Cutover != 0)
	return reportingGap{found, g}, err
}

// reportingGap reports the result of closing a reconcile.Gap. It implements replication.Gap.
type reportingGap struct {
	*reconcile.Gap
	guard *Guard
}

// Close implements replication.Gap.
func (g reportingGap) Close(ctx context.Context) error {
	report, err := g.Gap.Close(ctx)
	if errors.Is(err, reconcile.ErrMissedRows) {
		return fmt.Errorf("%w: %w", replication.ErrSlotLost, err)
	}
	g.guard.report(report)
	return err
}

// StreamStarts is called when a connection begins to stream.
func (g *Guard) StreamStarts() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.streaming = true
	g.connected, g.disconnect = context.WithCancel(context.Background())
	g.restarting.Store(false)
}

// Disconnected saves the last position of a connection that has ended in an orderly way.
func (g *Guard) Disconnected(ctx context.Context, confirmed outbox.LSN, orderly bool) {
	// A check may wait for hours on a connection that the network has dropped too, and it holds the lock.
	if !orderly && g.disconnect != nil {
		g.disconnect()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.streaming = false
	g.o.Continuity.Stopped(confirmed)
	if !orderly {
		return
	}
	g.deleteBacklog(ctx, confirmed)
	if err := g.o.Continuity.SaveStop(ctx); err != nil {
		g.o.Log.Warn().Err(err).Msg("could not save the stream's last position; the next connection checks for missed rows")
	}
}

// NoteSettled is called when events were settled.
func (g *Guard) NoteSettled() { g.settledAt.Store(time.Now().UnixNano()) }

// Verify checks the running stream and saves its position. The job runs again until the saved position covers the
// settled events, and while a new outbox waits to be added. With shards, the sweep in another process needs that
// position.
func (g *Guard) Verify(ctx context.Context) error {
	status := g.o.Stream.Status()
	unconfirmed := status.InFlight > 0 || time.Since(time.Unix(0, g.settledAt.Load())) < time.Second
	err := g.verify(ctx, g.o.Slot.Provision.Shard.First())
	g.mu.Lock()
	defer g.mu.Unlock()
	return job.UnfinishedIf(unconfirmed || status.Confirmed == 0 || len(g.retryOutbox) > 0 || g.o.Leased, err)
}

// FollowOutboxes adds new outboxes, and makes the stream read them, sooner than Verify would.
func (g *Guard) FollowOutboxes(ctx context.Context) error {
	return g.verify(ctx, g.o.Slot.Provision.Shard.First())
}

// Reads reports whether the stream may go on with an event of an outbox. The table may have become an outbox since the
// last check, and then its earlier rows come first.
func (g *Guard) Reads(ctx context.Context, outboxName string) (bool, error) {
	if g.o.Continuity.IsVerified(outboxName) {
		return true, nil
	}
	err := g.verify(ctx, true)
	return !g.restarting.Load(), err
}

// verify saves the stream's position, or restarts the stream if it may have missed rows.
func (g *Guard) verify(ctx context.Context, addsOutboxes bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.streaming || g.restarting.Load() || g.o.Cutover != 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.connected, cancel)()
	if addsOutboxes && g.o.NamedOutboxes {
		g.addOutboxes(ctx)
	}
	ok, report, err := g.o.Continuity.Verify(ctx, g.o.Stream.Status().Confirmed)
	if err != nil && g.connected.Err() != nil {
		return nil // The next connection checks again.
	}
	if err != nil && !errors.Is(err, slotstate.ErrNotStreamer) {
		return err
	}
	if err == nil && ok {
		g.report(report)
		return nil
	}
	g.o.Log.Info().Str("slot", g.o.Slot.Name()).Msg("the stream may lack rows; connecting again to reconcile it")
	g.restarting.Store(true)
	g.o.Stream.Restart()
	return nil
}
