package destination

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/postgres/identity"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
	"github.com/cdc-relay/cdc-relay/internal/store/slotstate"
)

// Database has the tables. A *postgres.Pool is one.
type Database = postgres.Database

// Options configure a Store.
type Options struct {
	Database Database
	Schema   string   // of the relay's own tables
	Slot     string   // the slot whose stream has the changes
	Slots    []string // all slots of the outbox; nil for Slot alone
	Keys     Keys
}

// Store is the tables of one installation.
type Store struct {
	o   Options
	sql postgres.Expander
}

// NewStore returns a Store. The tables need not exist yet.
func NewStore(o Options) *Store {
	if o.Slots == nil {
		o.Slots = []string{o.Slot}
	}
	return &Store{o: o, sql: newExpander(o.Schema)}
}

// isRestored is the condition under which change c was copied from another database. The transaction and snapshot of
// such a change say nothing about the rows here.
const isRestored = `c.origin IS DISTINCT FROM concat((SELECT system_identifier FROM pg_control_system()), '/',
	c.tableoid)`

// isInitial is the condition under which change c was made before the relay's first run. Like a static destination,
// it applies to the whole first backlog: an endpoint that was copied from a poller is owed the poller's unsent rows.
const isInitial = `(c.made_at < coalesce(` + records.FirstRunSQL + `,
	(SELECT min(began_at) FROM {schema}.outboxes))) IS TRUE`

func newExpander(schema string) postgres.Expander {
	return postgres.NewExpander(schema,
		"{this system}", identity.Current(schema), "{same system}", "ANY ("+identity.Same(schema)+")",
		"{c is restored}", isRestored)
}

// Transact calls do with a Store that works in a transaction, and commits unless do returns an error.
func (s *Store) Transact(ctx context.Context, do func(*Store, pgx.Tx) error) error {
	return pgx.BeginFunc(ctx, s.o.Database, func(tx pgx.Tx) error {
		inner := *s
		inner.o.Database = tx
		return do(&inner, tx)
	})
}

func (s *Store) exec(ctx context.Context, operation, sql string, args ...any) error {
	return postgres.Exec(ctx, s.o.Database, operation, s.sql(sql), args...)
}

// versionsBefore selects the last version of each name before position $1. A name's changes wait for each other, so
// their ids are in the order of their commits. Their stored positions may not be: see TakeBase.
const versionsBefore = `SELECT * FROM (SELECT DISTINCT ON (name) change_id, name, definition::text, 0, ''
		FROM {schema}.destination_versions WHERE commit_lsn < $1::text::pg_lsn AND system_id = {same system}
		ORDER BY name, change_id DESC) v ORDER BY change_id`

// changesAmongEvents selects the changes before position $1 that may be later than unsent events: those of TakeBase,
// and all while slot $2 has a backlog. A destination's versions before these changes apply to all such events.
var changesAmongEvents = `WITH changed AS (SELECT c.id, c.name, c.definition, c.snapshot,
			CASE WHEN {c is restored} OR ` + isInitial + ` THEN 0 ELSE c.xid END AS xid
		FROM {schema}.destination_changes c JOIN {schema}.destination_versions v ON v.change_id = c.id
		WHERE v.commit_lsn < $1::text::pg_lsn AND (` + outbox.IsTableLSNSQL("v.commit_lsn") + `
			OR EXISTS (SELECT FROM {schema}.slot_state WHERE slot_name = $2 AND backlog_rows > 0 AND finished_at IS NULL)))
	SELECT id, name, definition::text, xid, snapshot FROM changed
	UNION ALL SELECT v.change_id, v.name, v.definition::text, 0, '' FROM {schema}.destination_versions v
		WHERE v.name IN (SELECT name FROM changed) AND NOT EXISTS (SELECT FROM changed c WHERE c.id = v.change_id)
			AND v.commit_lsn < $1::text::pg_lsn ORDER BY 1`

// Base returns the destinations for a stream that begins at a position.
func (s *Store) Base(ctx context.Context, start outbox.LSN) (base *outbox.DestinationUpdate, err error) {
	base = &outbox.DestinationUpdate{Base: true}
	if base.Changes, err = s.history(ctx, versionsBefore, start); err != nil {
		return nil, err
	}
	if base.History, err = s.history(ctx, changesAmongEvents, start, s.o.Slot); err != nil {
		return nil, err
	}
	base.HistoryUntil, err = postgres.Get[outbox.LSN](ctx, s.o.Database, "read the server's position",
		`SELECT pg_current_wal_insert_lsn()::text`)
	return base, err
}

func (s *Store) history(ctx context.Context, sql string, args ...any) ([]outbox.DestinationChange, error) {
	scan := func(row pgx.CollectableRow) (c outbox.DestinationChange, err error) {
		err = row.Scan(&c.ID, &c.Name, &c.Definition, &c.XID, &c.Snapshot)
		return c, err
	}
	return postgres.Select(ctx, s.o.Database, "read the history of destinations", scan, s.sql(sql), args...)
}

// IDs returns the destinations' ids by the ids of their changes. A change that was made before destinations had ids
// arrives from the slot without an id. Only the table has that id.
func (s *Store) IDs(ctx context.Context) (map[int64]string, error) {
	return postgres.Map[int64, string](ctx, s.o.Database, "read the ids of destinations",
		s.sql(`SELECT id, definition ->> 'id' FROM {schema}.destination_changes WHERE definition ->> 'id' IS NOT NULL`))
}

// Corrections returns the definitions that a migration has put in place of forged ones, by the ids of their changes. A
// removal is nil. The slot may still bring the forged definitions.
func (s *Store) Corrections(ctx context.Context) (map[int64][]byte, error) {
	return postgres.Map[int64, []byte](ctx, s.o.Database, "read corrected changes of destinations",
		s.sql(`SELECT id, definition::text FROM {schema}.destination_changes WHERE corrected`))
}

// Keep stores changes, each with the position at which it was committed. A change of TakeBase keeps its position.
func (s *Store) Keep(ctx context.Context, changes []outbox.DestinationChange, at []outbox.LSN) error {
	const batch = 500 // limits the size of a statement
	for ; len(changes) > batch; changes, at = changes[batch:], at[batch:] {
		if err := s.Keep(ctx, changes[:batch], at[:batch]); err != nil {
			return err
		}
	}
	n := len(changes)
	ids, names, definitions, lsns := make([]int64, n), make([]string, n), make([]string, n), make([]string, n)
	for i, c := range changes {
		ids[i], names[i], definitions[i], lsns[i] = c.ID, c.Name, string(c.Definition), at[i].String()
	}
	return s.exec(ctx, "store changes of destinations", `
		INSERT INTO {schema}.destination_versions AS v (change_id, name, definition, commit_lsn, system_id)
		SELECT id, name, nullif(definition, '')::jsonb, lsn::pg_lsn, {this system}
		FROM unnest($1::bigint[], $2::text[], $3::text[], $4::text[]) AS c (id, name, definition, lsn)
		ON CONFLICT (change_id) DO UPDATE SET commit_lsn = excluded.commit_lsn, system_id = excluded.system_id
			WHERE NOT v.system_id = {same system} OR v.commit_lsn > excluded.commit_lsn`,
		ids, names, definitions, lsns)
}

// Of returns the changes that a transaction has made. The transaction must be visible. The stream has only the lower 32
// bits of a transaction's id.
func (s *Store) Of(ctx context.Context, xid uint32) ([]outbox.DestinationChange, error) {
	return s.history(ctx, `SELECT id, name, definition::text, 0, '' FROM {schema}.destination_changes
		WHERE (xid & 4294967295) = $1 ORDER BY id`, int64(xid))
}

// TakeBase records that every change which tx sees was committed before the position at. That is the position of a
// backlog, or of the slot's first look at destinations. A version that is already stored with an earlier position keeps
// it, unless that position belongs to another system. The stream may still bring some of these changes.
func TakeBase(ctx context.Context, tx postgres.Executor, schema, at string) error {
	return postgres.Exec(ctx, tx, "record the existing destinations", TakeBaseSQL(schema, at))
}

// TakeFirstBase is called by each relay before it leads a slot. If the installation's first run finds a backlog, it
// puts the existing destinations before all events of all slots. Otherwise the stream would bring an endpoint that was
// imported after init only behind the backlog. The endpoint also gets the events between init and its import, so that
// its aggregates have no gaps. Without a backlog, the order of commits decides as always.
func TakeFirstBase(ctx context.Context, db Database, schema string) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		isFirst, err := records.In(tx, schema).NoteFirstRun(ctx)
		if err != nil || !isFirst {
			return err
		}
		return TakeBase(ctx, tx, schema, "0/0")
	})
}

// TakeBaseSQL returns the statements of TakeBase.
func TakeBaseSQL(schema, at string) string {
	return newExpander(schema)(`UPDATE {schema}.destination_versions SET commit_lsn = {at}, system_id = {this system}
		WHERE NOT system_id = {same system} OR commit_lsn > {at};
	INSERT INTO {schema}.destination_versions (change_id, name, definition, commit_lsn, system_id)
		SELECT id, name, definition, {at}, {this system} FROM {schema}.destination_changes
		ON CONFLICT (change_id) DO NOTHING;`, "{at}", catalog.Literal(at)+"::pg_lsn")
}

// UnstoredChanges returns the ids of the changes that no stream has brought so far.
func UnstoredChanges(ctx context.Context, db postgres.Querier, schema string) ([]int64, error) {
	return postgres.Select(ctx, db, "look for new changes of destinations", pgx.RowTo[int64], newExpander(schema)(
		`SELECT id FROM {schema}.destination_changes c
		WHERE NOT EXISTS (SELECT FROM {schema}.destination_versions WHERE change_id = c.id)`))
}

// Confirmed returns the position up to which every slot has confirmed, "" while earlier changes may still be needed: a
// slot is being created, or the backlog of a lost slot is being sent.
func (s *Store) Confirmed(ctx context.Context) (at string, err error) {
	return postgres.Get[string](ctx, s.o.Database, "read the confirmed position of the slots",
		s.sql(`SELECT coalesce((SELECT `+slotstate.ConfirmedSQL("$1")+`::text
		WHERE `+slotstate.AllCurrentSQL("$1")+`), '')`), s.o.Slots)
}

// Prune deletes the history that neither a start nor a lost slot needs: changes that the slot has confirmed past, and
// all but the last version of each destination before that position. It keeps the transaction of a destination's first
// change, so that a missed row that is sent later doesn't reach a destination that is younger than the row.
//
// A version is pruned together with the change that replaces it, so only names with changes are read. A removal that
// TakeBase has stored stays while a slot may bring its transaction: the stream may have an earlier change of the name,
// which would otherwise bring the destination back.
func (s *Store) Prune(ctx context.Context, until string) error {
	return s.exec(ctx, "prune the history of destinations", `
		WITH old AS MATERIALIZED (SELECT v.change_id, v.name, v.definition, v.commit_lsn,
				row_number() OVER (PARTITION BY v.name ORDER BY v.change_id DESC) AS age
			FROM {schema}.destination_versions v WHERE v.commit_lsn < $1::text::pg_lsn AND v.system_id = {same system}
				AND v.name = ANY (ARRAY(SELECT name FROM {schema}.destination_changes))),
		gone AS (DELETE FROM {schema}.destination_changes c USING old o WHERE c.id = o.change_id
				AND NOT (o.definition IS NULL AND (o.commit_lsn = '0/0' OR `+outbox.IsTableLSNSQL("o.commit_lsn")+`) AND EXISTS (
					SELECT FROM pg_replication_slots WHERE slot_name = ANY ($2) AND age(catalog_xmin) >= age(c.xmin)))
			RETURNING c.id, c.definition ->> 'id' AS destination, c.snapshot, c.made_at,
				{c is restored} OR `+isInitial+` AS has_no_start),
		started AS (INSERT INTO {schema}.destination_starts (destination_id, after_xid, system_id)
			SELECT DISTINCT ON (d.id) d.id, split_part(g.snapshot, ':', 1)::bigint, {this system}
			FROM gone g JOIN {schema}.destinations d ON d.id = g.destination
			WHERE NOT g.has_no_start AND g.made_at < {schema}.destination_since(d.id) + interval '1 second'
			ORDER BY d.id, g.id ON CONFLICT DO NOTHING),
		ended AS (DELETE FROM {schema}.destination_starts s WHERE EXISTS (SELECT FROM old WHERE definition IS NULL)
			AND NOT EXISTS (SELECT FROM {schema}.destinations WHERE id = s.destination_id))
		DELETE FROM {schema}.destination_versions v USING old o
		WHERE v.change_id = o.change_id AND (o.age > 1 OR o.definition IS NULL AND o.change_id IN (SELECT id FROM gone))`,
		until, s.o.Slots)
}
