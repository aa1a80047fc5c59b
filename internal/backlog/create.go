package backlog

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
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

// creationTimeout bounds the open transactions that a new slot waits for.
const creationTimeout = 12 * time.Hour

func (b *Backlog) create(ctx context.Context, replication *postgres.Connector, failover, withRows bool) error {
	ctx = postgres.WithLimit(ctx, statementTimeout)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.prepare(ctx, withRows); err != nil {
		return err
	}
	conn, err := postgres.Connect(ctx, replication)
	if err != nil {
		return fmt.Errorf("open replication connection: %w", err)
	}
	defer conn.Close(context.WithoutCancel(ctx)) // the snapshot is valid until the next command of this connection
	options := "EXPORT_SNAPSHOT"
	if failover {
		options = "(SNAPSHOT 'export', FAILOVER)"
	}
	creating, cancel := context.WithTimeout(ctx, creationTimeout)
	defer cancel()
	command := fmt.Sprintf(`CREATE_REPLICATION_SLOT "%s" LOGICAL pgoutput %s`, b.o.Slot, options)
	slot, err := pglogrepl.ParseCreateReplicationSlot(conn.Exec(creating, command))
	if err != nil {
		return err
	}
	if err := b.base.Scan(slot.ConsistentPoint); err != nil {
		return fmt.Errorf("the slot's first position: %w", err)
	}
	b.base--
	b.until, b.rows, b.next, b.parts = b.base, 0, 0, nil
	return b.listAt(ctx, slot.SnapshotName, withRows)
}

// prepare saves that the slot is being created, and clears its backlog. If the creation is interrupted, the slot has to
// be created again, because it looks like one that has lost its backlog.
func (b *Backlog) prepare(ctx context.Context, withRows bool) error {
	obsolete := b.own()
	if withRows && b.o.Shard.Whole() {
		obsolete += ` OR b.slot_name = '` + newOutboxes + `'` // the slot's own snapshot sees their rows
	}
	return b.guarded(ctx, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `DELETE FROM `+b.table+` b WHERE `+obsolete); err != nil {
			return fmt.Errorf("clear the backlog: %w", err)
		}
		return postgres.Exec(ctx, tx, "save that the slot is being created", `INSERT INTO `+b.state+` (slot_name, making)
			VALUES ($1, true) ON CONFLICT (slot_name) DO UPDATE SET making = true, finished_at = NULL`, b.o.Slot)
	})
}

// listAt lists what the slot's snapshot sees, and then allows the slot to be used.
func (b *Backlog) listAt(ctx context.Context, snapshot string, withRows bool) error {
	if withRows { // in a transaction of its own, because that of the snapshot sees the past
		if err := pgx.BeginFunc(ctx, b.o.Database, func(tx pgx.Tx) error { return b.moveParked(ctx, tx) }); err != nil {
			return err
		}
	}
	err := pgx.BeginFunc(ctx, b.o.Database, func(tx pgx.Tx) error {
		err := postgres.Exec(ctx, tx, "import the snapshot",
			`SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT `+catalog.Literal(snapshot))
		if err == nil && withRows {
			err = b.listRows(ctx, tx)
		}
		if err != nil {
			return err
		}
		return b.saveState(ctx, tx, true)
	})
	if err != nil {
		return err
	}
	// The transaction above sees the database as of the slot's beginning, so its guard could not see whether the slot
	// is still wanted.
	err = b.guarded(ctx, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `UPDATE `+b.state+` SET making = false WHERE slot_name = $1`, b.o.Slot)
		return err
	})
	return postgres.Failed(fmt.Sprintf("complete slot %q", b.o.Slot), err)
}

// DropSlot deletes what is saved about the slot, if the guard allows that. drop drops the slot itself, in the same
// transaction.
func (b *Backlog) DropSlot(ctx context.Context, drop func(tx pgx.Tx) error) error {
	return b.guarded(ctx, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, `DELETE FROM `+b.state+` WHERE slot_name = $1`, b.o.Slot)
		if err == nil {
			_, err = tx.Exec(ctx, `DELETE FROM `+b.table+` b WHERE `+b.own())
		}
		if err != nil {
			return fmt.Errorf("delete the state of slot %q: %w", b.o.Slot, err)
		}
		return drop(tx)
	})
}
