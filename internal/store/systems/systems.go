// Package systems gives each server its number; see package identity.
package systems

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/erasure"
)

// server reads the server's identity. The timeline is part of the name of the current WAL file.
// https://www.postgresql.org/docs/current/functions-info.html#FUNCTIONS-INFO-CONTROLDATA
const server = `SELECT system_identifier::text AS system_identifier,
	('x' || left(pg_walfile_name(pg_current_wal_flush_lsn()), 8))::bit(32)::bigint AS timeline FROM pg_control_system()`

// retire changes the recorded identifier of the server's own system if the saved positions don't continue on this
// server: they are beyond its WAL, or from a system that came after it. What was recorded until now then counts as
// another system's. That includes the erasures, which have transaction ids. A retired slot has no system.
const retire = `WITH retired AS (
		UPDATE {schema}.systems SET system_identifier = system_identifier || ' until ' || now()
		WHERE ` + identity.IsOwnSystem + `
			AND (SELECT bool_and(CASE WHEN t.system_id = ANY ({same}) THEN t.confirmed_lsn > pg_current_wal_insert_lsn()
				ELSE t.system_id > {current} END) FROM {schema}.slot_state t WHERE t.system_id <> 0)
		RETURNING system_identifier AS name)` + erasure.FollowRetiredSQL

const record = `INSERT INTO {schema}.systems (system_identifier, timeline) SELECT * FROM (` + server + `) i
	WHERE NOT EXISTS (SELECT FROM {schema}.systems s
		WHERE s.system_identifier = i.system_identifier AND s.timeline = i.timeline) ON CONFLICT DO NOTHING`

// Note returns the number of the connected server, and records the server if it is new.
func Note(ctx context.Context, db postgres.Executor, schema string) (id int32, err error) {
	oneTransaction := postgres.Expand(schema, retire+"; "+record,
		"{same}", identity.Same(schema), "{current}", identity.Current(schema))
	_, err = db.Exec(ctx, oneTransaction)
	if err == nil {
		err = db.QueryRow(ctx, postgres.Expand(schema, `SELECT s.id FROM {schema}.systems s JOIN (`+server+
			`) i USING (system_identifier, timeline)`)).Scan(&id)
	}
	// The insert conflicted with another system's number.
	if errors.Is(err, pgx.ErrNoRows) {
		err = hint.Wrap(errors.New("the relay's sequences are behind their tables, as after a move by logical replication"),
			"run cdc-relay init as the owner of the tables")
	}
	return id, postgres.Failed("record the identity of the server", err)
}
