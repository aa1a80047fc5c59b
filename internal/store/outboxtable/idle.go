package outboxtable

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// With a table for each tenant, most tables have nothing to count, to report or to delete. Periodic work leaves them
// out, so that an idle tenant costs no statement of its own.

// tablesAtOnce bounds the locks of one statement of Lacking. catalog.PartSize bounds what it reads.
const tablesAtOnce = 100

// Unmarked is the condition for Lacking of the rows without a mark.
func Unmarked(_ Table, m Mark) string { return m.Missing("o") }

// Unsettled is Filled without the tables in which each row is known to have its mark.
func (s Set) Unsettled(ctx context.Context, db postgres.Database) ([]Table, error) {
	tables, err := s.Filled(ctx, db)
	if err != nil {
		return nil, err
	}
	isMarked, err := Lacking(ctx, db, tables, Unmarked)
	return slices.DeleteFunc(tables, func(t Table) bool { return isMarked[t.Name] }), err
}

// Lacking returns the names of those tables with marks that certainly have no row o that meets a condition. It reads
// many tables in one statement. It leaves out a table that is large, partitioned, locked or unreadable, and a single
// one: the caller's own statements deal with these.
func Lacking(
	ctx context.Context, db postgres.Database, tables []Table, condition func(Table, Mark) string,
) (map[catalog.Name]bool, error) {
	tables = slices.DeleteFunc(slices.Clone(tables), func(t Table) bool { return !t.Marked || t.Part != "" })
	if len(tables) < 2 {
		return nil, nil
	}
	plain, err := readPlain(ctx, db, tables)
	if err != nil {
		return nil, err
	}
	lacking := make(map[catalog.Name]bool)
	for _, group := range groupsOf(plain) {
		queries := make([]string, len(group))
		for i, p := range group {
			queries[i] = fmt.Sprintf(`EXISTS (SELECT FROM %s WHERE %s)`, p.Rows(), condition(p.Table, p.mark))
		}
		hasRow, err := askBriefly(ctx, db, `SELECT ARRAY[`+strings.Join(queries, ", ")+`]`)
		if err != nil {
			return nil, err
		}
		for i, has := range hasRow {
			lacking[group[i].Name] = !has
		}
	}
	return lacking, nil
}

// plainTable is a table without partitions that this role may read.
type plainTable struct {
	Table
	mark  Mark
	bytes int64
}

func readPlain(ctx context.Context, q catalog.Querier, tables []Table) ([]plainTable, error) {
	names, marks := make([]catalog.Name, len(tables)), make([]string, len(tables))
	for i, t := range tables {
		names[i], marks[i] = t.Name, t.Columns.ProcessedAt
	}
	scan := func(row pgx.CollectableRow) (p plainTable, err error) {
		var place int
		var mark catalog.Column
		if err = row.Scan(&place, &p.bytes, &mark.Base); err == nil {
			p.Table = tables[place-1]
			p.mark = p.Mark(catalog.Table{Columns: map[string]catalog.Column{p.Columns.ProcessedAt: mark}})
		}
		return p, err
	}
	schemas, relations := catalog.Split(names)
	// A domain has the category of its base type.
	return postgres.Select(ctx, q, "read the sizes of the outboxes", scan, `SELECT u.place,
			coalesce(pg_relation_size(c.oid), 0), CASE WHEN a.category = 'B' THEN 'boolean' ELSE a.type END
		FROM `+catalog.Named+`, LATERAL (SELECT format_type(atttypid, NULL) AS type,
				(SELECT typcategory FROM pg_type WHERE oid = atttypid) AS category
			FROM pg_attribute WHERE attrelid = c.oid AND attname = ($3::text[])[u.place] OFFSET 0) a
		WHERE c.relkind = 'r' AND NOT c.relhassubclass
			AND has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT') ORDER BY u.place`,
		schemas, relations, marks)
}

// groupsOf returns the tables that share a statement.
func groupsOf(tables []plainTable) (groups [][]plainTable) {
	var bytes int64
	for _, t := range tables {
		last := len(groups) - 1
		switch {
		case t.bytes > catalog.PartSize:
		case last < 0 || len(groups[last]) == tablesAtOnce || bytes+t.bytes > catalog.PartSize:
			groups, bytes = append(groups, []plainTable{t}), t.bytes
		default:
			groups[last], bytes = append(groups[last], t), bytes+t.bytes
		}
	}
	return groups
}

// askBriefly returns nothing if the server refuses the query, because a table is gone or locked. Waiting for one table
// while it holds the others could make a migration of several tenants lose a deadlock.
func askBriefly(ctx context.Context, db postgres.Database, query string) (answers []bool, err error) {
	const operation = "look for idle outboxes"
	tx, err := db.Begin(ctx)
	if err != nil {
		return nil, postgres.Failed(operation, err)
	}
	defer tx.Rollback(context.WithoutCancel(ctx)) // In a caller's transaction, this also releases the locks.
	if err := postgres.Exec(ctx, tx, operation, `SET LOCAL lock_timeout = '20ms'`); err != nil {
		return nil, err
	}
	// Each new tenant changes the queries, so a session must not keep their plans.
	answers, err = postgres.Get[[]bool](ctx, tx, operation, query, pgx.QueryExecModeExec)
	if postgres.Code(err) != "" && ctx.Err() == nil {
		return nil, nil
	}
	return answers, err
}
