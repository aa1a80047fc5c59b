package backlog

import (
	"context"
	"errors"
	"fmt"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
)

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
