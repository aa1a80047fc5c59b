package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/dispatcher/convert"
	"github.com/cdc-relay/cdc-relay/internal/config/document"
	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
)

// PayloadVersion is one version of the payloads.
type PayloadVersion struct {
	// The name by which events and destinations state the version, as in 2027-01. It may have up to 63 letters, digits,
	// dots, hyphens and underscores.
	Name string `yaml:"name"`
	// What is different from the version before. The first version has none. If several change one type, the relay
	// applies them in this order.
	Changes []PayloadChange `yaml:"changes"`
}

// PayloadChange is a difference between two versions.
type PayloadChange struct {
	// The event types that change, with patterns as in match.event_types.
	EventTypes []string `yaml:"event_types"`
	// What changes, for the customers who read it in the portal.
	Description string `yaml:"description"`
	// A jq program that turns a payload into that of the version before, as in .total = .total.amount. It has $event, like
	// a transform. If it fails, the delivery becomes a dead letter.
	Down string `yaml:"down" read:"program"`
	// The type's JSON Schema in the version before, as YAML or as a JSON text. It needs a change of exactly one type.
	// Without it, the catalogs of earlier versions have no schema for the type.
	SchemaBefore string `yaml:"schema_before" read:"json"`
	// JSON file to read schema_before from.
	SchemaBeforeFile string `yaml:"schema_before_file"`
}

// Versions returns the compiled payload_versions, or nil if there are none.
func (c *Config) Versions() *convert.Versions { return c.versions }

// Pin returns the version in which the destination gets payloads.
func (d *Destination) Pin() convert.Pin {
	return convert.Pin{Versions: d.Versions, Name: d.PayloadVersion}
}

func changeKey(version, change int) string {
	return indexed(indexed("payload_versions", version)+".changes", change)
}

// atChange returns the key and the text of a convert.ChangeError.
func atChange(err error) (key, text string) {
	wrong, _ := errors.AsType[*convert.ChangeError](err)
	return changeKey(wrong.Version, wrong.Change) + "." + wrong.Key, wrong.Error()
}

// CompileVersions completes a Config with PayloadVersions that doesn't come from Load.
func (c *Config) CompileVersions() error { return c.completeVersions(origin{Document: document.New()}) }

// completeVersions compiles the versions, and gives them to the static destinations.
func (c *Config) completeVersions(src origin) (err error) {
	var all []convert.Version
	for i, version := range c.PayloadVersions {
		all = append(all, convert.Version{Name: version.Name})
		for j := range version.Changes {
			change := &version.Changes[j]
			if !src.reread { // A rotation of secrets must not depend on these files.
				if err := readSchemaFile(change.SchemaBeforeFile, &change.SchemaBefore); err != nil {
					return src.at(changeKey(i, j)+".schema_before_file", err.Error())
				}
			}
			if strings.TrimSpace(change.Down) == "" {
				return src.at(changeKey(i, j), "has no down; write the jq program that gives the payload of the version before")
			}
			all[i].Changes = append(all[i].Changes, convert.Change{
				EventTypes: glob.Patterns(change.EventTypes), Description: change.Description, Down: change.Down,
				SchemaBefore: rawJSON(eventtypes.QuoteNullTypes(change.SchemaBefore)),
			})
		}
	}
	if len(all) > 0 {
		c.versions, err = convert.New(all, cmp.Or(c.CurrentPayloadVersion, all[0].Name))
	}
	if err != nil {
		return src.at(atChange(err))
	}
	for i := range c.Destinations {
		c.Destinations[i].Versions = c.versions
	}
	return nil
}

var versionName = regexp.MustCompile(`^[A-Za-z0-9._-]{1,63}$`)

// maxPayloadVersions bounds the conversions of one event.
const maxPayloadVersions = 100

func (c *Config) checkPayloadVersions(v checker) {
	names := c.versions.Names()
	v.rejectIf(len(names) > maxPayloadVersions, "payload_versions", "has %d entries; the limit is %d", len(names),
		maxPayloadVersions)
	for i, name := range names {
		v := v.in(indexed("payload_versions", i))
		v.rejectIf(!versionName.MatchString(name), "name", "is %q, not 1 to 63 letters, digits, _, . or -", name)
		v.rejectIf(strings.EqualFold(name, convert.Latest), "name", "is reserved for destinations without conversions")
		v.rejectIf(slices.Contains(names[:i], name), "name", "two versions are called %s", name)
		v.rejectIf(i == 0 && len(c.versions.All[0].Changes) > 0, "changes", "the first version has no version before it; "+
			"list the versions with the oldest first, and give the first no changes")
		for j, change := range c.versions.All[i].Changes {
			c.checkChange(v.in(indexed("changes", j)), change)
		}
	}
	if current := c.CurrentPayloadVersion; current != "" && !slices.Contains(names, current) {
		v.rejectIf(true, "current_payload_version", "is %q, which payload_versions doesn't list", current)
	}
	for i, d := range c.Destinations {
		v.in(indexed("destinations", i)).noError("payload_version", d.Pin().Check())
	}
	for i, o := range append([]NamedOutbox{{Columns: c.Outbox.Columns}}, c.Outboxes...) {
		key, _ := OutboxKey(i - 1)
		v.rejectIf(o.Columns.PayloadVersion != "" && len(names) == 0, key+".columns.payload_version",
			"needs payload_versions")
	}
	if !v.failed() && !c.origin.reread {
		c.checkExamples(v)
	}
}

func (c *Config) checkChange(v checker, change convert.Change) {
	v.rejectIf(len(change.EventTypes) == 0, "event_types", `is empty; list the types that change, or "*" for all`)
	for _, pattern := range change.EventTypes {
		types, _ := glob.NewMatcher([]string{pattern}) // It has been compiled before.
		isListed := slices.ContainsFunc(c.EventTypes, func(t EventType) bool { return types.Match(t.Name) })
		// A misspelled type would reach each destination unconverted.
		v.rejectIf(len(c.EventTypes) > 0 && !isListed, "event_types", "has %q, which matches none of event_types", pattern)
	}
	if change.SchemaBefore != nil {
		v.rejectIf(len(change.EventTypes) != 1 || glob.HasMeta(change.EventTypes[0]), "schema_before",
			"describes one type; give each type a change of its own")
		v.noError("schema_before", errorOf(eventtypes.Compile(change.SchemaBefore)))
	}
}

// checkExamples converts the catalog's examples to each version, and compares them with that version's schemas.
func (c *Config) checkExamples(v checker) {
	newest := c.EventCatalog()
	for i := len(c.versions.Names()) - 1; i > 0 && !v.failed(); i-- {
		before := c.versions.All[i-1].Name
		catalog, err := c.versions.Catalog(newest, before)
		if err != nil {
			key, text := atChange(err)
			v.rejectIf(true, key, "%s; event_types describes the newest version, %s", text, c.versions.Newest())
		}
		for j, change := range c.versions.All[i].Changes {
			if change.SchemaBefore != nil {
				v.noError(changeKey(i, j)+".down", checkExample(catalog, change.EventTypes[0]))
			}
		}
	}
}

func checkExample(catalog eventtypes.Catalog, name string) error {
	t, _ := catalog.Find(name)
	if t.Example == nil {
		return nil
	}
	problems, _ := catalog.NewChecker().Check(name, t.Example) // A check that is too costly finds nothing.
	if problems != nil {
		return fmt.Errorf("turns the example of %s into %.200s, which does not fit schema_before: %s",
			name, t.Example, strings.Join(problems, "; "))
	}
	return nil
}

// CatalogIn returns EventCatalog as it is in a payload version, or in the current one for "".
func (c *Config) CatalogIn(version string) (eventtypes.Catalog, error) {
	pin := convert.Pin{Versions: c.versions, Name: cmp.Or(version, convert.Latest)}
	if err := pin.Check(); err != nil {
		return nil, fmt.Errorf("the payload version %w", err)
	}
	return c.versions.Catalog(c.EventCatalog(), pin.Shown())
}

// versionColumns returns the names that the outboxes have in columns.payload_version, without the empty ones.
func (c *Config) versionColumns() []string {
	all := []string{c.Outbox.Columns.PayloadVersion}
	for _, o := range c.Outboxes {
		all = append(all, o.Columns.PayloadVersion)
	}
	return slices.DeleteFunc(all, func(name string) bool { return name == "" })
}
