package provision

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// sequence numbers the rows of one of the relay's tables. Logical replication copies the rows, but not the sequence.
type sequence struct {
	Name, Schema, Table, Column string
	Readable                    bool // by this role; an insert needs no privilege on the sequence

	highest int64 // the highest number in use
}

const identityColumns = `SELECT d.objid::regclass::text, n.nspname, c.relname, a.attname,
		has_sequence_privilege(d.objid, 'SELECT') AND has_table_privilege(c.oid, 'SELECT')
	FROM ` + catalog.Named + `
	JOIN pg_attribute a ON a.attrelid = c.oid AND a.attidentity <> ''
	JOIN pg_depend d ON (d.refobjid, d.refobjsubid) = (c.oid, a.attnum) AND d.deptype = 'i'
		AND d.classid = 'pg_class'::regclass AND d.objsubid = 0 AND d.objid <> c.oid ORDER BY 1`

// sequencesBehind returns the sequences whose next number is in use, and how many this role can't read.
func sequencesBehind(ctx context.Context, q catalog.Querier, o Options) (behind []sequence, hidden int, err error) {
	schemas, tables := o.ownTables()
	all, err := postgres.Select(ctx, q, "list sequences", pgx.RowToStructByPos[sequence], identityColumns, schemas, tables)
	if err != nil {
		return nil, 0, err
	}
	for _, s := range all {
		if !s.Readable {
			hidden++
			continue
		}
		highest := fmt.Sprintf("(SELECT max(%s) FROM %s)", quote(s.Column), pgx.Identifier{s.Schema, s.Table}.Sanitize())
		// Versions outlive the changes whose ids they have.
		if s.Table == changesTable {
			highest += o.Expand(", (SELECT max(change_id) FROM {schema}.destination_versions)")
		}
		var next int64
		err := q.QueryRow(ctx, `SELECT greatest(0, `+highest+`), last_value + is_called::int FROM `+s.Name).
			Scan(&s.highest, &next)
		if err != nil {
			return nil, 0, fmt.Errorf("read sequence %s: %w", s.Name, err)
		}
		if next <= s.highest {
			behind = append(behind, s)
		}
	}
	return behind, hidden, nil
}

// AdvanceSequences moves the sequences of the relay's tables and of the inbox past the numbers in use.
func AdvanceSequences(ctx context.Context, db Database, o Options, report func(Step)) error {
	behind, _, err := sequencesBehind(ctx, db, o)
	for _, s := range behind {
		if _, err := db.Exec(ctx, `SELECT setval($1::text::regclass, $2)`, s.Name, s.highest); err != nil {
			return hint.Wrap(fmt.Errorf("advance sequence %s: %w", s.Name, err), sequenceFix)
		}
		report(Step{Object: "sequence " + s.Name, Done: fmt.Sprintf("advanced to %d", s.highest)})
	}
	return err
}

const sequenceFix = "run cdc-relay init as the owner of the tables"

func checkSequences(ctx context.Context, db Database, o Options) (string, error) {
	behind, hidden, err := sequencesBehind(ctx, db, o)
	if len(behind) > 0 {
		names := make([]string, len(behind))
		for i, s := range behind {
			names[i] = s.Name
		}
		return "", hint.Wrap(fmt.Errorf("sequences are behind their tables, as after a move by logical replication: %s",
			strings.Join(names, ", ")), sequenceFix)
	}
	if hidden > 0 {
		return "", fmt.Errorf("%w: this role can't read them; the owner of the tables can", errSkipped)
	}
	return "", err
}
