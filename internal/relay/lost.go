package relay

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/alert"
	"github.com/cdc-relay/cdc-relay/internal/backlog"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/waits"
	"github.com/cdc-relay/cdc-relay/internal/setup"
	"github.com/cdc-relay/cdc-relay/internal/sharding"
)

// RecreateSlot implements replication.Relay.
func (r *Relay) RecreateSlot(ctx context.Context, reason error) error {
	defer waits.Watch(ctx, r.o.Slot.Provision.Replication, waits.Patience, waits.Log(r.log))()
	ctx = postgres.WithLimit(ctx, setup.StatementTimeout)
	unlock, err := backlog.Lock(ctx, r.pool, r.o.Slot.Provision.Schema)
	if err != nil {
		return err
	}
	defer unlock()
	if err := r.checkShards(ctx); err != nil {
		return err // the slot isn't lost, but was dropped when the outbox was resharded
	}
	LogLost(r.log)(r.o.Slot.Name(), reason.Error())
	confirmed := r.stream.Status().Confirmed.String()
	err = r.o.Slot.Recreate(ctx)
	if errors.Is(err, sharding.ErrChanged) {
		r.leaveSlot()
		return errors.Join(err, r.o.Slot.Remove(ctx))
	}
	if err != nil {
		return err
	}
	return r.reportLostMessages(ctx, confirmed)
}

// reportLostMessages reports which logical messages are lost with a slot, because no table contains them. confirmed is
// the position up to which they were delivered. Only the relay that has streamed them knows it; otherwise it is 0/0,
// and the last checkpoint takes its place.
func (r *Relay) reportLostMessages(ctx context.Context, confirmed string) error {
	if !r.o.Messages {
		return nil
	}
	checkpoints := pgx.Identifier{r.o.Slot.Provision.Schema, "checkpoints"}.Sanitize()
	lostRange := `SELECT coalesce(nullif(@confirmed::text, '0/0'), (SELECT max(lsn)::text FROM ` + checkpoints + `),
			'0/0'),
			confirmed_flush_lsn::text
		FROM pg_replication_slots WHERE slot_name = @slot`
	var from, until string
	args := pgx.NamedArgs{"confirmed": confirmed, "slot": r.o.Slot.Name()}
	if err := r.pool.QueryRow(ctx, lostRange, args).Scan(&from, &until); err != nil {
		return fmt.Errorf("look up where the new slot begins: %w", err)
	}
	reason := fmt.Sprintf("what was written without a table from %s to %s, and not delivered, is lost", from, until)
	r.log.Error().Str("slot", r.o.Slot.Name()).Str("from", from).Str("until", until).Msg(reason)
	r.alertSlot(alert.Lost, "messages from "+from+" to "+until, reason)
	return nil
}
