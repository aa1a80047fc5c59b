// Package identity records to which server a position belongs. An LSN is valid on one database system only. If a
// database was restored into another cluster, or upgraded into a new one, the positions in its tables belong to the old
// one.
//
// Each pair of system identifier and timeline has a number, which rows refer to. A promoted standby is the same system
// on a later timeline: earlier commits have the same position on both. A database that returns to a system it has left,
// or is restored into an older copy of its system, gets a new number. So later records have higher numbers.
//
// The package starts no goroutine.
package identity

import (
	"context"
	"errors"
	"hash/fnv"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// First is the number of the system on which the table of systems was created. Older records have it too.
const First = 1

// identity reads the server's identity. The timeline is part of the name of the current WAL file.
// https://www.postgresql.org/docs/current/functions-info.html#FUNCTIONS-INFO-CONTROLDATA
const identity = `SELECT system_identifier::text AS system_identifier,
	('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::bigint AS timeline FROM pg_control_system()`

// FlushedLSN is an SQL expression for the end of the server's WAL. It is 0/0 unless wal_level is logical, which a
// process with only an inbox doesn't need: Aurora then rejects the WAL functions.
const FlushedLSN = `CASE WHEN current_setting('wal_level') <> 'logical' THEN '0/0'::pg_lsn
	WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END`

const ownSystem = `system_identifier = (SELECT c.system_identifier::text FROM pg_control_system() c)`

// retire changes the recorded identifier of the server's own system if the saved positions don't continue on this
// server: they are beyond its WAL, or from a system that came after it. What was recorded until now then counts as
// another system's. That includes the erasures, which have transaction ids.
const retire = `WITH retired AS (
		UPDATE {schema}.systems SET system_identifier = system_identifier || ' until ' || now() WHERE ` + ownSystem + `
			AND (SELECT bool_and(CASE WHEN t.system_id = ANY ({same}) THEN t.confirmed_lsn > pg_current_wal_insert_lsn()
				ELSE t.system_id > {current} END) FROM {schema}.slot_state t)
		RETURNING system_identifier AS name)
	UPDATE {schema}.erasures SET system_identifier = name FROM retired WHERE ` + ownSystem

const record = `INSERT INTO {schema}.systems (system_identifier, timeline) SELECT * FROM (` + identity + `) i
	WHERE NOT EXISTS (SELECT FROM {schema}.systems s
		WHERE s.system_identifier = i.system_identifier AND s.timeline = i.timeline) ON CONFLICT DO NOTHING`

// Note returns the number of the connected server, and records the server if it is new.
func Note(ctx context.Context, db postgres.Executor, schema string) (id int32, err error) {
	oneTransaction := postgres.Expand(schema, retire+"; "+record, "{same}", Same(schema), "{current}", Current(schema))
	_, err = db.Exec(ctx, oneTransaction)
	if err == nil {
		err = db.QueryRow(ctx, postgres.Expand(schema, `SELECT s.id FROM {schema}.systems s JOIN (`+identity+
			`) i USING (system_identifier, timeline)`)).Scan(&id)
	}
	// The insert conflicted with another system's number.
	if errors.Is(err, pgx.ErrNoRows) {
		err = hint.Wrap(errors.New("the relay's sequences are behind their tables, as after a move by logical replication"),
			"run cdc-relay init as the owner of the tables")
	}
	return id, postgres.Failed("record the identity of the server", err)
}

// Same returns an SQL expression for the array of the numbers of the server's own system, on any timeline.
func Same(schema string) string {
	return postgres.Expand(schema, `ARRAY(SELECT s.id FROM {schema}.systems s WHERE `+ownSystem+`)`)
}

// Current returns an SQL expression for the number of the server, as Note last recorded it.
func Current(schema string) string {
	return postgres.Expand(schema, `coalesce((SELECT max(s.id) FROM {schema}.systems s WHERE `+ownSystem+`), 1)`)
}

// Group has the numbers of one system on all its timelines.
type Group struct {
	IDs     []int32
	Current bool // it is the server's own
}

// Number returns the first of the numbers, which identifies the group.
func (g Group) Number() int32 { return g.IDs[0] }

// Groups returns the known systems, the oldest first.
func Groups(ctx context.Context, db postgres.Executor, schema string) ([]Group, error) {
	return postgres.Select(ctx, db, "read the known systems", pgx.RowToStructByPos[Group],
		postgres.Expand(schema, `SELECT array_agg(id ORDER BY id), `+ownSystem+` FROM {schema}.systems
			GROUP BY system_identifier ORDER BY min(id)`))
}

// LanesLock guards the lanes of the dead letters. Replays, discards and renames take it exclusively, and settle
// transactions share it.
const LanesLock = 0x6364632d // "cdc-"

// Lock returns the key of an advisory lock of the installation in a schema. Installations that share a database don't
// wait for each other.
func Lock(schema string, lock uint32) int64 {
	// Earlier releases use this key in the default schema, and may still be running.
	if schema == "cdc_relay" {
		return int64(lock)
	}
	sum := fnv.New32a()
	// Writing to a hash can't fail.
	_, _ = sum.Write([]byte(schema))
	return int64(sum.Sum32())<<32 | int64(lock)
}

// Locks is Lock for a family of locks with two 32-bit keys. It returns the first key.
func Locks(schema string, lock uint32) int32 {
	key := Lock(schema, lock)
	return int32(key>>32) ^ int32(key)
}
