package catalog

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// Named is the FROM item of the existing relations whose schemas and names are the arrays $1 and $2. c is a relation, n
// its schema, and u.place its position in the arrays, from 1.
//
// With a schema for each tenant, thousands of tables have one name, and the planner expects one. A join would then
// compare each of these tables with each schema. OFFSET 0 leaves it only the lookup by schema and name together.
const Named = `unnest($1::text[], $2::text[]) WITH ORDINALITY AS u (s, t, place)
	CROSS JOIN LATERAL (SELECT * FROM pg_namespace WHERE nspname = u.s OFFSET 0) n
	CROSS JOIN LATERAL (SELECT * FROM pg_class WHERE relnamespace = n.oid AND relname = u.t OFFSET 0) c`

// Empty returns those of the given tables that have no rows, not even deleted ones. A search through thousands of
// tables skips these.
func Empty(ctx context.Context, q Querier, names []Name) (map[Name]bool, error) {
	schemas, tables := Split(names)
	return Names(ctx, q, "look for empty tables", `SELECT u.s, u.t FROM `+Named+`
		WHERE c.relkind = 'r' AND NOT c.relhassubclass AND pg_relation_size(c.oid) = 0`, schemas, tables)
}

// Names returns the set of tables that a query finds as schema and name.
func Names(ctx context.Context, q Querier, operation, sql string, args ...any) (map[Name]bool, error) {
	found, err := postgres.Select(ctx, q, operation, pgx.RowToStructByPos[Name], sql, args...)
	names := make(map[Name]bool, len(found))
	for _, name := range found {
		names[name] = true
	}
	return names, err
}

// Split returns names as the two arguments of unnest.
func Split(names []Name) (schemas, tables []string) {
	for _, n := range names {
		schemas, tables = append(schemas, n.Schema), append(tables, n.Table)
	}
	return schemas, tables
}
