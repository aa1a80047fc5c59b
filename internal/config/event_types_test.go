package config

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const portalKeys = `
destinations_table: { enabled: true }
outbox: { columns: { tenant: tenant } }
portal:
  listen: ":8082"
  secret: "0123456789abcdef0123456789abcdef"
`

func TestEventTypesAreReadAsJSON(t *testing.T) {
	t.Parallel()
	cfg, err := load(t, minimal+`
x-money: &money { type: number }
event_types:
  - name: order.paid
    schema:
      properties: { total: *money, again: { $ref: "#/properties/total" } }
    example:
      total: 12.50
      zip: 0042
      id: "7"
      note: ${NO_VARIABLE} <b>
      tags: [ True, null, 1e3 ]
  - name: order.lost
    example: |
      {"total": 1}
`)
	if err != nil {
		t.Fatal(err)
	}
	catalog := cfg.EventCatalog()
	for want, got := range map[string][]byte{
		`{"total": 1}`: catalog[0].Example,
		`{"properties":{"total":{"type":"number"},"again":{"$ref":"#/properties/total"}}}`:         catalog[1].Schema,
		`{"total":12.50,"zip":"0042","id":"7","note":"${NO_VARIABLE} <b>","tags":[true,null,1e3]}`: catalog[1].Example,
	} {
		if string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if len(cfg.Warnings) > 0 {
		t.Errorf("got the warnings %v", cfg.Warnings)
	}
}

func TestLoadRejectsInvalidEventTypes(t *testing.T) {
	t.Parallel()
	for keys, want := range map[string]string{
		`[ { description: a } ]`:                                     "event_types[0].name: is empty",
		`[ { name: "a.*" } ]`:                                        "is the pattern",
		`[ { name: a }, { name: a } ]`:                               "two event types",
		`[ { name: a, schema: { type: text } } ]`:                    "schema of a is not a valid JSON Schema: $.type",
		`[ { name: a, schema: a.json } ]`:                            "is not JSON",
		`[ { name: a, schema_file: /no/such/file } ]`:                "event_types[0].schema_file",
		`[ { name: a, schema: {}, schema_file: a } ]`:                "in addition to schema",
		`[ { name: a, example: "{" } ]`:                              "example: is not JSON",
		`[ { name: a, schema: { required: [ id ] }, example: {} } ]`: "does not fit the schema of a: $: missing",
		`[ { name: a, internal: true } ]` + portalKeys:               "has only internal types",
		`[ { name: a, internal: true } ]` + portalKeys + offersOnlyA: "offers a to customers",
	} {
		if _, err := load(t, minimal+"event_types: "+keys); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", keys, err, want)
		}
	}
}

const offersOnlyA = "  event_types: { a: \"\" }\n"

func TestPortalOffersTheCatalogUnlessItHasItsOwnList(t *testing.T) {
	t.Parallel()
	const types = `event_types: [ { name: a, description: A }, { name: b, description: B }, { name: c, internal: true } ]`
	for keys, want := range map[string]map[string]string{
		"": {"a": "A", "b": "B"}, offersOnlyA: {"a": "A"}, `  event_types: { "d.*": D }`: {"d.*": "D"},
	} {
		cfg, err := load(t, minimal+types+portalKeys+keys)
		if err != nil || !maps.Equal(cfg.Portal.EventTypes, want) || len(cfg.PortalCatalog("")) != len(want) {
			t.Errorf("%q: got %v, %v, %v; want %v", keys, cfg.Portal.EventTypes, cfg.PortalCatalog(""), err, want)
		}
	}
}

func TestSchemaFileDoesNotBlockARotation(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "a.json")
	if err := os.WriteFile(file, []byte(`{"type": "object"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	cfg, err := load(t, minimal+"event_types: [ { name: a, schema_file: "+file+" } ]")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if _, changed := cfg.FilesChanged(); changed {
		t.Error("the schema counts as a file of secrets")
	}
	if fresh, err := cfg.Reread(); err != nil || len(cfg.changedKeys(&fresh)) > 0 || fresh.EventTypes[0].Schema == "" {
		t.Errorf("got %+v, %v; want the schema that was loaded", fresh.EventTypes, err)
	}
}
