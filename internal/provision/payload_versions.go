package provision

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/human"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/postgres"
)

// The database keeps the names of the payload versions that were last in use. A config alone can't show that a version
// was removed or renamed. Then a destination that states none would pass to the next version, and an earlier one would
// miss the conversions of the removed version.

// PayloadVersions is what the checks need to know of the config's versions.
type PayloadVersions struct {
	Names  []string          // the oldest first
	Static map[string]string // the payload_version of each static destination
}

// unnamedVersions finds a column payload_version that the config doesn't name, although it has versions.
var unnamedVersions = columnHazard{
	column: func(o Options) string {
		if len(o.PayloadVersions.Names) == 0 || o.settingsOf(o.Table).StatesVersions {
			return ""
		}
		return "payload_version"
	},
	suspect: "true",
	check: func(_ context.Context, _ postgres.Database, o Options) (string, error) {
		key := o.settingsOf(o.Table).Key + ".columns.payload_version"
		fix := fmt.Sprintf(`if it has the version of each event, set %s: payload_version; otherwise set %[1]s: ""`, key)
		return "", errorWithHint(fix,
			`%s has a column "payload_version" that the config doesn't name, so no event would be converted`, o.Table.Name)
	},
}

func readPayloadVersions(ctx context.Context, db Database, o Options) ([]string, error) {
	return postgres.Get[[]string](ctx, db, "read the payload versions",
		o.Expand(`SELECT coalesce((SELECT names FROM {schema}.payload_versions), '{}')`))
}

// checkPayloadVersions refuses a change of the versions that would alter what a destination gets.
func checkPayloadVersions(ctx context.Context, db Database, o Options) (detail string, _ error) {
	configured := o.PayloadVersions.Names
	stored, err := readPayloadVersions(ctx, db, o)
	if err != nil && !isUnavailable(err) {
		return "", err
	}
	if len(stored) == 0 && len(configured) > 0 {
		err = requireConvertingProcesses(ctx, db, o)
	} else if err = nil; !slices.Equal(stored, configured[:min(len(stored), len(configured))]) {
		err = checkChangedVersions(ctx, db, o, stored)
	}
	return strings.Join(configured, ", "), err
}

// requireConvertingProcesses refuses the first versions beside a process that would ignore them. Once they are stored,
// the trigger require_conversions keeps such a process from leading.
//
// COMPAT: a heartbeat without id_prefixes is from 0.9.0. The interval is status.InstanceTimeout.
func requireConvertingProcesses(ctx context.Context, db Database, o Options) error {
	host, err := postgres.Get[string](ctx, db, "look for older processes", o.Expand(`SELECT coalesce(min(host), '')
		FROM {schema}.instances WHERE seen_at > now() - interval '20 seconds' AND NOT live ? 'id_prefixes'`))
	switch {
	case isUnavailable(err):
		return nil
	case host != "":
		return errorWithHint("finish the upgrade without payload_versions, and add them afterwards",
			"the process on %s can't convert payloads", host)
	}
	return err
}

// selectPins returns the name of a dynamic destination for each payload_version, which is "" if a row states none.
const selectPins = `SELECT coalesce(settings ->> 'payload_version', ''), min(name)
	FROM {schema}.destinations GROUP BY 1`

// selectStatedVersions counts the letters that may yet be sent, by their version. The headers need not be valid JSON.
const selectStatedVersions = `SELECT coalesce(nullif(substring(headers FROM
		'(?i)"` + outbox.VersionHeader + `"\s*:\s*"?([\w.-]*)'), 'null'), ''), count(*)
	FROM {schema}.dead_letters WHERE state IN ('SCHEDULED', 'DELAYED', 'DEAD') GROUP BY 1`

func checkChangedVersions(ctx context.Context, db Database, o Options, stored []string) error {
	change := versionChange{stored, o.PayloadVersions.Names}
	if !slices.Equal(change.kept(stored), change.kept(change.configured)) {
		return errorWithHint("list them in the order "+strings.Join(stored, ", "), "payload_versions has changed its order")
	}
	pins, err := postgres.Map[string, string](ctx, db, "read the versions of destinations", o.Expand(selectPins))
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(o.PayloadVersions.Static)) {
		pins[o.PayloadVersions.Static[name]] = name
	}
	for _, pin := range slices.Sorted(maps.Keys(pins)) {
		if lost := change.lostFor(pin); lost != "" {
			return errorWithHint("keep the version in its place until each destination states a later payload_version",
				"payload_versions has removed, renamed or displaced %s, on which destination %s relies", lost, pins[pin])
		}
	}
	letters, err := postgres.Map[string, int](ctx, db, "read the versions of letters", o.Expand(selectStatedVersions))
	for _, stated := range slices.Sorted(maps.Keys(letters)) {
		if lost := change.lostName(stated); lost != "" {
			return errorWithHint("keep the version in its place until they are delivered or discarded",
				"payload_versions has removed, renamed or displaced %s, the version of %s", lost,
				human.Plural(letters[stated], "parked, delayed or dead event", "parked, delayed or dead events"))
		}
	}
	return err
}

// versionChange compares two lists of versions. stored is not empty.
type versionChange struct{ stored, configured []string }

// kept returns those of some names that both lists have.
func (c versionChange) kept(names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !slices.Contains(c.stored, name) || !slices.Contains(c.configured, name)
	})
}

// lostName returns the stored version that a name has meant, and no longer does; "" if there is none. The name "" means
// the first version. An only version has converted nothing, so "" loses nothing if all versions go.
func (c versionChange) lostName(name string) string {
	switch {
	case name != "" && slices.Contains(c.stored, name) && !slices.Contains(c.configured, name):
		return name
	case name != "", len(c.configured) == 0 && len(c.stored) == 1:
		return ""
	case len(c.configured) == 0 || c.configured[0] != c.stored[0]:
		return c.stored[0]
	}
	return ""
}

// lostFor is lostName for a destination, which also relies on each version between its own and the last that is kept.
// For example, an event of v3 can't be converted to v1 without v2.
func (c versionChange) lostFor(pin string) string {
	if lost := c.lostName(pin); lost != "" || pin != "" && !slices.Contains(c.stored, pin) {
		return lost
	}
	var gap string
	for _, name := range c.stored[max(0, slices.Index(c.stored, pin)):] {
		if !slices.Contains(c.configured, name) {
			gap = name
		} else if gap != "" {
			return gap
		}
	}
	return ""
}

// StorePayloadVersions saves the versions of a config that has passed the checks.
func StorePayloadVersions(ctx context.Context, db Database, o Options) error {
	if !o.Use.Relay {
		return nil
	}
	stored, err := readPayloadVersions(ctx, db, o)
	if err != nil || slices.Equal(stored, o.PayloadVersions.Names) {
		return Explain(err, o)
	}
	return Explain(postgres.Exec(ctx, db, "store the payload versions",
		o.Expand(`INSERT INTO {schema}.payload_versions (names) VALUES (coalesce($1::text[], '{}'))
			ON CONFLICT (is_only) DO UPDATE SET names = excluded.names`), o.PayloadVersions.Names), o)
}
