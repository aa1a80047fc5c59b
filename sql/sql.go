// Package sql holds the SQL files of the product: the migrations of the relay's own tables, the default outbox, and
// statements for DBAs.
//
// The migrations are numbered templates over {{.schema}}. A released migration never changes.
package sql

import (
	"embed"
	"io/fs"
	"strings"
	"text/template"
)

//go:embed migrations/*.sql outbox.sql inbox.sql inbox_variants.sql inbox_tenant_states.sql close.sql
var files embed.FS

// Privileges is the template of the statement that gives new objects their owner and their readers.
//
//go:embed privileges.sql
var Privileges string

// Migrations returns the statements of each migration for a quoted schema, in order.
func Migrations(schema string) (all []string) {
	// Reading embedded files can't fail.
	names, _ := fs.Glob(files, "migrations/*.sql")
	// pg-safeupdate rejects an UPDATE without WHERE, and the released migration 18 has one.
	// The comments of others have an ellipsis, which LATIN1 lacks.
	replacer := strings.NewReplacer("{{.schema}}", schema, "|| right(id, 20);", "|| right(id, 20) WHERE true;", "…", "...")
	for _, name := range names {
		text, _ := files.ReadFile(name)
		all = append(all, strings.TrimSpace(replacer.Replace(string(text))))
	}
	return all
}

// Outbox returns the statements that create the default outbox table. The values are quoted identifiers, and an empty
// one omits its column.
func Outbox(identifiers map[string]string) (string, error) {
	statement, err := render("outbox.sql", identifiers)
	return statement + Close(identifiers["table"]), err
}

// Inbox returns the statements that create the missing parts of the inbox. table and schema are quoted, and index is
// the prefix of the index names. schema holds the relay's own tables.
func Inbox(table, index, schema string) (string, error) {
	statements, err := render("inbox.sql", map[string]string{"table": table, "index": index, "schema": schema})
	if err != nil {
		return "", err
	}
	variants, err := InboxVariants(table, schema)
	if err != nil {
		return "", err
	}
	states, err := InboxTenantStates(schema)
	return strings.Join([]string{statements, Close(table, schema+".entity_states"), variants, states}, "\n"), err
}

// InboxTenantStates returns the part of Inbox that creates the table tenant_states. It locks no existing table.
func InboxTenantStates(schema string) (string, error) {
	statement, err := render("inbox_tenant_states.sql", map[string]string{
		"schema": schema, "states": literal(schema + ".entity_states"),
	})
	return statement + "\n" + Close(schema+".tenant_states"), err
}

// InboxVariants returns the part of Inbox for an inbox that lacks only the table of variants. It locks no existing
// table.
func InboxVariants(table, schema string) (string, error) {
	statement, err := render("inbox_variants.sql", map[string]string{
		"schema": schema, "inbox": literal(table), "states": literal(schema + ".entity_states"),
	})
	return statement + "\n" + Close(schema+".inbox_variants"), err
}

// APIRoles is the SQL list of the roles as which an HTTP API for the database, such as Supabase's or another PostgREST,
// runs the requests of the public.
const APIRoles = `'anon', 'anonymous', 'authenticated', 'web_anon'`

// Close returns a statement that revokes the default privileges of APIRoles on those of the quoted tables that its own
// transaction has created. Older tables keep their grants, on which an application may rely.
func Close(tables ...string) string {
	names := make([]string, len(tables))
	for i, table := range tables {
		names[i] = literal(table)
	}
	text, _ := files.ReadFile("close.sql") // Reading embedded files can't fail.
	return strings.NewReplacer("{{.roles}}", APIRoles, "{{.tables}}", strings.Join(names, ",\n      ")).
		Replace(string(text))
}

func literal(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }

func render(file string, values map[string]string) (string, error) {
	t, err := template.ParseFS(files, file)
	if err != nil {
		return "", err
	}
	var b strings.Builder
	if err := t.Execute(&b, values); err != nil {
		return "", err
	}
	return b.String(), nil
}
