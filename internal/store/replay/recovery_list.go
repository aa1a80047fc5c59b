package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/backoff"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

const (
	// listLimit bounds the search for a recovery's rows, because other recoveries wait for the search.
	listLimit = 5 * time.Minute
	// letterBatch limits the dead letters that one transaction retries, because the settler waits for the transaction.
	// letterPause follows each transaction.
	letterBatch = 500
	letterPause = 100 * time.Millisecond
)

// prepareRecovery checks that a recovery may proceed. The first call also lists the job's rows, and retries the
// destination's other parked and dead events. After a crash between these two steps, the next call repeats both.
func (r *run) prepareRecovery(ctx context.Context, wants Wants) error {
	s, job := r.store, r.job
	active, err := postgres.Get[bool](ctx, s.o.Database, "read the state of the destination",
		r.store.sql(`SELECT EXISTS (SELECT FROM {schema}.destinations WHERE id = $1 AND state = 'ACTIVE')`),
		job.recipients[0])
	switch {
	case err != nil:
		return err
	case !active || wants.Tenant != job.tenant:
		return &PermanentError{errors.New("the destination is disabled or invalid")}
	case job.listed:
		return nil
	}
	list := recoveryList{store: s, job: job, wants: wants}
	err = r.runner.scanAlone(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, listLimit)
		defer cancel()
		return list.create(ctx)
	})
	// Unless the connection is the cause, the same expensive search would fail again without end.
	if err != nil && ctx.Err() == nil && !postgres.IsConnectionLost(err) {
		return &PermanentError{fmt.Errorf("list the missed events: %w", err)}
	}
	if err != nil {
		return err
	}
	retried, err := list.retryLetters(ctx, r.runner.o.Letters)
	if err != nil {
		return err
	}
	return postgres.Exec(ctx, s.o.Database, "record the list of recovery "+job.ID,
		r.store.sql(`UPDATE {schema}.replays SET retried = $2, shortfall = $3 WHERE id = $1`),
		job.ID, retried, list.shortfall)
}

// recoveryList has the outbox rows that a recovery sends.
type recoveryList struct {
	store     *Store
	job       *Job
	wants     Wants
	items     itemList
	shortfall Shortfall
}

// selects reports whether the recovery covers an event. The event needs only its types, not its payload.
func (l *recoveryList) selects(e *outbox.Event) bool { return l.job.matches(e) && l.wants.Selects(e) }

// create finds and stores the rows. As in createMissing, the job gets its position after the list is complete.
func (l *recoveryList) create(ctx context.Context) error {
	s, job := l.store, l.job
	if !s.o.DeliveryLog || s.o.Unstored {
		l.shortfall = Unavailable
	}
	if err := l.find(ctx); err != nil {
		return err
	}
	return pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, s.sql(`DELETE FROM {schema}.replay_items WHERE replay_id = $1`), job.ID); err != nil {
			return err
		}
		if err := s.saveItems(ctx, tx, job.ID, &l.items); err != nil {
			return err
		}
		return tx.QueryRow(ctx,
			s.sql(`UPDATE {schema}.replays SET total = $2, from_lsn = at, until_lsn = at, started_at = now(),
				system_id = `+identity.Current(s.o.Schema)+`
			FROM pg_current_wal_insert_lsn() at WHERE id = $1 RETURNING until_lsn::text, system_id`), job.ID, l.items.saved).
			Scan(&job.UntilLSN, &job.system)
	})
}

// find adds the missing rows to the list. No payload is read, so the destination's expression applies only when the
// rows are sent.
func (l *recoveryList) find(ctx context.Context) error {
	if !l.store.o.DeliveryLog {
		return nil
	}
	kept, err := l.store.kept(ctx)
	if err != nil {
		return err
	}
	lister := missingLister{
		store: l.store, filter: l.job.Filter, wants: l.wants, kept: kept, forCustomer: true,
		onUntimed: func() { l.shortfall = cmp.Or(l.shortfall, Unavailable) },
	}
	return lister.each(ctx, func(b missingBatch) error {
		for _, f := range b.rows {
			e := outbox.Event{Outbox: b.Table.Outbox, ID: f.ID, EventType: f.EventType, AggregateType: f.AggregateType}
			switch {
			case !l.selects(&e):
			case f.Action == unsent.Report && f.Age == unsent.Before:
				l.shortfall = cmp.Or(l.shortfall, Unavailable)
			case f.Action == unsent.Report:
			case len(l.items.ids) >= recoveryRows:
				l.shortfall = OverLimit
			default:
				l.items.add(e.Outbox, f)
			}
		}
		return nil
	})
}

// findLetters returns the parked events that wait for a later attempt, and the dead letters that are not in the list
// because their outbox rows are gone.
//
// If the list has reached its limit, findLetters leaves the dead letters to the next recovery. For example, the list
// ends at row 100,000, and row 100,002 has a dead letter. A retry of that dead letter would overtake row 100,001.
func (l *recoveryList) findLetters(ctx context.Context) (ids []int64, err error) {
	s := l.store
	rows, err := s.o.Database.Query(ctx, s.sql(`SELECT d.id, coalesce(d.event_type, ''), coalesce(d.aggregate_type, ''),
			coalesce(d.outbox, '') FROM {schema}.dead_letters d
		WHERE `+outbox.RecipientSQL("d")+` = @recipient AND d.state IN ('SCHEDULED', 'DEAD')
			AND greatest(d.committed_at, d.deliver_at) >= @since
			AND d.payload IS NOT NULL AND (d.state = 'DEAD' AND @whole OR d.next_attempt_at > now())
			AND NOT EXISTS (SELECT FROM {schema}.replay_items i WHERE i.replay_id = @replay AND i.outbox_id = d.outbox_id
				AND coalesce(i.outbox, '') = coalesce(d.outbox, ''))
		ORDER BY d.commit_lsn, d.tx_index`), pgx.NamedArgs{
		"recipient": l.job.recipients[0], "since": l.job.Since, "replay": l.job.ID, "whole": l.shortfall != OverLimit,
	})
	if err != nil {
		return nil, err
	}
	var id int64
	var e outbox.Event
	_, err = pgx.ForEachRow(rows, []any{&id, &e.EventType, &e.AggregateType, &e.Outbox}, func() error {
		switch {
		case !l.selects(&e):
		case len(ids) >= recoveryLetters:
			l.shortfall = OverLimit
		default:
			ids = append(ids, id)
		}
		return nil
	})
	return ids, err
}

// retryLetters makes the events of findLetters due, and returns their number.
func (l *recoveryList) retryLetters(ctx context.Context, letters *deadletter.Store) (total int, err error) {
	ids, err := l.findLetters(ctx)
	if err != nil {
		return 0, fmt.Errorf("find the parked and dead events: %w", err)
	}
	action := uuid.NewString() // With the job's own id, cancelling the job would delete the dead letters.
	for batch := range slices.Chunk(ids, letterBatch) {
		parked, err := letters.Retry(ctx, deadletter.Filter{IDs: batch}, action, letterBatch)
		if err != nil {
			return total, err
		}
		onlyDead := deadletter.Filter{IDs: batch, States: []deadletter.State{deadletter.Dead}}
		dead, err := letters.Replay(ctx, onlyDead, action, letterBatch)
		total += parked + dead
		if err != nil {
			return total, err
		}
		if err := backoff.Sleep(ctx, letterPause); err != nil {
			return total, err
		}
	}
	return total, nil
}
