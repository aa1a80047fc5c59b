package relay

import (
	"context"
	"errors"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/alert"
	"github.com/cdc-relay/cdc-relay/internal/hint"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/provision"
	"github.com/cdc-relay/cdc-relay/internal/sharding"
)

// A table can become an outbox while the relay runs. The rows that it contains by then are listed when it is added to
// the publication, and parked before the first event that the stream brings of it.

// watchArrivals adds tables that have become an outbox.
func (r *Relay) watchArrivals(ctx context.Context) error {
	retryAt := make(map[string]time.Time) // by outbox
	return repeat(ctx, 2*time.Second, func() {
		if !r.IsStreaming() {
			return
		}
		listed, listErr := r.o.Slot.Backlog.NewOutboxes(ctx)
		if listErr == nil {
			r.addEach(ctx, listed, retryAt, r.parkRowsOf)
		}
		arrived, err := provision.NewOutboxes(ctx, r.pool, r.o.Slot.Provision)
		if err := errors.Join(listErr, err); err != nil && ctx.Err() == nil {
			r.log.Warn().Err(err).Msg("looking for new outboxes failed")
		}
		r.addEach(ctx, arrived, retryAt, func(ctx context.Context, outbox string) error {
			err := r.o.Slot.AddOutbox(postgres.WithLimit(ctx, statementTimeout), outbox, LogStep(r.log))
			if errors.Is(err, sharding.ErrChanged) {
				return nil // the relay of the new shards does it
			}
			return err
		})
	})
}

// addEach calls do for each outbox. An outbox that fails is alerted once, and retried every minute.
func (r *Relay) addEach(
	ctx context.Context, outboxes []string, retryAt map[string]time.Time, do func(context.Context, string) error,
) {
	for _, outbox := range outboxes {
		if time.Now().Before(retryAt[outbox]) {
			continue
		}
		err := do(ctx, outbox)
		if err == nil || ctx.Err() != nil {
			delete(retryAt, outbox)
			continue
		}
		err = provision.Explain(err, r.o.Slot.Provision)
		if retryAt[outbox].IsZero() {
			r.o.Alerts.Notify(alert.Notice{Kind: alert.Waiting, Subject: outbox, EventID: outbox, Reason: hint.Text(err)})
		}
		retryAt[outbox] = time.Now().Add(time.Minute)
		r.log.Error().Err(err).Str("try", hint.Of(err)).Str("outbox", outbox).
			Msg("a new outbox could not be added: the rows that its table had are not sent")
	}
}

// Arrived implements replication.Relay. It parks the rows that the table had before, and the event then waits behind
// them.
func (r *Relay) Arrived(ctx context.Context, e *outbox.Event) error {
	if uint64(e.Position.Commit) < r.streamStart.Load() {
		return nil // StreamStarts has parked them
	}
	if err := r.parkReadableRows(ctx, e.Outbox); err != nil {
		return err
	}
	return r.dispatcher.LoadParked(postgres.WithLimit(ctx, statementTimeout), e.Outbox)
}

// parkListedRows parks the rows of all new outboxes.
func (r *Relay) parkListedRows(ctx context.Context) error {
	if !r.o.NamedOutboxes {
		return nil
	}
	listed, err := r.o.Slot.Backlog.NewOutboxes(ctx)
	if err != nil {
		return err
	}
	for _, outbox := range listed {
		if err := r.parkReadableRows(ctx, outbox); err != nil {
			return err
		}
	}
	return nil
}

// parkReadableRows is parkRowsOf, but ignores a table of a pattern that this role may not read, so that the others
// needn't wait. watchArrivals reports it, and parks its rows later, behind newer events.
func (r *Relay) parkReadableRows(ctx context.Context, outbox string) error {
	err := r.parkRowsOf(ctx, outbox)
	if t, _ := r.o.Slot.Outboxes.Of(outbox); t.Unreadable(err) {
		return nil
	}
	return err
}

func (r *Relay) parkRowsOf(ctx context.Context, outbox string) error {
	for {
		if more, err := r.parkBatch(ctx, outbox); err != nil || !more {
			return postgres.Failed("park the rows that outbox "+outbox+" had", err)
		}
	}
}

// parkBatch parks some rows in one transaction, and reports whether there were any.
func (r *Relay) parkBatch(ctx context.Context, name string) (some bool, err error) {
	const batch = 500
	tx, err := r.pool.Begin(ctx)
	if err != nil {
		return false, err
	}
	defer tx.Rollback(context.WithoutCancel(ctx)) // no effect after the commit
	events, some, err := r.o.Slot.Backlog.TakeRows(ctx, tx, name, batch)
	if err != nil || !some {
		return false, err
	}
	var outcomes []outbox.Outcome
	for _, e := range events {
		outcomes = append(outcomes, r.dispatcher.Park(e, "it was there before its table became an outbox")...)
	}
	err = r.o.DeadLetters.Record(ctx, tx, outcomes)
	if err == nil && r.o.Processed != nil {
		err = r.o.Processed.Record(ctx, tx, outcomes)
	}
	if err != nil {
		return false, err
	}
	return true, tx.Commit(ctx)
}
