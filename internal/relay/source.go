package relay

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/rs/zerolog"

	"github.com/cdc-relay/cdc-relay/decoder"
	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/postgres/waits"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/reconcile"
	"github.com/cdc-relay/cdc-relay/internal/relay/replication"
	"github.com/cdc-relay/cdc-relay/internal/store/sharding"
	"github.com/cdc-relay/cdc-relay/internal/telemetry/alert"
)

// statementTimeout is for statements over large tables beside the stream.
const statementTimeout = 10 * time.Minute

// Sources implements replication.Relay. Only the stream may call it: the reconciler keeps what BeforeConnect finds for
// the connection that follows.
func (r *Relay) Sources(ctx context.Context) (decoder.Sources, error) {
	sources, err := r.checkedSources(ctx)
	if err != nil {
		return sources, err
	}
	return sources, r.o.Slot.Reconciler.BeforeConnect(ctx)
}

// checkedSources checks the outbox and the slot, and returns the sources of events.
func (r *Relay) checkedSources(ctx context.Context) (decoder.Sources, error) {
	options := r.o.Slot.Provision
	oid, err := provision.CheckOutbox(ctx, r.pool, options)
	if errors.Is(err, provision.ErrUnpublished) {
		return decoder.Sources{}, fmt.Errorf("%w (try: %s)", err, hint.Of(err))
	}
	if err != nil {
		return decoder.Sources{}, err
	}
	if err := provision.CheckSecurity(ctx, r.pool, options); err != nil {
		return decoder.Sources{}, err
	}
	if err := r.checkUsable(ctx); err != nil {
		return decoder.Sources{}, err
	}
	oids, err := provision.OtherOutboxOIDs(ctx, r.pool, options)
	if err != nil {
		return decoder.Sources{}, fmt.Errorf("%w (try: %s)", err, hint.Of(err))
	}
	oids[options.Table.Name] = oid
	return r.o.Sources(oids), nil
}

// checkUsable returns ErrSlotLost if the saved state forbids streaming the slot.
func (r *Relay) checkUsable(ctx context.Context) error {
	slot := r.o.Slot.Reconciler
	state, err := slot.State(ctx)
	if err != nil {
		return err
	}
	if state.Phase == sharding.PhaseCreating {
		if creating, err := slot.IsBeingCreated(ctx); err != nil || creating {
			return errors.Join(reconcile.ErrCreating, err)
		}
		if state, err = slot.State(ctx); err != nil { // It may have been completed between the two queries.
			return err
		}
	}
	if reason := provision.SavedLoss(state); reason != "" {
		return fmt.Errorf("%w: %s", replication.ErrSlotLost, reason)
	}
	return nil
}

// Readable implements replication.Relay.
func (r *Relay) Readable(ctx context.Context) error {
	return provision.CheckReadable(ctx, r.pool, r.o.Slot.Provision)
}

// Filtered implements replication.Relay.
func (r *Relay) Filtered(ctx context.Context) (bool, error) {
	filtered, err := provision.HasRowFilter(ctx, r.pool, r.o.Slot.Provision)
	if r.o.Stream.Until != 0 && errors.Is(err, provision.ErrOtherShard) {
		return true, nil // The publication has the next shards, but at the slot's position it still had this one.
	}
	return filtered, err
}

// noteServer records which server is streamed from.
func (r *Relay) noteServer(ctx context.Context) error {
	id, err := identity.Note(ctx, r.pool, r.o.Slot.Provision.Schema)
	if err == nil {
		r.o.ServerID.Store(id)
	}
	return err
}

// StreamStarts implements replication.Relay.
func (r *Relay) StreamStarts(ctx context.Context) error {
	var serverEnd outbox.LSN
	if err := r.pool.QueryRow(ctx, `SELECT pg_current_wal_flush_lsn()::text`).Scan(&serverEnd); err != nil {
		return fmt.Errorf("read the server's position: %w", err)
	}
	r.resume.CheckUntil(max(serverEnd, r.o.Slot.Reconciler.Until()))
	if _, err := r.erasures.Load(ctx); err != nil {
		return err
	}
	r.adoptLetters(ctx)
	if err := r.o.DeadLetters.Unblock(ctx); err != nil {
		return err
	}
	if err := r.dispatcher.LoadParked(ctx); err != nil {
		return err
	}
	r.beginVerifying()
	if s := r.stream.Status(); s.Sessions > 0 || s.State == replication.Standby {
		r.o.Reconnected.Send()
	}
	r.o.Topics.PublishAll()
	return nil
}

// checkShards returns sharding.ErrChanged, and stops the relay, if the outbox was resharded. While the slot is
// streamed the answer stays true, because a reshard waits until all streams have stopped.
func (r *Relay) checkShards(ctx context.Context) error {
	layout, err := r.o.Slot.Shards.Layout(ctx)
	if err != nil {
		return err
	}
	stopping := layout.Stopping && layout.Cutover == 0
	if layout.Shards != max(1, r.o.Slot.Provision.Shard.Of) || layout.Cutover != r.o.Stream.Until || stopping {
		r.leaveSlot()
		return sharding.ErrChanged
	}
	return nil
}

// LastCutover implements replication.Relay.
func (r *Relay) LastCutover(ctx context.Context) (outbox.LSN, error) {
	return r.o.Slot.Shards.LastCutover(ctx, r.o.Slot.Name())
}

// checkOutbox reconnects if the stream no longer carries the outbox. The stream itself doesn't show that the table was
// renamed, or removed from the publication.
func (r *Relay) checkOutbox(ctx context.Context) error {
	_, err := r.checkedSources(ctx)
	if errors.Is(err, provision.ErrUnpublished) || errors.Is(err, replication.ErrSlotLost) || hint.Of(err) != "" {
		r.stream.Yield(hint.Text(err))
		return errUnfinished // The next connection logs the cause.
	}
	return err
}

// readHeldSlot reads the WAL that a checkpoint's slot holds, for a replay. It closes events.
func (r *Relay) readHeldSlot(ctx context.Context, slot string, until outbox.LSN, events chan<- *outbox.Event) error {
	sources, err := r.checkedSources(ctx)
	if err != nil {
		close(events)
		return err
	}
	return replication.Reread(ctx, replication.RereadOptions{
		Config: r.o.Stream.Config, Slot: slot, Publication: r.o.Slot.Provision.BasePublication, Sources: sources,
		Database: r.pool, Until: until, Events: events,
	})
}

// Stuck implements replication.Relay.
func (r *Relay) Stuck(s replication.Stuck) {
	r.alertSlot(alert.Stalled, "transaction "+s.LSN.String(), s.Reason)
}

// RecreateSlot implements replication.Relay.
func (r *Relay) RecreateSlot(ctx context.Context, reason error) error {
	defer waits.Watch(ctx, r.o.Slot.Pool.Replication(), waits.Patience, waits.Log(r.log))()
	ctx = postgres.WithLimit(ctx, provision.StatementTimeout)
	unlock, err := reconcile.Lock(ctx, r.pool, r.o.Slot.Provision.Schema)
	if err != nil {
		return err
	}
	defer unlock()
	if err := r.checkShards(ctx); err != nil {
		return err // the slot isn't lost, but was dropped when the outbox was resharded
	}
	LogLost(r.log)(r.o.Slot.Name(), reason.Error())
	err = r.o.Slot.Recreate(ctx, r.stream.Status().Confirmed)
	if errors.Is(err, sharding.ErrChanged) {
		r.leaveSlot()
		return errors.Join(err, r.o.Slot.Remove(ctx))
	}
	return err
}

// AlertSkipped returns a function that logs and alerts which part of the WAL no stream has read.
func AlertSkipped(log zerolog.Logger, alerts *alert.Notifier) func(provision.Skipped) {
	return func(s provision.Skipped) {
		notify := func(kind alert.Kind, events, reason string) {
			log.Error().Str("slot", s.Slot).Stringer("from", s.From).Stringer("until", s.Until).Msg(reason)
			object := fmt.Sprintf("%s from %s to %s", events, s.From, s.Until)
			alerts.Notify(alert.Notice{Kind: kind, Subject: s.Slot, EventID: object, Reason: reason})
		}
		if s.Messages {
			notify(alert.Lost, "messages", s.DescribeMessages())
		}
		if len(s.Tables) > 0 {
			notify(alert.Forgotten, "rows", s.DescribeRows())
		}
	}
}
