package reconcile

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/deadletter"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
	"github.com/cdc-relay/cdc-relay/internal/store/unsent"
)

// Create creates the slot, and lists its backlog by the snapshot at which the slot begins. It waits for all
// transactions that are open on the server, since the slot can't begin before they end.
//
// https://www.postgresql.org/docs/current/protocol-replication.html
func (r *Reconciler) Create(ctx context.Context, replication *postgres.Connector, failover bool) error {
	return r.create(ctx, replication, failover, true)
}

// CreateEmpty creates a slot without a backlog, because another slot has it.
func (r *Reconciler) CreateEmpty(ctx context.Context, replication *postgres.Connector, failover bool) error {
	return r.create(ctx, replication, failover, false)
}

func (r *Reconciler) create(ctx context.Context, replication *postgres.Connector, failover, withRows bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.SaveStop(ctx); err != nil {
		return err
	}
	if err := r.prepare(ctx, withRows); err != nil {
		return err
	}
	conn, err := postgres.Connect(ctx, replication)
	if err != nil {
		return fmt.Errorf("open replication connection: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx)) // The snapshot is valid until this connection's next command.
	options := "EXPORT_SNAPSHOT"
	if failover {
		options = "(SNAPSHOT 'export', FAILOVER)"
	}
	command := fmt.Sprintf(`CREATE_REPLICATION_SLOT "%s" LOGICAL pgoutput %s`, r.o.Slot, options)
	done := postgres.Watch(ctx, conn)
	slot, err := pglogrepl.ParseCreateReplicationSlot(conn.Exec(ctx, command))
	done()
	if err != nil {
		return err
	}
	first, err := pglogrepl.ParseLSN(slot.ConsistentPoint)
	if err != nil {
		return fmt.Errorf("read the slot's first position: %w", err)
	}
	r.base = outbox.TableLSNBefore(first)
	r.until, r.rows, r.next, r.parts = r.base.LSN(), 0, 0, nil
	return r.listAt(ctx, slot.SnapshotName, withRows)
}

// prepare saves that the slot is being created. If the creation is interrupted, the slot has to be created again,
// because it looks like a slot that has lost its backlog.
func (r *Reconciler) prepare(ctx context.Context, withRows bool) error {
	return r.guarded(ctx, func(tx pgx.Tx) error {
		if err := r.clear(ctx, tx); err != nil || !withRows {
			return err
		}
		before, err := postgres.Get[map[string]reading](ctx, tx, "read the slot's sources",
			r.sql(`SELECT sources FROM {schema}.slot_state WHERE slot_name = $1`), r.o.Slot)
		if err != nil {
			return err
		}
		return r.updateRecords(ctx, tx, before)
	})
}

// clear deletes the backlog, and saves that the slot can't be streamed.
func (r *Reconciler) clear(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, r.sql(`DELETE FROM {schema}.backlog b WHERE `+r.own())); err != nil {
		return fmt.Errorf("clear the backlog: %w", err)
	}
	return r.state(tx).BeginCreation(ctx)
}

// listAt lists the unsettled rows in the slot's snapshot, and then allows the slot to be used.
func (r *Reconciler) listAt(ctx context.Context, snapshot string, withRows bool) error {
	if withRows { // The move needs its own transaction, because the transaction with the snapshot sees the past.
		move := func(tx pgx.Tx) error { return deadletter.MoveToFront(ctx, tx, r.o.Schema, r.o.Shard, r.base.LSN()) }
		if err := pgx.BeginFunc(ctx, r.o.Database, move); err != nil {
			return err
		}
	}
	err := pgx.BeginFunc(postgres.WithoutSnapshot(ctx), r.o.Database, func(tx pgx.Tx) error {
		err := postgres.Exec(ctx, tx, "import the snapshot",
			`SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT `+catalog.Literal(snapshot))
		if err != nil {
			return err
		}
		var listed listing
		sources, err := r.sources(ctx, tx)
		if err == nil && withRows {
			listed, err = r.listAll(ctx, tx, sources)
		}
		if err != nil {
			return err
		}
		return r.saveNewSlot(ctx, tx, sources, listed, true)
	})
	if err != nil {
		return err
	}
	// The transaction above sees the database as of the slot's beginning, so its guard could not see whether the slot
	// is still wanted.
	return r.guarded(ctx, func(tx pgx.Tx) error { return r.state(tx).EndCreation(ctx) })
}

// listForeignSlot lists the backlog of a slot that a DBA has created. There is no snapshot of the slot's beginning, so
// the stream may have some of the rows too.
func (r *Reconciler) listForeignSlot(ctx context.Context) error {
	return r.guarded(ctx, func(tx pgx.Tx) error {
		first, err := postgres.Get[outbox.LSN](ctx, tx, "read the slot's position",
			`SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = $1`, r.o.Slot)
		if err != nil {
			return err
		}
		r.base = outbox.TableLSNBefore(first)
		if err := deadletter.MoveToFront(ctx, tx, r.o.Schema, r.o.Shard, r.base.LSN()); err != nil {
			return err
		}
		sources, err := r.sources(ctx, tx)
		if err != nil {
			return err
		}
		listed, err := r.listAll(ctx, tx, sources)
		if err != nil {
			return err
		}
		// The position is read after the rows, so the stream contains none of these rows after it.
		if err := tx.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&r.until); err != nil {
			return fmt.Errorf("read the server's position: %w", err)
		}
		return r.saveNewSlot(ctx, tx, sources, listed, false)
	})
}

// listAll lists the unsettled rows of the outboxes for a new slot.
func (r *Reconciler) listAll(ctx context.Context, tx pgx.Tx, sources []source) (l listing, err error) {
	log, err := unsent.ReadLog(ctx, tx, r.o.Schema, r.o.DeliveryLog)
	if err != nil {
		return l, err
	}
	last, err := r.savedState(ctx, tx)
	if err != nil && !errors.Is(err, slotstate.ErrNotStreamer) { // A slot that a DBA has created has no state.
		return l, err
	}
	// Once any outbox is registered, the unregistered outboxes wait for Register.
	someRegistered := slices.ContainsFunc(sources, func(s source) bool { return s.isTable() && s.record.ID != "" })
	var searches []search
	for _, s := range sources {
		if !s.isTable() || !s.readable || s.record.ID == "" && someRegistered {
			continue
		}
		found := newSlotSearch(s, last)
		if !log.Exists {
			found.occasion = unsent.FirstStart
		}
		searches = append(searches, found)
	}
	searches, err = withoutEmptyTables(ctx, tx, searches)
	if err != nil {
		return l, err
	}
	l.saved = last.finished()
	for _, s := range searches {
		switch {
		case s.occasion != unsent.FirstStart || s.table.Marked:
			err = r.list(ctx, tx, s, false, &l)
		case s.record.ID != "" && r.o.Shard.First():
			err = r.startNow(ctx, tx, s.source)
		}
		if err != nil {
			return l, err
		}
	}
	return l, nil
}

// newSlotSearch returns the search for the backlog of a slot that replaces one with the state last.
func newSlotSearch(s source, last saved) search {
	_, wasRead := last.Sources[s.record.ID]
	found := gapSearch(s, last.finished(), last.Sources != nil && !wasRead)
	found.anew = true
	return found
}

// saveNewSlot saves the state of the slot, and which destinations exist, in the transaction that lists the backlog.
// creating means that the slot can't be used yet.
func (r *Reconciler) saveNewSlot(ctx context.Context, tx pgx.Tx, sources []source, l listing, creating bool) error {
	r.rows = l.rows
	err := r.state(tx).SaveNew(ctx, slotstate.NewSlot{
		Backlog: l.backlogAt(r.base.LSN()), Until: r.until, Creating: creating, Publication: r.o.Publication,
		Sources: encode(readings(sources)),
	})
	if err != nil {
		return err
	}
	return destination.TakeBase(ctx, tx, r.o.Schema, r.base.LSN().String())
}

// ResetSlot calls drop to drop a slot that is going to be created again, if the guard allows that. The saved state
// stays, so that an interruption isn't mistaken for a first start.
func (r *Reconciler) ResetSlot(ctx context.Context, drop func(tx pgx.Tx) error) error {
	return r.guarded(ctx, func(tx pgx.Tx) error {
		if err := r.clear(ctx, tx); err != nil {
			return err
		}
		return drop(tx)
	})
}

// DropSlot deletes the saved state of a retired slot, if the guard allows that. drop drops the slot itself, in the
// same transaction.
func (r *Reconciler) DropSlot(ctx context.Context, drop func(tx pgx.Tx) error) error {
	return r.guarded(ctx, func(tx pgx.Tx) error {
		if err := r.state(tx).Delete(ctx); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, r.sql(`DELETE FROM {schema}.backlog b WHERE `+r.own())); err != nil {
			return fmt.Errorf("delete the backlog of slot %q: %w", r.o.Slot, err)
		}
		return drop(tx)
	})
}
