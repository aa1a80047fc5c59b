package catalog

import (
	"context"
	"regexp"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// IsGlob reports whether the name is a pattern, in which * matches any text.
func (n Name) IsGlob() bool { return strings.Contains(n.Schema, "*") || strings.Contains(n.Table, "*") }

// Fits reports whether the glob matches a table's name, and returns the text that its first * matches.
func (n Name) Fits(table Name) (star string, fits bool) {
	// No name contains it.
	const separator = "\x00"
	pattern := strings.ReplaceAll(regexp.QuoteMeta(n.Schema+separator+n.Table), `\*`, "(.*)")
	found := regexp.MustCompile(`(?s)^` + pattern + `$`).FindStringSubmatch(table.Schema + separator + table.Table)
	if len(found) > 1 {
		star = found[1]
	}
	return star, found != nil
}

// Find returns the existing tables that a glob matches and that have the given columns, sorted by name. It returns
// partitioned tables, but not their partitions.
func Find(ctx context.Context, q Querier, glob Name, columns ...string) ([]Name, error) {
	return postgres.Select(ctx, q, "look for tables "+glob.String(), pgx.RowToStructByPos[Name],
		`SELECT n.nspname::text, c.relname::text
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname LIKE $1 AND c.relname LIKE $2 AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p'
		AND NOT c.relispartition
		AND $3::name[] <@ ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
		ORDER BY 1, 2`, like(glob.Schema), like(glob.Table), append([]string{}, columns...))
}

// like returns the pattern of LIKE for a part of a glob.
var like = strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`, `*`, `%`).Replace

// Match is a table that a glob matches.
type Match struct {
	Name
	IsReadable bool   // for this role
	Version    string // It changes with the table's definition and privileges.
}

// Matches returns the tables that a glob is probably meant for, also those that Find leaves out. If the glob has a * in
// the table's own name, it can match unrelated tables, so only those with the given column count.
func Matches(ctx context.Context, q Querier, glob Name, column string) ([]Match, error) {
	return postgres.Select(ctx, q, "look for tables "+glob.String(), pgx.RowToStructByPos[Match],
		`SELECT n.nspname::text, c.relname::text,
			has_schema_privilege(n.oid, 'USAGE') AND has_table_privilege(c.oid, 'SELECT'),
			concat_ws(' ', c.oid, c.xmin, n.xmin, c.relhassubclass,
				(SELECT sum(xmin::text::bigint) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0),
				(SELECT sum(xmin::text::bigint) FROM pg_policy WHERE polrelid = c.oid))
		FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname LIKE $1 AND c.relname LIKE $2 AND c.relkind IN ('r', 'p', 'f') AND c.relpersistence <> 't'
			AND NOT c.relispartition AND ($3 OR EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attname = $4))
		ORDER BY 1, 2`, like(glob.Schema), like(glob.Table), !strings.Contains(glob.Table, "*"), column)
}

// Empty returns those of the given tables that have no rows, not even deleted ones. A search through thousands of
// tables skips these.
func Empty(ctx context.Context, q Querier, names []Name) (map[Name]bool, error) {
	schemas, tables := Split(names)
	return Names(ctx, q, "look for empty tables", `SELECT u.s, u.t
		FROM unnest($1::text[], $2::text[]) AS u (s, t)
		JOIN pg_namespace n ON n.nspname = u.s JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = u.t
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

// Literal quotes a text for SQL.
func Literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
