package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// An application's test suite loads a dump without rows, or empties all tables. That also takes the row of
// schema_version. Such a schema gets its row back, and is then a new installation. If other tables still have records,
// the installation is damaged instead: rows that keep events from being sent may be missing too.

// ErrEmptied means that schema_version has no row.
var ErrEmptied = errors.New("has no row")

func emptiedError(schema string) error {
	return errorWithHint("cdc-relay init", "table %s.schema_version %w", schema, ErrEmptied)
}

// refilledTables can have rows in an emptied schema. An application's fixtures write the first six, and a process that
// is still running writes the others.
var refilledTables = []string{
	"destinations", "destination_changes", "destination_gaps", "withdrawn_events", "lane_resets", "inbox_tenants",
	"instances", "samples", "alerts", "shard_holders", "session_key", "checkpoints", "clock", "destination_versions",
	"destination_starts", "destination_statistics", "destination_health", "destination_failures", "payload_versions",
	"inbox_tenant_requests", "admissions", "delivery_targets", "idempotency_keys",
}

// restoreVersion writes the missing row. The version is the default of its column, which a dump keeps. A schema up to
// version 44 has no default, and is known by its functions. A destination without a change is no fixture, but copied.
const restoreVersion = `-- A dump without rows, or a test suite, leaves the tables empty.
DO $restore$ DECLARE
  names text[] := ARRAY(SELECT name FROM ({objects}) o);
  found_version integer := coalesce((SELECT pg_get_expr(adbin, adrelid)::integer FROM pg_attrdef
      WHERE adrelid = {version table}::regclass AND adnum = 1),
    CASE WHEN names && '{empty_log(),cancel_letter()}' THEN 44 WHEN names && '{notify_relays(),delay_letter()}' THEN 32
      WHEN names && '{note_settled(),note_claim()}' THEN 22 WHEN names && '{note_destination(),shard_holders}' THEN 14
      WHEN names && '{paused_destinations}' THEN 6 ELSE 0 END);
  name text;
  has_rows boolean;
  filled text[] := '{}';
BEGIN
  LOCK TABLE {schema}.schema_version IN SHARE UPDATE EXCLUSIVE MODE;
  IF EXISTS (SELECT FROM {schema}.schema_version) THEN
    RETURN;
  END IF;
  IF NOT EXISTS (SELECT FROM pg_constraint WHERE contype = 'p' AND conrelid IN (SELECT oid FROM ({objects}) o)) THEN
    RAISE 'its tables have no primary keys, so a restore may still be loading their rows'
      USING HINT = 'let the restore finish';
  END IF;
  FOR name IN SELECT unnest(names) INTERSECT SELECT unnest({records}::text[]) ORDER BY 1 LOOP
    EXECUTE format('SELECT EXISTS (SELECT FROM ONLY %I.%I)', {schema name}, name) INTO has_rows;
    filled := filled || ARRAY(SELECT name WHERE has_rows);
  END LOOP;
  IF names @> '{destinations,destination_changes}' THEN
    filled := filled || ARRAY(SELECT 'destinations'::text FROM {schema}.destinations d
      WHERE NOT EXISTS (SELECT FROM {schema}.destination_changes c WHERE c.name = d.name) LIMIT 1);
    IF filled = '{}' THEN
      ` + destination.RenumberChangesSQL + `
    END IF;
  END IF;
  IF filled <> '{}' THEN
    RAISE 'the installation is damaged: schema_version is empty, but there are rows in %', array_to_string(filled, ', ')
      USING HINT = format('restore the schema from a backup; in a test database, empty these tables too; if no other '
        'rows are missing: INSERT INTO %s VALUES (%s)', {version table}, found_version);
  END IF;
  INSERT INTO {schema}.schema_version VALUES (found_version);
END $restore$;
`

func restoreVersionSQL(schema string) string {
	records := slices.DeleteFunc(tableNames(), func(name string) bool { return slices.Contains(refilledTables, name) })
	return expandObjects(schema, restoreVersion, "{version table}", catalog.Literal(versionTable(schema)),
		"{records}", catalog.Literal("{"+strings.Join(records, ",")+"}"))
}

// RestoreVersion makes an emptied schema a new installation, and returns an error for a damaged one. It does nothing to
// any other schema.
//
// An outbox with marked rows was not emptied with the schema, so the records of its other rows may be lost. As with
// dropped tables, only cdc-relay init then goes on.
func RestoreVersion(ctx context.Context, db Database, o Options, isInit bool, report func(Step)) error {
	if _, err := TablesVersion(ctx, db, o.Schema); !errors.Is(err, ErrEmptied) {
		return nil // Later steps explain any other error.
	}
	used, err := findUsedOutbox(ctx, db, o)
	if err != nil {
		return err
	}
	lost := fmt.Errorf("the tables of schema %s are empty, but outbox %s has processed rows", o.Schema, used)
	err = pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		_, err := tx.Exec(ctx, restoreVersionSQL(o.Schema))
		if refusal, is := errors.AsType[*pgconn.PgError](err); is {
			return errorWithHint(cmp.Or(refusal.Hint, "run cdc-relay init as the owner of the tables"),
				"set up the emptied schema %s: %s", o.Schema, refusal.Message)
		}
		if err == nil && used != "" && !isInit {
			return hint.Wrap(lost, "restore their rows from a backup, or let cdc-relay init begin a new installation")
		}
		return err
	})
	if err != nil {
		return err
	}
	report(Step{Object: "schema " + o.Schema, Done: "had no rows; this is a new installation"})
	if used != "" {
		report(WarningStep(hint.Wrap(lost, "unless this is a test database, restore their rows before you start a relay")))
	}
	return nil
}

// findUsedOutbox returns the name of an outbox that has marked rows, or "".
func findUsedOutbox(ctx context.Context, db Database, o Options) (string, error) {
	if !o.Use.Relay {
		return "", nil
	}
	for _, of := range o.outboxes() {
		table, err := catalog.Read(ctx, db, of.Table.Name)
		if errors.Is(err, catalog.ErrNoTable) || !of.Table.Marked {
			continue
		}
		if err != nil {
			return "", err
		}
		used, err := postgres.Get[bool](ctx, db, "look for processed rows",
			of.Expand(`SELECT EXISTS (SELECT FROM {outbox} o WHERE NOT (`)+of.Table.Mark(table).Missing("o")+`))`)
		if err != nil || used {
			return of.Table.Name.String(), err
		}
	}
	return "", nil
}
