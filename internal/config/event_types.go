package config

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/glob"
	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
)

// EventType is an entry of the catalog.
type EventType struct {
	// The event type, exactly as in the outbox, as in order.paid.
	Name string `yaml:"name"`
	// What the event means, for the developers who receive it.
	Description string `yaml:"description"`
	// The JSON Schema of the payload, as YAML or as a JSON text. It can't refer to other files or URLs. An event that
	// doesn't fit is reported by doctor and event wait, and is delivered all the same.
	Schema string `yaml:"schema" read:"json"`
	// JSON file to read schema from.
	SchemaFile string `yaml:"schema_file"`
	// A payload that fits the schema, as YAML or as a JSON text. Test events of this type send it.
	Example string `yaml:"example" read:"json"`
	// Whether the portal and the OpenAPI export leave the type out. A dynamic destination with a tenant gets it only if
	// you list its exact name there.
	Internal bool `yaml:"internal"`
}

// EventCatalog returns the types of event_types, and those that only portal.event_types has, in the newest version.
func (c *Config) EventCatalog() eventtypes.Catalog {
	all := eventtypes.Catalog{}
	for _, t := range c.EventTypes {
		all = append(all, eventtypes.Type{
			Name: t.Name, Description: cmp.Or(t.Description, c.Portal.EventTypes[t.Name]),
			Schema: rawJSON(t.Schema), Example: rawJSON(t.Example), Internal: t.Internal,
		})
	}
	for name, description := range c.Portal.EventTypes {
		if _, listed := all.Find(name); !listed && c.Portal.hasCatalog() {
			all = append(all, eventtypes.Type{Name: name, Description: description})
		}
	}
	slices.SortFunc(all, func(a, b eventtypes.Type) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// PortalCatalog returns the types that customers can choose, as CatalogIn does. It is empty if they can choose any.
func (c *Config) PortalCatalog(version string) eventtypes.Catalog {
	catalog, _ := c.CatalogIn(version) // An unknown version has no types.
	return slices.DeleteFunc(catalog, func(t eventtypes.Type) bool {
		_, offered := c.Portal.EventTypes[t.Name]
		return !offered
	})
}

func rawJSON(text string) json.RawMessage {
	if text == "" {
		return nil
	}
	return json.RawMessage(text)
}

// completeEventTypes reads the files of schemas, and gives portal.event_types its default.
func (c *Config) completeEventTypes(src origin) error {
	for i := range c.EventTypes {
		// A rotation of secrets must not depend on these files.
		if !src.reread {
			if err := readSchemaFile(c.EventTypes[i].SchemaFile, &c.EventTypes[i].Schema); err != nil {
				return src.at(indexed("event_types", i)+".schema_file", err.Error())
			}
		}
		c.EventTypes[i].Schema = eventtypes.QuoteNullTypes(c.EventTypes[i].Schema)
	}
	offersAny := len(c.Portal.EventTypes) > 0 && !c.Portal.hasCatalog()
	if !c.Portal.Enabled() || len(c.EventTypes) == 0 || offersAny {
		return nil
	}
	offered := make(map[string]string)
	for _, t := range c.EventCatalog() {
		if description, listed := c.Portal.EventTypes[t.Name]; listed || len(c.Portal.EventTypes) == 0 && !t.Internal {
			offered[t.Name] = cmp.Or(description, t.Description)
		}
	}
	c.Portal.EventTypes = offered
	return nil
}

func readSchemaFile(path string, schema *string) error {
	if path == "" {
		return nil
	}
	if *schema != "" {
		return errors.New("is set in addition to schema")
	}
	text, err := parse.ReadText(path)
	if err != nil {
		return err
	}
	if *schema = strings.TrimSpace(text); *schema == "" {
		return errors.New(path + " is empty")
	}
	if err := eventtypes.CheckSyntax([]byte(text)); err != nil {
		return fmt.Errorf("%s %w", path, err)
	}
	return nil
}

func (c *Config) checkEventTypes(v checker) {
	seen := make(map[string]bool)
	for i, t := range c.EventTypes {
		v := v.in(indexed("event_types", i))
		v.notEmpty("name", t.Name)
		v.rejectIf(glob.HasMeta(t.Name), "name", "is the pattern %q; list each type by its name", t.Name)
		v.rejectIf(seen[t.Name], "name", "two event types are called %q", t.Name)
		seen[t.Name] = true
		_, offered := c.Portal.EventTypes[t.Name]
		v.rejectIf(t.Internal && offered, "internal", "is true, but portal.event_types offers %s to customers", t.Name)
		t.checkSchema(v, func(key, text, fix string) { c.origin.Warn(indexed("event_types", i)+"."+key, text, fix) })
	}
	v.rejectIf(c.Portal.Enabled() && len(c.EventTypes) > 0 && len(c.Portal.EventTypes) == 0, "event_types",
		"has only internal types, so the portal would let customers subscribe to every event; add a type for them")
	if c.Portal.Enabled() && len(c.EventTypes)+len(c.Portal.EventTypes) == 0 {
		c.origin.Refuse("portal.event_types", "is missing, so customers could subscribe to every event of their tenant",
			`list the types for customers, as in event_types: [ { name: order.paid } ]; or, to offer all, write under `+
				`portal: event_types: { "*": All events }`)
	}
}

func (t EventType) checkSchema(v checker, warn func(key, text, fix string)) {
	v.rejectIf(t.Example != "" && !json.Valid([]byte(t.Example)), "example", "is not JSON")
	if t.Schema == "" {
		return
	}
	key := "schema"
	if t.SchemaFile != "" {
		key = "schema_file"
	}
	schema, err := eventtypes.Compile([]byte(t.Schema))
	if err != nil {
		v.rejectIf(true, key, "the schema of %s %v", t.Name, err)
		return
	}
	for _, pattern := range schema.Unchecked {
		warn(key, fmt.Sprintf("has the pattern %q, which the relay can't read, so it accepts every value there", pattern),
			"correct the pattern if it has a mistake; otherwise only this check is missing")
	}
	if t.Example == "" {
		return
	}
	problems, err := schema.Check([]byte(t.Example))
	v.rejectIf(problems != nil, "example", "does not fit the schema of %s: %s", t.Name, strings.Join(problems, "; "))
	if err != nil {
		warn("example", "was not checked against the schema: "+err.Error(),
			"use a smaller example, or a schema with fewer recursive alternatives")
	}
}
