package destination

import (
	"context"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// Relays send by the history, and users see the table. The two differ if rows were written without the triggers: by a
// restore that leaves out or masks rows, for example. The table is then right.

// Difference is a destination whose history doesn't end with its row.
type Difference struct {
	Name   string
	HasRow bool
}

// compared leaves out times, because their text depends on the session, and the columns that a user has added.
var compared = strings.Fields("id name tenant kind url secrets event_types aggregate_types expression settings state")

// selectDifferences compares in one snapshot. A name's last change can be in both tables, and relays read both.
var selectDifferences = `WITH history AS (SELECT *, rank() OVER (PARTITION BY name ORDER BY id DESC) AS age FROM (
		SELECT id, name, definition FROM {schema}.destination_changes
		UNION ALL SELECT change_id, name, definition FROM {schema}.destination_versions) entries)
	SELECT DISTINCT name, d.name IS NOT NULL
	FROM (SELECT * FROM history WHERE age = 1) h FULL JOIN {schema}.destinations d USING (name)
	WHERE jsonb_build_array(d.` + strings.Join(compared, ", d.") + `)
		<> jsonb_build_array(h.definition -> '` + strings.Join(compared, "', h.definition -> '") + `') ORDER BY 1`

// Differences returns the destinations whose rows differ from their history.
func (s *Store) Differences(ctx context.Context) ([]Difference, error) {
	return postgres.Select(ctx, s.o.Database, "compare the destinations with their history",
		pgx.RowToStructByPos[Difference], s.sql(selectDifferences))
}

// Correct replaces the history of each destination that differs from its row, and returns these. seesAllRows must
// return an error if row level security hides rows, which would count as removed.
func (s *Store) Correct(ctx context.Context, seesAllRows func(pgx.Tx) error) ([]Difference, error) {
	found, err := s.Differences(ctx)
	if err != nil || len(found) == 0 {
		return nil, err
	}
	err = s.withoutWriters(ctx, func(locked *Store, tx pgx.Tx) (err error) {
		if err := seesAllRows(tx); err != nil {
			return err
		}
		found, err = locked.Differences(ctx)
		if err != nil {
			return err
		}
		var names []string
		for _, d := range found {
			names = append(names, d.Name)
		}
		return locked.replaceHistory(ctx, names)
	})
	if err != nil {
		return nil, err
	}
	return found, nil
}

// DisableAll disables every destination, also for the events that were committed before. It returns the number of rows
// that were not disabled yet.
func (s *Store) DisableAll(ctx context.Context, reason string) (rows int64, err error) {
	err = s.withoutWriters(ctx, func(locked *Store, tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, s.sql(`UPDATE {schema}.destinations
			SET state = 'DISABLED', state_reason = $1, updated_at = now() WHERE state <> 'DISABLED'`), reason)
		if err != nil {
			return postgres.Failed("disable the destinations", err)
		}
		rows = tag.RowsAffected()
		names, err := postgres.Select(ctx, tx, "list the destinations", pgx.RowTo[string],
			s.sql(`SELECT name FROM {schema}.destinations UNION SELECT name FROM {schema}.destination_changes
			UNION SELECT name FROM {schema}.destination_versions`))
		if err != nil {
			return err
		}
		return locked.replaceHistory(ctx, names)
	})
	return rows, err
}

// withoutWriters is Transact while no other transaction changes a destination.
func (s *Store) withoutWriters(ctx context.Context, do func(*Store, pgx.Tx) error) error {
	lock := postgres.LockSQL("SELECT "+catalog.Literal(s.sql("{schema}.destinations"))+"::regclass", "SHARE ROW EXCLUSIVE")
	return s.Transact(ctx, func(locked *Store, tx pgx.Tx) error {
		if err := postgres.Exec(ctx, tx, "lock the destinations", postgres.LimitBlocking+lock); err != nil {
			return err
		}
		return do(locked, tx)
	})
}

// announceRows writes a change for each of the names $1. Removals come first, as in a rename. The transaction id 0
// stands for a change before every unsent event.
const announceRows = `INSERT INTO {schema}.destination_changes (name, definition, xid)
	SELECT n.name, to_jsonb(d.*), 0 FROM unnest($1::text[]) n (name) LEFT JOIN {schema}.destinations d USING (name)
	ORDER BY d.name NULLS FIRST`

// replaceHistory leaves each name two equal changes.
//
// The first is stored at position 0, so it is in the base of the next stream. That stream then ignores the earlier
// changes that the slot still has. The second gets its position from the stream, like any change: the parked events of
// a disabled destination become dead letters only up to that position.
func (s *Store) replaceHistory(ctx context.Context, names []string) error {
	for _, statement := range []string{
		`DELETE FROM {schema}.destination_changes WHERE name = ANY ($1)`,
		`DELETE FROM {schema}.destination_versions WHERE name = ANY ($1)`,
		`WITH first AS (` + announceRows + ` RETURNING id, name, definition)
			INSERT INTO {schema}.destination_versions (change_id, name, definition, commit_lsn, system_id)
			SELECT *, '0/0', {this system} FROM first`,
		announceRows,
	} {
		if err := s.exec(ctx, "replace the history of destinations", statement, names); err != nil {
			return err
		}
	}
	return nil
}

// RenumberChangesSQL has PL/pgSQL statements for tables that were emptied. The slot may still have changes from before
// RESTART IDENTITY. Relays order changes by their ids, so the changes since then get higher ones.
const RenumberChangesSQL = `PERFORM setval(pg_get_serial_sequence($name${schema}.destination_changes$name$, 'id'),
        (1000 * extract(epoch FROM clock_timestamp()))::bigint);
      DELETE FROM {schema}.destination_versions WHERE true;
      WITH old AS (DELETE FROM {schema}.destination_changes WHERE true RETURNING *)
      INSERT INTO {schema}.destination_changes (name, definition, xid, snapshot, made_at)
        SELECT old.name, definition, 0, snapshot, made_at FROM old ORDER BY id;`
