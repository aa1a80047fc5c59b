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
func (b *Backlog) Create(ctx context.Context, replication *postgres.Connector, failover bool) error {
	return b.create(ctx, replication, failover, true)
}

// CreateEmpty creates a slot without a backlog, because another slot has it.
func (b *Backlog) CreateEmpty(ctx context.Context, replication *postgres.Connector, failover bool) error {
	return b.create(ctx, replication, failover, false)
}

func (b *Backlog) create(ctx context.Context, replication *postgres.Connector, failover, withRows bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.prepare(ctx, withRows); err != nil {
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
	command := fmt.Sprintf(`CREATE_REPLICATION_SLOT "%s" LOGICAL pgoutput %s`, b.o.Slot, options)
	done := postgres.Watch(ctx, conn)
	slot, err := pglogrepl.ParseCreateReplicationSlot(conn.Exec(ctx, command))
	done()
	if err != nil {
		return err
	}
	first, err := outbox.ParseLSN(slot.ConsistentPoint)
	if err != nil {
		return fmt.Errorf("read the slot's first position: %w", err)
	}
	b.base = outbox.TableLSNBefore(first)
	b.until, b.rows, b.next, b.parts = b.base.LSN(), 0, 0, nil
	return b.listAt(ctx, slot.SnapshotName, withRows)
}

// prepare saves that the slot is being created. If the creation is interrupted, the slot has to be created again,
// because it looks like a slot that has lost its backlog.
func (b *Backlog) prepare(ctx context.Context, withRows bool) error {
	return b.guarded(ctx, func(tx pgx.Tx) error {
		if err := b.clear(ctx, tx); err != nil || !withRows {
			return err
		}
		before, err := postgres.Get[map[string]reading](ctx, tx, "read the slot's sources",
			b.sql(`SELECT sources FROM {schema}.slot_state WHERE slot_name = $1`), b.o.Slot)
		if err != nil {
			return err
		}
		return b.updateRecords(ctx, tx, before)
	})
}

// clear deletes the backlog, and saves that the slot can't be streamed.
func (b *Backlog) clear(ctx context.Context, tx pgx.Tx) error {
	if _, err := tx.Exec(ctx, b.sql(`DELETE FROM {schema}.backlog b WHERE `+b.own())); err != nil {
		return fmt.Errorf("clear the backlog: %w", err)
	}
	return b.state(tx).BeginCreation(ctx)
}

// listAt lists the unsettled rows in the slot's snapshot, and then allows the slot to be used.
func (b *Backlog) listAt(ctx context.Context, snapshot string, withRows bool) error {
	if withRows { // The move needs its own transaction, because the transaction with the snapshot sees the past.
		move := func(tx pgx.Tx) error { return deadletter.MoveToFront(ctx, tx, b.o.Schema, b.o.Shard, b.base.LSN()) }
		if err := pgx.BeginFunc(ctx, b.o.Database, move); err != nil {
			return err
		}
	}
	var state slotstate.NewSlot
	err := pgx.BeginFunc(postgres.WithoutSnapshot(ctx), b.o.Database, func(tx pgx.Tx) error {
		err := postgres.Exec(ctx, tx, "import the snapshot",
			`SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT `+catalog.Literal(snapshot))
		if err != nil {
			return err
		}
		var listed listing
		sources, err := b.sources(ctx, tx)
		if err == nil && withRows {
			listed, err = b.listAll(ctx, tx, sources)
		}
		if err != nil {
			return err
		}
		state, err = b.finishListing(ctx, tx, sources, listed)
		return err
	})
	if err != nil {
		return err
	}
	// The transaction above sees the database as of the slot's beginning, so its guard could not see whether the slot
	// is still wanted. It could also not save the state if a running relay had updated that row meanwhile.
	return b.guarded(ctx, func(tx pgx.Tx) error { return b.state(tx).SaveNew(ctx, state) })
}

// listForeignSlot lists the backlog of a slot that a DBA has created. There is no snapshot of the slot's beginning, so
// the stream may have some of the rows too.
func (b *Backlog) listForeignSlot(ctx context.Context) error {
	return b.guarded(ctx, func(tx pgx.Tx) error {
		first, err := postgres.Get[outbox.LSN](ctx, tx, "read the slot's position",
			`SELECT confirmed_flush_lsn::text FROM pg_replication_slots WHERE slot_name = $1`, b.o.Slot)
		if err != nil {
			return err
		}
		b.base = outbox.TableLSNBefore(first)
		if err := deadletter.MoveToFront(ctx, tx, b.o.Schema, b.o.Shard, b.base.LSN()); err != nil {
			return err
		}
		sources, err := b.sources(ctx, tx)
		if err != nil {
			return err
		}
		listed, err := b.listAll(ctx, tx, sources)
		if err != nil {
			return err
		}
		// The position is read after the rows, so the stream contains none of these rows after it.
		if err := tx.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&b.until); err != nil {
			return fmt.Errorf("read the server's position: %w", err)
		}
		state, err := b.finishListing(ctx, tx, sources, listed)
		if err != nil {
			return err
		}
		return b.state(tx).SaveNew(ctx, state)
	})
}

// listAll lists the unsettled rows of the outboxes for a new slot.
func (b *Backlog) listAll(ctx context.Context, tx pgx.Tx, sources []source) (l listing, err error) {
	log, err := unsent.ReadLog(ctx, tx, b.o.Schema, b.o.DeliveryLog)
	if err != nil {
		return l, err
	}
	last, err := b.savedState(ctx, tx)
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
	searches, err = withoutIdleTables(ctx, tx, searches)
	if err != nil {
		return l, err
	}
	l.saved = last.finished()
	for _, s := range searches {
		switch {
		case s.occasion != unsent.FirstStart || s.table.Marked:
			err = b.list(ctx, tx, s, false, &l)
		case s.record.ID != "" && b.o.Shard.First():
			err = b.startNow(ctx, tx, s.source)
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

// finishListing saves which destinations exist, in the transaction that has listed the backlog. It returns the first
// state of the slot.
func (b *Backlog) finishListing(
	ctx context.Context, tx pgx.Tx, sources []source, l listing,
) (slotstate.NewSlot, error) {
	b.rows = l.rows
	state := slotstate.NewSlot{
		Backlog: l.backlogAt(b.base.LSN()), Until: b.until, Publication: b.o.Publication, Sources: encode(readings(sources)),
	}
	if err := tx.QueryRow(ctx, `SELECT now()`).Scan(&state.MadeAt); err != nil {
		return state, fmt.Errorf("read the time of the listing: %w", err)
	}
	return state, destination.TakeBase(ctx, tx, b.o.Schema, b.base.LSN().String())
}

// ResetSlot calls drop to drop a slot that is going to be created again, if the guard allows that. The saved state
// stays, so that an interruption isn't mistaken for a first start.
func (b *Backlog) ResetSlot(ctx context.Context, drop func(tx pgx.Tx) error) error {
	return b.guarded(ctx, func(tx pgx.Tx) error {
		if err := b.clear(ctx, tx); err != nil {
			return err
		}
		return drop(tx)
	})
}

// Retire ends the term of a slot's last leader, and so its claims, if the guard allows that. drop drops the slot, in
// the same transaction.
func (b *Backlog) Retire(ctx context.Context, drop func(tx pgx.Tx) error) error {
	return b.guarded(ctx, func(tx pgx.Tx) error {
		if err := b.state(tx).Retire(ctx); err != nil {
			return err
		}
		return drop(tx)
	})
}

// Delete deletes the saved state of a retired slot, if the guard allows that. drop drops the slot's publication, in the
// same transaction.
func (b *Backlog) Delete(ctx context.Context, drop func(tx pgx.Tx) error) error {
	return b.guarded(ctx, func(tx pgx.Tx) error {
		if err := b.state(tx).Delete(ctx); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, b.sql(`DELETE FROM {schema}.backlog b WHERE `+b.own())); err != nil {
			return fmt.Errorf("delete the backlog of slot %q: %w", b.o.Slot, err)
		}
		return drop(tx)
	})
}
