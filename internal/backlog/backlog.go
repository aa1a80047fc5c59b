// Package backlog finds the outbox rows that the stream of a new slot can't contain: those that were there, unsettled,
// when the slot was created, at the first start or after a slot was lost. They are sent before the stream, in an order
// that keeps that of each aggregate as well as the rows show it.
//
// Create creates the slot and lists the backlog from one snapshot: the backlog has what the snapshot sees, and the
// stream has the rest. If a DBA has created the slot, there is no such snapshot. Then the backlog is listed
// when the slot is first streamed, and a row that both contain is recognized by its id.
//
// A table stores the ids and their order, so reading continues after a crash. The events have positions, by which the
// delivery log knows what was settled.
//
// The package starts no goroutine.
package backlog

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/destination"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/outboxtable"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/sharding"
)

// Options describe the slot and its outboxes.
type Options struct {
	Database *postgres.Pool
	Schema   string // of the relay's own tables
	Slot     string
	Shard    sharding.Shard // whose rows the slot carries
	Outboxes outboxtable.Set
	Part     int64 // bytes of a large outbox that one statement reads; 0 for 64 MB
	// Progress is called after each part of a large outbox that Skip has read; it may be nil.
	Progress func(done, of int)
	// Guard returns an error if the caller may no longer create or drop the slot, and keeps the answer valid until tx
	// ends. nil allows everything.
	Guard func(ctx context.Context, tx pgx.Tx) error
}

// Backlog is the backlog of one slot. It is safe for concurrent use.
type Backlog struct {
	o     Options
	state string // quoted names of tables
	table string

	mu    sync.Mutex
	base  outbox.LSN // of its events
	until outbox.LSN // the stream contains no row of the backlog after this
	rows  int64
	next  int64  // place of the next row to read
	parts []part // the rows of each table; nil until they are looked up
}

// New returns the backlog of a slot, not yet opened.
func New(o Options) *Backlog {
	b := &Backlog{o: o}
	b.state, b.table = b.name("slot_state"), b.name("backlog")
	return b
}

// name returns the quoted name of one of the relay's own tables.
func (b *Backlog) name(table string) string { return pgx.Identifier{b.o.Schema, table}.Sanitize() }

// guarded calls do in a transaction that the guard allows.
func (b *Backlog) guarded(ctx context.Context, do func(tx pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, b.o.Database, func(tx pgx.Tx) error {
		if b.o.Guard != nil {
			if err := b.o.Guard(ctx, tx); err != nil {
				return err
			}
		}
		return do(tx)
	})
}

// statementTimeout is for statements over the whole outbox.
const statementTimeout = 2 * time.Hour

// Open looks up the backlog of the slot, or lists it, and reads it from its start. A finished backlog has no rows.
func (b *Backlog) Open(ctx context.Context) error {
	ctx = postgres.WithLimit(ctx, statementTimeout)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.next, b.parts = 0, nil
	var finished, creating bool
	err := b.o.Database.QueryRow(ctx, `SELECT base_lsn::text, until_lsn::text, backlog_rows, finished_at IS NOT NULL,
		making FROM `+b.state+` WHERE slot_name = $1`, b.o.Slot).Scan(&b.base, &b.until, &b.rows, &finished, &creating)
	switch {
	case errors.Is(err, pgx.ErrNoRows):
		return postgres.Failed(fmt.Sprintf("list the backlog of slot %q", b.o.Slot), b.listLate(ctx))
	case err != nil:
		return fmt.Errorf("look up the state of slot %q: %w", b.o.Slot, err)
	case creating:
		b.rows = 0 // another process is listing them
		return fmt.Errorf("slot %q: %w", b.o.Slot, ErrCreating)
	case finished:
		b.rows = 0
	}
	return nil
}

// listLate lists the backlog of a slot that a DBA has created.
func (b *Backlog) listLate(ctx context.Context) error {
	return b.guarded(ctx, func(tx pgx.Tx) error {
		// One below the slot's position: every transaction of the stream comes after it.
		if err := tx.QueryRow(ctx, `SELECT (confirmed_flush_lsn - 1)::text FROM pg_replication_slots WHERE slot_name = $1`,
			b.o.Slot).Scan(&b.base); err != nil {
			return fmt.Errorf("read the slot's position: %w", err)
		}
		if err := b.moveParked(ctx, tx); err != nil {
			return err
		}
		if err := b.listRows(ctx, tx); err != nil {
			return err
		}
		// This is read after the rows, so the stream contains none of them from here on.
		if err := tx.QueryRow(ctx, `SELECT pg_current_wal_insert_lsn()::text`).Scan(&b.until); err != nil {
			return fmt.Errorf("read the server's position: %w", err)
		}
		return b.saveState(ctx, tx, false)
	})
}

// listRows lists the unsettled rows that the transaction sees, one table after the other: no aggregate has rows in two.
func (b *Backlog) listRows(ctx context.Context, tx pgx.Tx) error {
	b.rows = 0
	tables, err := b.o.Outboxes.Filled(ctx, tx)
	if err != nil {
		return err
	}
	for _, t := range tables {
		n, err := b.list(ctx, tx, t, b.rows, false)
		if err != nil {
			return err
		}
		b.rows += n
	}
	return nil
}

// saveState saves the state of the slot, and which destinations exist, in the transaction that lists the backlog.
// creating means that the slot can't be used yet.
func (b *Backlog) saveState(ctx context.Context, tx pgx.Tx, creating bool) error {
	_, err := tx.Exec(ctx, `INSERT INTO `+b.state+` AS s
			(slot_name, base_lsn, until_lsn, backlog_rows, finished_at, system_id, making)
		VALUES (@slot, @base::text::pg_lsn, @until::text::pg_lsn, @rows::bigint, CASE WHEN @rows::bigint = 0 THEN now() END,
			`+identity.Current(b.o.Schema)+`, @creating)
		ON CONFLICT (slot_name) DO UPDATE SET making = excluded.making, system_id = excluded.system_id,
			base_lsn = excluded.base_lsn, until_lsn = excluded.until_lsn,
			backlog_rows = excluded.backlog_rows, made_at = now(), finished_at = excluded.finished_at`,
		pgx.NamedArgs{"slot": b.o.Slot, "base": b.base, "until": b.until, "rows": b.rows, "creating": creating})
	if err != nil {
		return fmt.Errorf("save the state of the slot: %w", err)
	}
	return destination.TakeBase(ctx, tx, b.o.Schema, b.base.String())
}

// moveParked moves parked events before the slot's position, in their order, if some are after it. That happens when a
// database was restored on a server whose WAL begins earlier.
func (b *Backlog) moveParked(ctx context.Context, tx pgx.Tx) error {
	letters := b.name("dead_letters")
	return postgres.Exec(ctx, tx, "move parked events before the slot's position", `UPDATE `+letters+` d
		SET commit_lsn = '0/1'::pg_lsn + r.rank, system_id = `+identity.Current(b.o.Schema)+` FROM (
			SELECT id, dense_rank() OVER (ORDER BY commit_lsn)::numeric AS rank
			FROM `+letters+` WHERE state IN ('SCHEDULED', 'DEAD')) r
		WHERE d.id = r.id
		AND EXISTS (SELECT FROM `+letters+` WHERE state IN ('SCHEDULED', 'DEAD') AND commit_lsn > $1::text::pg_lsn)`,
		b.base)
}

// Owner returns the slot_name of the slot's rows in the backlog table. The only slot of an outbox has "", as in earlier
// releases, which may run at the same time.
func (b *Backlog) Owner() string {
	if b.o.Shard.Whole() {
		return ""
	}
	return b.o.Slot // checked to consist of letters, digits and _
}

// own is the condition of this slot's rows b of the backlog table.
func (b *Backlog) own() string { return "b.slot_name = '" + b.Owner() + "'" }

// ErrCreating means that the slot is being created, or that its creation was interrupted. It is unknown which rows its
// stream lacks.
var ErrCreating = errors.New("the slot and its backlog are being created")

// creationLock is held while a slot is dropped, or created together with its backlog.
const creationLock = 0x63646330 // "cdc0"

// Lock waits until no other process creates slots, and prevents it until unlock is called. A relay that starts
// meanwhile must neither stream a slot without its backlog nor drop it.
func Lock(ctx context.Context, db *postgres.Pool, schema string) (unlock func(), err error) {
	unlock, err = db.Lock(ctx, identity.Lock(schema, creationLock))
	return unlock, postgres.Failed("lock the creation of slots", err)
}

// IsBeingCreated reports whether a process holds the lock of Lock.
func (b *Backlog) IsBeingCreated(ctx context.Context) (bool, error) {
	return postgres.Get[bool](ctx, b.o.Database, "look up whether a slot is being created",
		`SELECT EXISTS (SELECT FROM pg_locks WHERE locktype = 'advisory' AND granted
		AND database = (SELECT oid FROM pg_database WHERE datname = current_database())
		AND (classid::bigint << 32 | objid::bigint) = $1 AND objsubid = 1)`, identity.Lock(b.o.Schema, creationLock))
}

// Rows returns the number of rows in the backlog; 0 if it is finished.
func (b *Backlog) Rows() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.rows
}

// Until returns the position up to which the stream can contain rows of the backlog.
func (b *Backlog) Until() outbox.LSN {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.until
}

// Position returns the commit LSN of the backlog's events.
func (b *Backlog) Position() outbox.LSN {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.base
}

// State is what the database has saved about the slot.
type State struct {
	Exists      bool // there is or was such a slot
	Unfinished  bool // it is being created, or its creation was interrupted
	Unpublished bool // its stream may lack rows, because the publication did not carry the outbox
}

// State returns the saved state of the slot.
func (b *Backlog) State(ctx context.Context) (s State, err error) {
	err = b.o.Database.QueryRow(ctx, `SELECT count(*) > 0, bool_or(making) IS TRUE, count(unpublished_at) > 0
		FROM `+b.state+` WHERE slot_name = $1`, b.o.Slot).Scan(&s.Exists, &s.Unfinished, &s.Unpublished)
	return s, postgres.Failed(fmt.Sprintf("look up the state of slot %q", b.o.Slot), err)
}

// MarkUnpublished saves that the slot's stream may lack rows. Only a new slot ends that.
func (b *Backlog) MarkUnpublished(ctx context.Context) error {
	return postgres.Exec(ctx, b.o.Database, fmt.Sprintf("save that slot %q may lack rows", b.o.Slot),
		`UPDATE `+b.state+` SET unpublished_at = now() WHERE slot_name = $1 AND unpublished_at IS NULL`, b.o.Slot)
}
