package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
)

// Grant is a right that the relay's role needs while it runs.
type Grant struct {
	Privileges []string
	On         string         // SCHEMA or TABLE
	Object     pgx.Identifier // schema, or schema and table
	Column     string         // of the table; "" for all of it
}

// SQL returns the statement that grants the right to a role.
func (g Grant) SQL(role string) string {
	column := ""
	if g.Column != "" {
		column = " (" + quote(g.Column) + ")"
	}
	return fmt.Sprintf("GRANT %s%s ON %s %s TO %s",
		strings.Join(g.Privileges, ", "), column, g.On, g.Object.Sanitize(), quote(role))
}

func quote(name string) string { return pgx.Identifier{name}.Sanitize() }

// Use says which parts of cdc-relay a role runs.
type Use struct {
	Relay        bool
	DeletesRows  bool           // of the outbox, if there is a retention
	Inbox        pgx.Identifier // nil for none
	EntityStates pgx.Identifier
}

// Grants returns the rights that a role needs besides replication if another role owns what `cdc-relay init` creates.
func Grants(o Options) []Grant {
	use := o.Use
	var grants []Grant
	add := func(on pgx.Identifier, privileges ...string) {
		kind := "TABLE"
		if len(on) == 1 {
			kind = "SCHEMA"
		}
		grants = append(grants, Grant{Privileges: privileges, On: kind, Object: on})
	}
	var schemas []string
	uses := func(schema string) {
		if !slices.Contains(schemas, schema) {
			schemas = append(schemas, schema)
			add(pgx.Identifier{schema}, "USAGE")
		}
	}
	own := func(privileges string, tables ...string) {
		for _, table := range tables {
			add(pgx.Identifier{o.Schema, table}, strings.Split(privileges, ", ")...)
		}
	}

	uses(o.Schema)
	const (
		read   = "SELECT"
		insert = "SELECT, INSERT"
		update = "SELECT, INSERT, UPDATE"
		log    = "SELECT, INSERT, DELETE"
		all    = "SELECT, INSERT, UPDATE, DELETE"
	)
	own(read, "schema_version")
	own(insert, "session_key")
	own(update, "audit")
	own(log, "samples")
	own(all, "instances")
	if use.Relay {
		own("SELECT, DELETE", "destination_changes", "partial_sealing")
		own(insert, "systems", "skipped")
		own(update, "replays", "trimmed", "shards")
		own(log, "deliveries", "backlog", "replay_items", "settled", "messages", "clock")
		own(all, "dead_letters", "paused_destinations", "checkpoints", "slot_state", "unmarked", "shard_holders",
			"destinations", "destination_versions", "destination_failures", "destination_rotations")
		for _, of := range o.outboxes() {
			outbox := pgx.Identifier{of.Outbox.Schema, of.Outbox.Table}
			uses(of.Outbox.Schema)
			add(outbox, "SELECT")
			if of.Mark {
				grants = append(grants,
					Grant{Privileges: []string{"UPDATE"}, On: "TABLE", Object: outbox, Column: of.Columns.ProcessedAt})
			}
			if of.Use.DeletesRows {
				add(outbox, "DELETE")
			}
		}
	}
	if use.Inbox != nil {
		uses(use.Inbox[0])
		add(use.Inbox, "SELECT", "INSERT", "UPDATE", "DELETE")
		uses(use.EntityStates[0])
		add(use.EntityStates, "SELECT", "INSERT", "UPDATE")
	}
	return grants
}

// tables returns all tables that the relay reads or writes.
func (o Options) tables() (names []catalog.Name) {
	seen := make(map[catalog.Name]bool)
	for _, g := range Grants(o) {
		if len(g.Object) != 2 {
			continue
		}
		name := catalog.Name{Schema: g.Object[0], Table: g.Object[1]}
		if !seen[name] {
			seen[name] = true
			names = append(names, name)
		}
	}
	return names
}

// ownTables returns the schema and the name of each table that the relay uses and that is no outbox.
func (o Options) ownTables() (schemas, tables []string) {
	outboxes := o.outboxes()
	for _, name := range o.tables() {
		if !slices.ContainsFunc(outboxes, func(of Options) bool { return of.Outbox == name }) {
			schemas, tables = append(schemas, name.Schema), append(tables, name.Table)
		}
	}
	return schemas, tables
}

// RoleSQL returns the statements that grant a role all that it needs.
func RoleSQL(role string, o Options) string {
	var b strings.Builder
	if o.Use.Relay {
		// At an upgrade the role has the right already, and the owner of the tables could not grant it.
		lacking := "NOT EXISTS (SELECT FROM pg_roles r WHERE rolname = " + catalog.Literal(role) +
			"\n  AND (rolreplication OR " + replicatesByMembership + "))"
		b.WriteString(onlyIf(lacking,
			fmt.Sprintf("ALTER ROLE %s REPLICATION; -- on RDS and Aurora: GRANT rds_replication TO %[1]s;", quote(role))))
	}
	for _, g := range Grants(o) {
		b.WriteString(g.SQL(role) + ";\n")
	}
	return b.String()
}

// GrantTo grants a role all that it needs. Only the owner of the tables can do that.
func GrantTo(ctx context.Context, db Database, role string, o Options) (Step, error) {
	step := Step{Object: "role " + role, Done: "granted"}
	var replicates, byMembership bool
	err := db.QueryRow(ctx, `SELECT r.rolsuper OR r.rolreplication OR `+replicatesByMembership+`,
		to_regrole('rds_replication') IS NOT NULL
		FROM pg_roles r WHERE r.rolname = $1`, role).Scan(&replicates, &byMembership)
	if errors.Is(err, pgx.ErrNoRows) {
		return step, hint.Wrap(fmt.Errorf("there is no role %s", role),
			fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '…'", quote(role)))
	}
	if err != nil {
		return step, fmt.Errorf("look up role %s: %w", role, err)
	}
	var statements []string
	if o.Use.Relay && !replicates {
		statement := fmt.Sprintf("ALTER ROLE %s REPLICATION", quote(role))
		if byMembership {
			statement = "GRANT rds_replication TO " + quote(role)
		}
		statements = append(statements, statement)
	}
	for _, g := range Grants(o) {
		statements = append(statements, g.SQL(role))
	}
	for _, s := range statements {
		if _, err := db.Exec(ctx, s); err != nil {
			return step, hint.Wrap(fmt.Errorf("%s: %w", s, err), "run it as the owner of the tables or as a superuser")
		}
	}
	return step, nil
}

// CheckGrants returns an error that names the rights which the current role lacks. Other checks report missing objects.
func CheckGrants(ctx context.Context, q catalog.Querier, o Options) error {
	var role string
	if err := q.QueryRow(ctx, `SELECT current_user`).Scan(&role); err != nil {
		return fmt.Errorf("look up privileges: %w", err)
	}
	var lacking, statements []string
	for _, g := range Grants(o) {
		for _, privilege := range g.Privileges {
			held, err := g.held(ctx, q, privilege)
			if err != nil {
				return fmt.Errorf("look up privileges on %s: %w", g.Object.Sanitize(), err)
			}
			if !held {
				one := Grant{Privileges: []string{privilege}, On: g.On, Object: g.Object, Column: g.Column}
				lacking = append(lacking, fmt.Sprintf("%s on %s", privilege, g.Object.Sanitize()))
				statements = append(statements, one.SQL(role))
			}
		}
	}
	if len(lacking) == 0 {
		return nil
	}
	return hint.Wrap(fmt.Errorf("role %s lacks %s", role, strings.Join(lacking, ", ")), strings.Join(statements, "; "))
}

func (g Grant) held(ctx context.Context, q catalog.Querier, privilege string) (held bool, err error) {
	if g.On == "SCHEMA" {
		err = q.QueryRow(ctx, `SELECT coalesce(
			(SELECT has_schema_privilege(oid, $2) FROM pg_namespace WHERE nspname = $1), true)`,
			g.Object[0], privilege).Scan(&held)
		return held, err
	}
	check := `has_table_privilege(c.oid, $3)`
	args := []any{g.Object[0], g.Object[1], privilege}
	if g.Column != "" {
		check = `coalesce((SELECT has_column_privilege(c.oid, a.attnum, $3) FROM pg_attribute a
			WHERE a.attrelid = c.oid AND a.attname = $4), true)`
		args = append(args, g.Column)
	}
	// A role can't resolve names in a schema that it may not use, so this joins the catalogs.
	err = q.QueryRow(ctx, `SELECT coalesce((SELECT `+check+` FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
		WHERE n.nspname = $1 AND c.relname = $2), true)`, args...).Scan(&held)
	return held, err
}
