package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/records"
)

// Grant is a set of privileges on one object that the relay's role needs at run time.
type Grant struct {
	Privileges []string
	Object     pgx.Identifier // schema, or schema and table
	Column     string         // "" for the whole table

	isSpare bool // The config doesn't need it yet, but a reload can add a partner that does.
}

// SQL returns the GRANT statement for a role.
func (g Grant) SQL(role string) string {
	on := "ON TABLE"
	if len(g.Object) == 1 {
		on = "ON SCHEMA"
	} else if g.Column != "" {
		on = "(" + quote(g.Column) + ") ON TABLE"
	}
	return fmt.Sprintf("GRANT %s %s %s TO %s", strings.Join(g.Privileges, ", "), on, g.Object.Sanitize(), quote(role))
}

func quote(name string) string { return pgx.Identifier{name}.Sanitize() }

// ownGrant has the privileges on some tables of the relay's schema.
type ownGrant struct {
	privileges string
	tables     []string
}

const readWrite = "SELECT, INSERT, UPDATE, DELETE"

// Every process needs processGrants, and one that delivers events also relayGrants.
var (
	processGrants = []ownGrant{
		{"SELECT", []string{"schema_version"}},
		{"SELECT, INSERT", []string{"session_key", "admissions"}},
		{"SELECT, INSERT, UPDATE", []string{"audit"}},
		{"SELECT, INSERT, DELETE", []string{"samples"}},
		{readWrite, []string{"instances", "alerts", "idempotency_keys"}},
	}
	relayGrants = []ownGrant{
		{"SELECT, INSERT, DELETE", []string{"destination_changes"}},
		{"SELECT, DELETE", []string{"partial_sealing", "pending_migrations"}}, // COMPAT: 0.9.0 reads partial_sealing.
		{"SELECT, INSERT, UPDATE", []string{"systems", "replays", "retries", "trimmed", "shards", "payload_versions"}},
		{readWrite, []string{"messages", "erasures", "withdrawn_events", "pause_ends", "claims"}},
		{"SELECT", []string{"lane_resets"}},
		{"SELECT, INSERT, DELETE", []string{"clock"}},
		{readWrite, []string{
			"deliveries", "backlog", "replay_items", "settled", "skipped", "outboxes", "passed", "destination_starts",
		}},
		{readWrite, append(records.Segments(), "delivery_targets")},
		{readWrite, []string{
			"dead_letters", "paused_destinations", "checkpoints", "slot_state", "unmarked", "shard_holders",
			"destinations", "destination_versions", "destination_failures", "destination_rotations",
		}},
		{readWrite, []string{"destination_statistics", "destination_health"}},
		{readWrite, []string{"endpoint_profiles", "paused_tenants"}},
		{"SELECT, INSERT, DELETE", []string{"endpoint_tests"}},
		{"SELECT, UPDATE", []string{"destination_gaps"}},
	}
	tenantGrants = []ownGrant{{readWrite, []string{"inbox_tenants", "inbox_tenant_requests"}}}
)

// Grants returns the privileges that a role needs, besides replication, if another role owns the relay's objects.
func Grants(o Options) []Grant {
	use := o.Use
	var grants []Grant
	usable := make(map[string]bool) // schemas
	add := func(on pgx.Identifier, privileges ...string) {
		if !usable[on[0]] {
			usable[on[0]] = true
			grants = append(grants, Grant{Privileges: []string{"USAGE"}, Object: on[:1]})
		}
		grants = append(grants, Grant{Privileges: privileges, Object: on})
	}
	own := func(all ...ownGrant) {
		for _, g := range all {
			for _, table := range g.tables {
				add(pgx.Identifier{o.Schema, table}, strings.Split(g.privileges, ", ")...)
			}
		}
	}
	own(processGrants...)
	if use.Relay {
		own(relayGrants...)
		for _, of := range o.outboxes() {
			outbox := pgx.Identifier{of.Table.Name.Schema, of.Table.Name.Table}
			add(outbox, "SELECT")
			if of.Table.Marked {
				grants = append(grants, Grant{Privileges: []string{"UPDATE"}, Object: outbox, Column: of.Table.Columns.ProcessedAt})
			}
			if of.Table.Retention > 0 {
				add(outbox, "DELETE")
			}
		}
	}
	if use.Inbox != nil {
		add(use.Inbox, "SELECT", "INSERT", "UPDATE", "DELETE")
		add(use.EntityStates, "SELECT", "INSERT", "UPDATE")
		own(ownGrant{"SELECT, INSERT, DELETE", []string{"inbox_variants"}})
		own(ownGrant{"SELECT, INSERT, UPDATE", []string{"tenant_states"}})
	}
	required := len(grants)
	own(tenantGrants...)
	for i := required; i < len(grants); i++ {
		grants[i].isSpare = !use.Tenants
	}
	return grants
}

// tables returns all tables that the relay reads or writes.
func (o Options) tables() (names []catalog.Name) {
	seen := make(map[catalog.Name]bool)
	for _, g := range Grants(o) {
		if len(g.Object) != 2 || g.isSpare {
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

// ownTables returns the schema and the name of each table that the relay uses, except for outboxes.
func (o Options) ownTables() (schemas, tables []string) {
	outboxes := o.outboxes()
	return catalog.Split(slices.DeleteFunc(o.tables(), func(name catalog.Name) bool {
		return slices.ContainsFunc(outboxes, func(of Options) bool { return of.Table.Name == name })
	}))
}

// RoleSQL returns the statements that grant a role every privilege that it needs.
func RoleSQL(role string, o Options) string {
	var b strings.Builder
	if o.Use.Relay {
		// At an upgrade the role may replicate already, and the tables' owner could not grant that.
		lacking := "NOT EXISTS (SELECT FROM pg_roles r WHERE rolname = " + catalog.Literal(role) +
			"\n  AND (rolreplication OR " + replicatesByMembership + "))"
		b.WriteString(onlyIf(lacking,
			fmt.Sprintf("ALTER ROLE %s REPLICATION; -- on RDS and Aurora: GRANT rds_replication TO %[1]s;", quote(role))))
	}
	for _, g := range Grants(o) {
		b.WriteString(g.SQL(role) + ";\n")
	}
	if o.Use.Relay {
		b.WriteString(grantRename(o.Schema, quote(role)) + ";\n")
		b.WriteString(grantEmptyLog(o.Schema, quote(role)) + ";\n")
		b.WriteString(grantCancel(o.Schema, quote(role)) + "; -- your application's role needs this to cancel events\n")
	}
	return b.String()
}

// grantRename returns the statement that lets a quoted role run init --copy, which also needs its right to replicate.
func grantRename(schema, role string) string {
	return "GRANT UPDATE (installation, next_installation) ON TABLE " + versionTable(schema) + " TO " + role
}

// emptyLogFunction returns the signature of the function that truncates a table of the delivery log.
func emptyLogFunction(schema string) string { return quote(schema) + ".empty_log(regclass)" }

func grantEmptyLog(schema, role string) string {
	return "GRANT EXECUTE ON FUNCTION " + emptyLogFunction(schema) + " TO " + role
}

// cancelFunction returns the signature of the function that cancels a delayed event.
func cancelFunction(schema string) string { return quote(schema) + ".cancel(anycompatible, text)" }

// grantCancel returns the statement that lets a quoted role cancel events. The relay itself doesn't call the function.
func grantCancel(schema, role string) string {
	return "GRANT EXECUTE ON FUNCTION " + cancelFunction(schema) + " TO " + role
}

// WhoMayCancel returns the step that says which roles can cancel delayed events after GrantTo.
func WhoMayCancel(role string, o Options) Step {
	return Step{Object: "function " + o.Schema + ".cancel", Done: fmt.Sprintf(
		"only its owner and %s may call it; for your application: GRANT USAGE ON SCHEMA %s TO app; %s",
		role, quote(o.Schema), grantCancel(o.Schema, "app"))}
}

// GrantTo grants a role every privilege that it needs. Only the owner of the tables can do that.
func GrantTo(ctx context.Context, db Database, role string, o Options) (Step, error) {
	step := Step{Object: "role " + role, Done: "granted"}
	var replicates, byMembership bool
	err := db.QueryRow(ctx, `SELECT r.rolsuper OR r.rolreplication OR `+replicatesByMembership+`,
		to_regrole('rds_replication') IS NOT NULL
		FROM pg_roles r WHERE r.rolname = $1`, role).Scan(&replicates, &byMembership)
	if errors.Is(err, pgx.ErrNoRows) {
		return step, hint.Wrap(fmt.Errorf("role %s does not exist", role),
			fmt.Sprintf("CREATE ROLE %s LOGIN PASSWORD '…'", quote(role)))
	}
	if err != nil {
		return step, fmt.Errorf("look up role %s: %w", role, err)
	}
	rights, err := ReadRights(ctx, db, o)
	if err != nil {
		return step, err
	}
	for _, g := range Grants(o) {
		if rights.SchemaOwner != "" && g.Object[0] == o.Schema {
			continue // The last step reports it, unless the grantee owns the schema.
		}
		if _, err := db.Exec(ctx, g.SQL(role)); err != nil {
			return step, errorWithHint("run it as the owner of the tables or as a superuser", "%s: %w", g.SQL(role), err)
		}
	}
	if o.Use.Relay && rights.SchemaOwner == "" {
		to := quote(role)
		optional := grantRename(o.Schema, to) + "; " + grantEmptyLog(o.Schema, to) + "; " + grantCancel(o.Schema, to)
		if _, err := db.Exec(ctx, optional); err != nil {
			return step, errorWithHint("run it as the owner of the tables or as a superuser", "grant functions: %w", err)
		}
	}
	if o.Use.Relay && !replicates {
		statement := fmt.Sprintf("ALTER ROLE %s REPLICATION", quote(role))
		if byMembership {
			statement = "GRANT rds_replication TO " + quote(role)
		}
		if _, err := db.Exec(ctx, statement); err != nil {
			return step, errorWithHint("the other privileges are granted; run this statement as a superuser, or as the "+
				"administrator of the service", "%s: %w", statement, err)
		}
	}
	// Postgres only warns if the grantor holds a privilege without the right to pass it on.
	return step, checkGrantsOf(ctx, db, role, o)
}

// CheckGrants returns an error that lists the privileges that the current role lacks. Other checks report missing
// objects.
func CheckGrants(ctx context.Context, q catalog.Querier, o Options) error {
	role, err := postgres.Get[string](ctx, q, "look up privileges", `SELECT current_user`)
	if err != nil {
		return err
	}
	return checkGrantsOf(ctx, q, role, o)
}

func checkGrantsOf(ctx context.Context, q catalog.Querier, role string, o Options) error {
	var needed []Grant
	var schemas, tables, columns, privileges []string
	for _, g := range Grants(o) {
		if g.isSpare {
			continue
		}
		for _, privilege := range g.Privileges {
			needed = append(needed, Grant{Privileges: []string{privilege}, Object: g.Object, Column: g.Column})
			schemas, tables = append(schemas, g.Object[0]), append(tables, cmp.Or(g.Object[1:]...))
			columns, privileges = append(columns, g.Column), append(privileges, privilege)
		}
	}
	missing, err := postgres.Select(ctx, q, "look up privileges", pgx.RowTo[int], selectLacking,
		schemas, tables, columns, privileges, role)
	if err != nil || len(missing) == 0 {
		return err
	}
	var lacking, statements []string
	for _, i := range missing {
		lacking = append(lacking, fmt.Sprintf("%s on %s", privileges[i], needed[i].Object.Sanitize()))
		statements = append(statements, needed[i].SQL(role))
	}
	return hint.Wrap(fmt.Errorf("role %s lacks %s", role, strings.Join(lacking, ", ")), strings.Join(statements, "; "))
}

// selectLacking returns the indexes of the privileges that role $5 lacks on existing schemas, tables or columns. It
// joins the catalogs, because a role can't resolve names in a schema that it may not use.
const selectLacking = `SELECT g.place - 1 FROM unnest($1::name[], $2::name[], $3::name[], $4::text[])
		WITH ORDINALITY AS g (nspname, relname, attname, privilege, place)
	WHERE NOT (SELECT CASE
			WHEN g.relname = '' THEN has_schema_privilege($5::name, n.oid, g.privilege)
			WHEN g.attname = '' THEN has_table_privilege($5::name, c.oid, g.privilege)
			ELSE has_column_privilege($5::name, c.oid, a.attnum, g.privilege) END
		FROM pg_namespace n
		LEFT JOIN LATERAL (SELECT oid FROM pg_class WHERE relnamespace = n.oid AND relname = g.relname OFFSET 0) c ON true
		LEFT JOIN pg_attribute a ON a.attrelid = c.oid AND a.attname = g.attname WHERE n.nspname = g.nspname)
	ORDER BY 1`

// checkLogRotation warns if the role may not truncate the tables of the delivery log. That doesn't stop the relay,
// because an installation that grants by default privileges on tables must keep working after an upgrade.
func checkLogRotation(ctx context.Context, q catalog.Querier, o Options) error {
	lacking, err := postgres.Select(ctx, q, "look up the privilege on empty_log", pgx.RowTo[string],
		`SELECT current_user::text FROM pg_proc p JOIN pg_namespace n ON n.oid = p.pronamespace
		WHERE n.nspname = $1 AND p.proname = 'empty_log' AND NOT has_function_privilege(p.oid, 'EXECUTE')`, o.Schema)
	if err != nil || len(lacking) == 0 {
		return err
	}
	return errorWithHint(grantEmptyLog(o.Schema, quote(lacking[0])),
		"role %s can't rotate the delivery log, so each delivery will write several times as much WAL", lacking[0])
}

// CheckSecurity returns an error if row level security hides rows from this role. Hidden rows would never be marked,
// nor sent after a lost slot. A policy that allows everything to the role is accepted.
//
// https://www.postgresql.org/docs/current/ddl-rowsecurity.html
func CheckSecurity(ctx context.Context, q catalog.Querier, o Options) error {
	return checkSecurityOf(ctx, q, o.tables())
}

func checkSecurityOf(ctx context.Context, q catalog.Querier, names []catalog.Name) error {
	schemas, tables := catalog.Split(names)
	var role string
	var hidden []string
	err := q.QueryRow(ctx, `SELECT quote_ident(current_user), ARRAY(SELECT format('%I.%I', n.nspname, c.relname)
		FROM `+catalog.Named+`
		WHERE c.relkind IN ('r', 'p') AND (has_schema_privilege(n.oid, 'USAGE') OR c.relrowsecurity)
		AND row_security_active(c.oid)
		AND NOT (EXISTS (SELECT FROM pg_policy p WHERE p.polrelid = c.oid AND p.polpermissive AND p.polcmd = '*'
			AND pg_get_expr(p.polqual, p.polrelid) = 'true'
				AND (p.polwithcheck IS NULL OR pg_get_expr(p.polwithcheck, p.polrelid) = 'true')
				AND (0 = ANY (p.polroles) OR EXISTS (SELECT FROM unnest(p.polroles) r WHERE pg_has_role(r, 'USAGE'))))
			AND NOT EXISTS (SELECT FROM pg_policy p WHERE p.polrelid = c.oid AND NOT p.polpermissive)))`,
		schemas, tables).Scan(&role, &hidden)
	if err != nil {
		return fmt.Errorf("look up row level security: %w", err)
	}
	if len(hidden) == 0 {
		return nil
	}
	policies := make([]string, len(hidden))
	for i, table := range hidden {
		policies[i] = fmt.Sprintf("CREATE POLICY cdc_relay ON %s TO %s USING (true) WITH CHECK (true)", table, role)
	}
	return hint.Wrap(fmt.Errorf("row level security hides rows of %s from role %s", strings.Join(hidden, ", "), role),
		fmt.Sprintf("ALTER ROLE %s BYPASSRLS; -- or, by the owner of the tables: %s", role, strings.Join(policies, "; ")))
}
