package catalog

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// IsGlob reports whether the name is a pattern, in which * matches any text.
func (n Name) IsGlob() bool { return strings.Contains(n.Schema, "*") || strings.Contains(n.Table, "*") }

// Fits reports whether the glob matches a table's name, and returns the text that its first * matches.
func (n Name) Fits(table Name) (star string, fits bool) {
	// No name contains it.
	const separator = "\x00"
	pattern, isCompiled := patterns.Load(n)
	if !isCompiled {
		text := strings.ReplaceAll(regexp.QuoteMeta(n.Schema+separator+n.Table), `\*`, "(.*)")
		pattern, _ = patterns.LoadOrStore(n, regexp.MustCompile(`(?s)^`+text+`$`))
	}
	found := pattern.(*regexp.Regexp).FindStringSubmatch(table.Schema + separator + table.Table)
	if len(found) > 1 {
		star = found[1]
	}
	return star, found != nil
}

// patterns has the compiled form of each glob of the config, which is compared with thousands of tables.
var patterns sync.Map

// matching is the FROM and WHERE of the relations c, with their schemas n, that are LIKE $1 and $2. See Named.
const matching = `pg_class c, LATERAL (SELECT xmin, * FROM pg_namespace WHERE oid = c.relnamespace OFFSET 0) n
	WHERE n.nspname LIKE $1 AND c.relname LIKE $2 AND NOT c.relispartition`

// Find returns the existing tables that a glob matches and that have the given columns, sorted by name. It returns
// partitioned tables, but not their partitions. In the context of a Memory, it may repeat an earlier answer.
func Find(ctx context.Context, q Querier, glob Name, columns ...string) ([]Name, error) {
	return recall(ctx, fmt.Sprintf("%q %q", glob.Path(), columns), func() ([]Name, error) {
		return postgres.Select(ctx, q, "look for tables "+glob.String(), pgx.RowToStructByPos[Name],
			`SELECT n.nspname::text, c.relname::text FROM `+matching+` AND c.relkind IN ('r', 'p') AND c.relpersistence = 'p'
			AND $3::name[] <@ ARRAY(SELECT attname FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
			ORDER BY 1, 2`, like(glob.Schema), like(glob.Table), append([]string{}, columns...))
	})
}

// OIDs returns the expression of an array with the object ids of all tables that a name or a glob matches.
func (n Name) OIDs() string {
	condition := mayBeOutbox
	if !strings.Contains(n.Schema, "*") { // Many schemas may have a table of this name.
		condition += " AND c.relnamespace = to_regnamespace(quote_ident(" + Literal(n.Schema) + "))"
	}
	values := strings.NewReplacer("$1", Literal(like(n.Schema)), "$2", Literal(like(n.Table)))
	return `ARRAY(SELECT c.oid FROM ` + values.Replace(matching) + ` AND ` + condition + `)`
}

// mayBeOutbox also holds for the relations c that a user may take for tables.
const mayBeOutbox = `c.relkind IN ('r', 'p', 'f') AND c.relpersistence <> 't'`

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
		FROM `+matching+` AND `+mayBeOutbox+`
			AND ($3 OR (SELECT true FROM pg_attribute WHERE attrelid = c.oid AND attname = $4))
		ORDER BY 1, 2`, like(glob.Schema), like(glob.Table), !strings.Contains(glob.Table, "*"), column)
}

// Literal quotes a text for SQL.
func Literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
