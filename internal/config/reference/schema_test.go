package reference

import (
	"bytes"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/santhosh-tekuri/jsonschema/v6"

	_ "github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds/all"
	"github.com/cdc-relay/cdc-relay/internal/config"
)

// minimal is what a relay needs.
const minimal = `
database: { url: "postgres://relay@db/shop" }
destinations:
  - { name: billing, url: "https://billing.example.com/hooks", secrets: [ whsec_c2VjcmV0 ] }
`

func TestEveryKeyHasDescriptionAndVariable(t *testing.T) {
	t.Parallel()
	keys := Keys()
	seen := make(map[string]bool)
	for _, k := range keys {
		if len(k.Description) < 10 || !strings.HasSuffix(k.Description, ".") {
			t.Errorf("%s has no description: %q", k.Path, k.Description)
		}
		if !k.Group && (!strings.HasPrefix(k.Env, "CDC_RELAY_") || strings.HasSuffix(k.Env, "_") || seen[k.Env]) {
			t.Errorf("%s has the variable %q", k.Path, k.Env)
		}
		seen[k.Env] = true
	}
	if !strings.Contains(Topic(), "CDC_RELAY_DESTINATIONS_0_SECRETS_FILE") {
		t.Error("help config lacks a key")
	}
}

func TestSchemaAcceptsWhatLoadAccepts(t *testing.T) {
	t.Parallel()
	text, err := Schema()
	if err != nil {
		t.Fatal(err)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("cdc-relay.json", document); err != nil {
		t.Fatal(err)
	}
	schema, err := compiler.Compile("cdc-relay.json")
	if err != nil {
		t.Fatal(err)
	}
	validate := func(text string) error {
		var value any
		if err := yaml.Unmarshal([]byte(text), &value); err != nil {
			t.Fatalf("%v in:\n%s", err, text)
		}
		plain, err := json.Marshal(value)
		if err != nil {
			t.Fatal(err)
		}
		instance, err := jsonschema.UnmarshalJSON(bytes.NewReader(plain))
		if err != nil {
			t.Fatal(err)
		}
		return schema.Validate(instance)
	}
	defaults, err := yaml.Marshal(config.Default())
	if err != nil {
		t.Fatal(err)
	}
	packaged, err := os.ReadFile("../../../deploy/debian/cdc-relay.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, good := range []string{
		minimal, string(packaged), strings.ReplaceAll(string(defaults), "null", "[]"),
		minimal + `alerts: { urls: [ "https://a/", { url: "https://b/", type: slack } ] }`,
		minimal + `window: { events: "${EVENTS}" }` + "\nslot: { on_lost: \"${ON_LOST}\" }\nshutdown_timeout: \"${TIME}\"",
		"inbox: { partners: [ { name: a, preset: github } ] }\nretry: { schedule: [ 1m, 1h30m ] }",
	} {
		if err := validate(good); err != nil {
			t.Errorf("%v in:\n%s", err, good)
		}
	}
	for _, bad := range []string{
		"databse: { url: a }", "database: { uri: a }", "slot: { on_lost: cry }", "window: { events: many }",
		"shutdown_timeout: soon",
		"destinations: [ { kind: pigeon } ]", "inbox: { partners: [ { preset: missing } ] }",
		"retry: { schedule: 1m }", "parking: { enabled: perhaps }",
	} {
		if validate(bad) == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}
