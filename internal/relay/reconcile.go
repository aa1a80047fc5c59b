package relay

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cdc-relay/cdc-relay/dispatcher"
	"github.com/cdc-relay/cdc-relay/internal/lib/wakeup"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// The reconciler lists missed rows at a connection, before the stream's first event. So a check that finds a gap
// beside the running stream only has to make it connect again.

// continuity serializes the checks of the stream.
type continuity struct {
	sync.Mutex
	streaming bool            // The gap of the current connection is closed.
	connected context.Context // It ends when that connection is lost.
	// disconnect ends connected. It belongs to the stream's goroutine, which calls it without the lock.
	disconnect context.CancelFunc

	restarting atomic.Bool  // A check has asked for a new connection, which has not begun to stream yet.
	forgotten  atomic.Int64 // rows, as last counted
}

// NewTableInterval is how often a relay with named outboxes looks for tables that have become one.
const NewTableInterval = 2 * time.Second

// Connected implements replication.Relay.
func (r *Relay) Connected(ctx context.Context) (replication.Gap, error) {
	if err := r.checkShards(ctx); err != nil {
		return nil, err
	}
	if err := r.noteServer(ctx); err != nil {
		return nil, err
	}
	r.continuity.Lock()
	defer r.continuity.Unlock()
	reconciler := r.o.Slot.Reconciler
	if err := reconciler.Adopt(ctx, false); err != nil {
		return nil, err
	}
	r.addOutboxes(ctx)
	found, err := reconciler.Connect(ctx, r.o.Stream.Until != 0)
	return gap{found, r}, err
}

// gap reports the result of closing a reconcile.Gap. It implements replication.Gap.
type gap struct {
	*reconcile.Gap
	relay *Relay
}

// Close implements replication.Gap.
func (g gap) Close(ctx context.Context) error {
	report, err := g.Gap.Close(ctx)
	if errors.Is(err, reconcile.ErrMissedRows) {
		return fmt.Errorf("%w: %w", replication.ErrSlotLost, err)
	}
	g.relay.report(report)
	return err
}

// beginVerifying is called when a connection begins to stream.
func (r *Relay) beginVerifying() {
	r.continuity.Lock()
	defer r.continuity.Unlock()
	r.continuity.streaming = true
	r.continuity.connected, r.continuity.disconnect = context.WithCancel(context.Background())
	r.continuity.restarting.Store(false)
}

// Disconnected implements replication.Relay.
func (r *Relay) Disconnected(ctx context.Context, confirmed outbox.LSN, orderly bool) {
	// A check may wait for hours on a connection that the network has dropped too, and it holds the lock.
	if !orderly && r.continuity.disconnect != nil {
		r.continuity.disconnect()
	}
	r.continuity.Lock()
	defer r.continuity.Unlock()
	r.continuity.streaming = false
	r.o.Slot.Reconciler.Stopped(confirmed)
	if !orderly {
		return
	}
	r.deleteBacklog(ctx, confirmed)
	if err := r.o.Slot.Reconciler.SaveStop(ctx, confirmed); err != nil {
		r.log.Warn().Err(err).Msg("could not save the stream's last position; the next connection checks for missed rows")
	}
}

// verifyStream checks the running stream and saves its position. It runs again until the saved position covers the
// settled events, and while a new outbox waits to be added. With shards, the sweep in another process may wait for it.
func (r *Relay) verifyStream(ctx context.Context) error {
	status := r.stream.Status()
	unconfirmed := status.InFlight > 0 || time.Since(time.Unix(0, r.settledAt.Load())) < time.Second
	err := r.verify(ctx, r.Shard().First())
	r.continuity.Lock()
	defer r.continuity.Unlock()
	return unfinishedIf(unconfirmed || status.Confirmed == 0 || len(r.retryOutbox) > 0 || r.isLeased(), err)
}

// Reads implements replication.Relay. The table of an event may have become an outbox since the last check.
func (r *Relay) Reads(ctx context.Context, outboxName string) (bool, error) {
	if r.o.Slot.Reconciler.IsVerified(outboxName) {
		return true, nil
	}
	err := r.verify(ctx, true)
	return !r.continuity.restarting.Load(), err
}

// verify saves the stream's position, or restarts the stream if it may have missed rows.
func (r *Relay) verify(ctx context.Context, addsOutboxes bool) error {
	r.continuity.Lock()
	defer r.continuity.Unlock()
	if !r.continuity.streaming || r.continuity.restarting.Load() || r.o.Stream.Until != 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(r.continuity.connected, cancel)()
	if addsOutboxes && r.o.NamedOutboxes {
		r.addOutboxes(ctx)
	}
	ok, report, err := r.o.Slot.Reconciler.Verify(ctx, r.stream.Status().Confirmed)
	if err != nil && r.continuity.connected.Err() != nil {
		return nil // The next connection checks again.
	}
	if err != nil && !errors.Is(err, reconcile.ErrNotStreamer) {
		return err
	}
	if err == nil && ok {
		r.report(report)
		return nil
	}
	r.log.Info().Str("slot", r.o.Slot.Name()).Msg("the stream may lack rows; connecting again to reconcile it")
	r.continuity.restarting.Store(true)
	r.stream.Restart()
	return nil
}

// sweepTopics are the changes after which an outbox may have missed rows, or fewer forgotten ones.
var sweepTopics = []string{topicOutbox, topicCatalog, topicParked, topicReplays}

// sweepState belongs to the job that calls sweep.
type sweepState struct {
	changed wakeup.Signal // of sweepTopics
	target  int64         // The rows of earlier transactions must be searched.
}

// sweep searches the outboxes for rows that all slots have passed. It runs again until a search has covered the last
// change: that takes two runs, or longer while an older transaction is open.
func (r *Relay) sweep(ctx context.Context) error {
	changed := r.sweeping.changed.Take()
	err := r.verify(ctx, false) // The search waits until the saved position has passed its horizon.
	var found reconcile.Swept
	if err == nil {
		found, err = r.o.Slot.Reconciler.Sweep(ctx)
	}
	if changed && err != nil {
		r.sweeping.changed.Send()
	} else if changed || r.sweeping.target == 0 {
		r.sweeping.target = found.Next
	}
	if !found.Done {
		return unfinishedIf(true, err)
	}
	if before := r.continuity.forgotten.Swap(found.Reported); found.Reported > before {
		r.alertGap(fmt.Sprintf("the slot has passed %d outbox rows that are not settled, and that the relay "+
			"doesn't send by itself (try: %s)", found.Reported, provision.ReportedHint))
	}
	if found.Before < r.sweeping.target {
		return unfinishedIf(true, err)
	}
	r.sweeping.target = 0
	return err
}

// report logs and alerts the result of a check.
func (r *Relay) report(found reconcile.Report) {
	slot := r.o.Slot.Name()
	r.metrics.Late(found.Late + found.Requested)
	if found.Listed > 0 {
		r.log.Warn().Str("slot", slot).Int64("rows", found.Listed).Int64("late", found.Late).Str("reason", found.Reason).
			Msg("the stream lacks rows; sending the unsettled rows from the table")
	}
	skipped := provision.Skipped{
		Slot: slot, From: found.From, Until: found.Until, Reason: found.Reason, Tables: found.Tables,
		Messages: found.Messages,
	}
	if found.Until != 0 {
		AlertSkipped(r.log, r.o.Alerts)(skipped)
	} else if found.Late > 0 {
		r.alertGap(fmt.Sprintf("%d rows are sent late, because %s", found.Late, found.Reason))
	}
}

func (r *Relay) alertGap(reason string) {
	r.log.Error().Str("slot", r.o.Slot.Name()).Msg(reason)
	r.alertSlot(alert.Forgotten, "", reason)
}

// IsReconciling reports whether rows that the stream lacks are about to be sent, or are being sent.
func (r *Relay) IsReconciling() bool {
	reconciler := r.o.Slot.Reconciler
	return r.IsStreaming() &&
		(r.continuity.restarting.Load() || reconciler.Rows() > 0 && r.stream.Status().Confirmed < reconciler.Until())
}

// deliversOutbox reports whether the relay has a destination besides the queue that wakes the inbox's workers.
func (r *Relay) deliversOutbox(s Settings) bool {
	isForOutbox := func(d dispatcher.Destination) bool { return d.Name != outbox.InboxQueue }
	return r.o.Destinations != nil || slices.ContainsFunc(s.Destinations, isForOutbox)
}

// deleteSettledBacklog deletes the backlog once the slot has confirmed past it.
func (r *Relay) deleteSettledBacklog(ctx context.Context) error {
	r.continuity.Lock()
	defer r.continuity.Unlock()
	if r.continuity.streaming { // Otherwise the position may be from before the backlog.
		r.deleteBacklog(ctx, r.stream.Status().Confirmed)
	}
	return nil
}

func (r *Relay) deleteBacklog(ctx context.Context, confirmed outbox.LSN) {
	reconciler := r.o.Slot.Reconciler
	rows, until := reconciler.Rows(), reconciler.Until()
	if rows == 0 || confirmed < until {
		return
	}
	if err := reconciler.Finish(ctx, until); err != nil {
		r.log.Error().Err(err).Msg("could not delete the settled backlog; retrying")
		return
	}
	r.log.Info().Int64("rows", rows).Msg("the backlog is settled")
}
