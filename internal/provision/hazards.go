package provision

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/cdc-relay/cdc-relay/internal/lib/hint"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
	"github.com/cdc-relay/cdc-relay/internal/postgres/catalog"
	"github.com/cdc-relay/cdc-relay/internal/store/outboxtable"
)

// A hazard is a state of the database in which the relay works, but may send wrong events or lose some. It refuses
// what has never run, and stops nothing that has:
//
//	a first start, a migration, a newly named outbox   RefuseHazards returns an error before anything is written
//	a process has started                              Admit stores its sources in the table admissions
//	from then on, also at a restart                    the process reports FindHazards in status and in an alert
//
// For example, somebody grants INSERT on the outbox to PUBLIC at night. The relay alerts, and still starts after a
// crash. The next release then refuses to migrate until the grant is revoked.

// Hazard is one finding of a hazardCheck.
type Hazard struct {
	Check string
	Err   error // It names the objects, and has a hint.

	sources []string // It refuses a start unless all of these are admitted.
}

// hazardCheck is a row of hazardChecks.
type hazardCheck struct {
	name  string
	scope scope
	find  hazardFunc
}

// hazardFunc returns all hazards of one kind. It writes nothing, and also runs before init and before a migration, so
// an outbox or a table of the relay may be missing. Its error is that of a statement.
type hazardFunc func(context.Context, Database, Options) ([]Hazard, error)

// These are the sources that are no outbox.
const (
	sourceTables       = "tables" // the relay's own
	sourceDestinations = "destinations"
)

// sources returns all that the options name.
func (o Options) sources() []string {
	all := []string{sourceTables}
	if o.Use.Inbox != nil {
		all = append(all, tableSource(o.inbox()))
	}
	if !o.Use.Relay {
		return all
	}
	if o.DynamicDestinations {
		all = append(all, sourceDestinations)
	}
	for _, t := range o.configuredOutboxes() {
		all = append(all, tableSource(t.Name))
	}
	for _, settings := range o.Settings {
		if settings.MessagePrefix != "" {
			all = append(all, messageSource(settings.MessagePrefix))
		}
	}
	return all
}

func tableSource(name catalog.Name) string { return "table:" + name.Path() }

func messageSource(prefix string) string { return "messages:" + prefix }

// sourceOf returns the source of an outbox table. That of a pattern's table is the pattern.
func (o Options) sourceOf(t outboxtable.Table) string {
	name, _, isMember := strings.Cut(t.Outbox, ":")
	for _, configured := range o.configuredOutboxes() {
		if isMember && configured.Outbox == name {
			return tableSource(configured.Name)
		}
	}
	return tableSource(t.Name)
}

// hazardOf returns a hazard that concerns some outbox tables or patterns. It refuses a start if any of them is new.
func (o Options) hazardOf(err error, tables ...outboxtable.Table) Hazard {
	h := Hazard{Err: err}
	for _, t := range tables {
		h.sources = append(h.sources, o.sourceOf(t))
	}
	return h
}

// FindHazards runs all hazard checks. A check that fails doesn't stop the others.
func FindHazards(ctx context.Context, db Database, o Options) (all []Hazard, _ error) {
	ctx = catalog.ReadingOnce(ctx)
	var failures []error
	for _, c := range hazardChecks(o) {
		found, err := c.run(ctx, db, o)
		all, failures = append(all, found...), append(failures, err)
	}
	return all, errors.Join(failures...)
}

func (c hazardCheck) run(ctx context.Context, db Database, o Options) ([]Hazard, error) {
	found, err := c.find(ctx, db, o)
	for i := range found {
		found[i].Check = c.name
	}
	return found, err
}

// RefuseHazards returns an error that names the hazards which concern a first start, a migration or a new source. If
// all sources are admitted, it only checks that the database is no copy, whose admissions are those of the original.
func RefuseHazards(ctx context.Context, db Database, o Options) error {
	if err := checkNotCopied(ctx, db, o); err != nil {
		return err
	}
	admitted, err := readAdmitted(ctx, db, o.Schema)
	isNew := func(source string) bool { return !slices.Contains(admitted, source) }
	if err != nil || !slices.ContainsFunc(o.sources(), isNew) {
		return err
	}
	found, err := FindHazards(ctx, db, o)
	if err != nil {
		return Explain(err, o)
	}
	return joinHazards(slices.DeleteFunc(found, func(h Hazard) bool { return !slices.ContainsFunc(h.sources, isNew) }))
}

// joinHazards returns one error for some hazards, or nil for none.
func joinHazards(hazards []Hazard) error {
	const maxNamed = 5
	var named []error
	for _, h := range hazards[:min(len(hazards), maxNamed)] {
		named = append(named, h.Err)
	}
	if more := len(hazards) - len(named); more > 0 {
		named = append(named, errorWithHint("cdc-relay doctor lists all", "%d more findings", more))
	}
	return joinProblems(named...)
}

// readAdmitted returns no source before a migration.
func readAdmitted(ctx context.Context, db Database, schema string) ([]string, error) {
	sources, err := postgres.Select(ctx, db, "read the admitted outboxes", pgx.RowTo[string], postgres.Expand(schema,
		`SELECT source FROM {schema}.admissions WHERE (SELECT max(version) FROM {schema}.schema_version) >= $1`),
		LatestVersion())
	if isUnavailable(err) {
		return nil, nil
	}
	return sources, err
}

// Admit is RefuseHazards for a set-up that has created its objects, and then stores that its sources have run. The
// first one with dynamic destinations also stores the name of the installation.
func Admit(ctx context.Context, db Database, o Options, report func(Step)) error {
	if err := StorePayloadVersions(ctx, db, o); err != nil {
		return err
	}
	admitted, err := readAdmitted(ctx, db, o.Schema)
	added := slices.DeleteFunc(o.sources(), func(source string) bool { return slices.Contains(admitted, source) })
	if err != nil || len(added) == 0 {
		return err
	}
	if err := RefuseHazards(ctx, db, o); err != nil {
		return err
	}
	if slices.Contains(added, sourceDestinations) {
		if err := StoreName(ctx, db, o, report); err != nil {
			return err
		}
	}
	slices.Sort(added) // Processes that start together must not deadlock.
	return Explain(postgres.Exec(ctx, db, "admit the outboxes",
		o.Expand(`INSERT INTO {schema}.admissions (source) SELECT unnest($1::text[]) ON CONFLICT DO NOTHING`), added), o)
}

// refuseNewTable returns an error for the hazards of a table that has begun to match an admitted pattern. The table
// then waits with all its rows, and the others go on.
func refuseNewTable(ctx context.Context, db Database, o Options, t outboxtable.Table) error {
	ctx = catalog.ReadingOnce(ctx)
	var all []Hazard
	for _, find := range []hazardFunc{
		findOutboxWriters, unnamedDelays.find, unnamedVersions.find, domainDefaults.find, payloadColumns.find,
		repeatedIDs.find,
	} {
		found, err := find(ctx, db, o.forOutbox(t))
		if err != nil {
			return err
		}
		all = append(all, found...)
	}
	shared, err := findSharedIDs(ctx, db, o)
	if err != nil {
		return err
	}
	isOfOthers := func(h Hazard) bool { return !slices.Contains(h.sources, o.sourceOf(t)) }
	return joinHazards(append(all, slices.DeleteFunc(shared, isOfOthers)...))
}

// hazardFindings returns a failure for each hazard, and a pass for each check that finds none.
func hazardFindings(ctx context.Context, db Database, o Options) (findings []Finding) {
	for _, c := range hazardChecks(o) {
		found, err := c.run(ctx, db, o)
		for _, h := range found {
			findings = append(findings, Finding{Check: c.name, Detail: hint.Text(h.Err), Try: hint.Of(h.Err)})
		}
		if err != nil {
			findings = append(findings, Finding{
				Check: c.name, Detail: "not checked: " + hint.Text(err), Try: "remove the cause, and run doctor again",
			})
		} else if len(found) == 0 {
			findings = append(findings, Finding{Check: c.name, OK: true})
		}
	}
	return findings
}

// columnHazard is a check of one column of each outbox table. A pattern can have thousands of tables, so one query
// selects the suspects, and only these are checked.
type columnHazard struct {
	column  func(Options) string // "" leaves the outbox out
	suspect string               // an SQL condition on the column's pg_attribute a and pg_type t
	check   tableCheck           // An error with a hint is a hazard.

	readsRows bool // The check takes a sample. In the background it leaves out the tables of patterns.
}

func (c columnHazard) find(ctx context.Context, db Database, o Options) (found []Hazard, _ error) {
	outboxes, err := o.AllOutboxes(ctx, db)
	if err != nil {
		return nil, err
	}
	var schemas, tables, columns []string
	for _, of := range outboxes {
		schemas, tables = append(schemas, of.Table.Name.Schema), append(tables, of.Table.Name.Table)
		columns = append(columns, c.column(of))
	}
	suspects, err := postgres.Select(ctx, db, "look up the columns of the outboxes", pgx.RowTo[int],
		`SELECT u.place - 1 FROM `+catalog.Named+`, LATERAL (SELECT FROM pg_attribute a JOIN pg_type t ON t.oid = a.atttypid
			WHERE a.attrelid = c.oid AND a.attname = ($3::text[])[u.place]::name AND (`+c.suspect+`) OFFSET 0) suspect
		WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' ORDER BY 1`, schemas, tables, columns)
	if err != nil {
		return nil, err
	}
	for _, i := range suspects {
		of := outboxes[i]
		switch err := c.checkSuspect(ctx, db, of); {
		case err == nil, of.Table.Absent(err), isUnavailable(err): // Other checks report a missing privilege.
		case hint.Of(err) != "":
			found = append(found, o.hazardOf(err, of.Table))
		default:
			return found, fmt.Errorf("check %s: %w", of.Table.Name, err)
		}
	}
	return found, nil
}

// checkSuspect waits for no lock in the background, where it would hold a connection of the admin page.
func (c columnHazard) checkSuspect(ctx context.Context, db Database, o Options) error {
	if !c.readsRows || !o.InBackground {
		_, err := c.check(ctx, db, o)
		return err
	}
	if o.Table.IsMember() {
		return nil
	}
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		err := postgres.Exec(ctx, tx, "limit the wait for locks", `SET LOCAL lock_timeout = '100ms'`)
		if err == nil {
			_, err = c.check(ctx, tx, o)
		}
		return err
	})
}
