package eventtypes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

const orderSchema = `{"type": "object", "required": ["total"], "$defs": {"money": {"type": "number", "minimum": 0}},
	"properties": {"total": {"$ref": "#/$defs/money"}, "email": {"format": "email"}, "card": {"pattern": "^x+$"},
		"default": {"$ref": "#/$defs/money"}}}`

func TestCheckNamesFieldsWithoutTheirValues(t *testing.T) {
	t.Parallel()
	checker := Catalog{{Name: "order.paid", Schema: []byte(orderSchema)}, {Name: "plain"}}.NewChecker()
	for payload, want := range map[string][]string{
		`{"total": 12.50}`: nil,
		`{}`:               {"$: missing property 'total'"},
		`{"total": "12"}`:  {"$.total: got string, want number"},
		`secret`:           {"the payload is not JSON"},
		`{"total": -4711, "email": "secret", "card": "secret"}`: {
			"$.card: does not match the pattern ^x+$", "$.email: is not a valid email", "$.total: does not satisfy minimum",
		},
	} {
		if got, err := checker.Check("order.paid", []byte(payload)); !slices.Equal(got, want) || err != nil {
			t.Errorf("%s: got %q and %v, want %q", payload, got, err, want)
		}
	}
	for _, name := range []string{"plain", "unknown"} {
		if got, err := checker.Check(name, []byte("any")); got != nil || err != nil {
			t.Errorf("type %s has no schema, but got %q and %v", name, got, err)
		}
	}
}

func TestCompileLoadsNoOtherDocument(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("got a request") }))
	defer server.Close()
	file := filepath.Join(t.TempDir(), "other.json")
	if err := os.WriteFile(file, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, target := range []string{server.URL + "/other.json", "file://" + file, "other.json"} {
		for _, keyword := range []string{"$ref", "$schema"} {
			_, err := Compile(fmt.Appendf(nil, `{%q: %q}`, keyword, target))
			if err == nil || !strings.Contains(err.Error(), "refers to "+target) {
				t.Errorf("%s %s: got %v, want a refusal", keyword, target, err)
			}
		}
	}
}

func TestCompileExplainsMistakes(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`{"type": "objekt"}`:      "$.type: value must be one of",
		`{"required": "id"}`:      "$.required: got string, want array",
		`{"$ref": "#/$defs/few"}`: "#/$defs/few",
		`{"type": `:               "is not JSON",
	} {
		if _, err := Compile([]byte(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestExportedSchemasResolveInTheDocument(t *testing.T) {
	t.Parallel()
	catalog := Catalog{
		{Name: "order paid", Schema: []byte(orderSchema), Example: []byte(`{"total": 12.50}`)}, {Name: "order/paid"},
	}
	text, err := json.Marshal(catalog.OpenAPI(Export{}, Requests{}))
	if err != nil || !bytes.Contains(text, []byte(`"example":{"total":12.50}`)) {
		t.Fatalf("%v; the example is missing in %s", err, text)
	}
	document, err := jsonschema.UnmarshalJSON(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("openapi.json", document); err != nil {
		t.Fatal(err)
	}
	for webhook, fits := range map[string]bool{"order%20paid": false, "order~1paid": true} {
		schema, err := compiler.Compile(
			"openapi.json#/webhooks/" + webhook + "/post/requestBody/content/application~1json/schema")
		if err != nil {
			t.Fatalf("%s: %v", webhook, err)
		}
		if err := schema.Validate(map[string]any{"total": "12"}); (err == nil) != fits {
			t.Errorf("%s: validation returned %v", webhook, err)
		}
	}
}

func TestPatternsOfJavaScriptAreChecked(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ pattern, fits, other string }{
		{`^(?!\\.)[a-z.]+$`, "a.b", ".a"}, {`^a\\u0020b$`, "a b", "ab"}, {`^a{1,2000}$`, "aa", "b"},
	} {
		schema, err := Compile([]byte(`{"pattern": "` + c.pattern + `"}`))
		if err != nil {
			t.Errorf("%s: %v", c.pattern, err)
			continue
		}
		none, _ := schema.Check([]byte(`"` + c.fits + `"`))
		some, _ := schema.Check([]byte(`"` + c.other + `"`))
		if none != nil || some == nil || schema.Unchecked != nil {
			t.Errorf("%s: the problems are %q and %q; unchecked: %q", c.pattern, none, some, schema.Unchecked)
		}
	}
	schema, err := Compile([]byte(`{"pattern": "^\\p{Unknown_To_Both}$"}`))
	if err != nil || len(schema.Unchecked) != 1 {
		t.Errorf("an unreadable pattern: got %+v, %v", schema, err)
	}
}

func TestExportHasOnlyPointersIntoTheDocument(t *testing.T) {
	t.Parallel()
	const schema = `{"$id": "https://shop.example/pet", "oneOf": [{"$ref": "#/$defs/Cat"}, {"$ref": "dog"}],
		"discriminator": {"propertyName": "kind", "mapping": {"cat": "#/$defs/Cat", "dog": "dog"}},
		"$defs": {"Cat": {"$anchor": "cat"}, "Dog": {"$id": "dog", "not": {"$ref": "pet#cat"}, "items": {"$ref": "#"}}}}`
	text, _ := json.Marshal(embed([]byte(schema), "#/S"))
	const want = `{"$defs":{"Cat":{"$anchor":"cat"},"Dog":{"items":{"$ref":"#/S/$defs/Dog"},` +
		`"not":{"$ref":"#/S/$defs/Cat"}}},"discriminator":{"mapping":{"cat":"#/S/$defs/Cat","dog":"#/S/$defs/Dog"},` +
		`"propertyName":"kind"},"oneOf":[{"$ref":"#/S/$defs/Cat"},{"$ref":"#/S/$defs/Dog"}]}`
	if string(text) != want {
		t.Errorf("got  %s\nwant %s", text, want)
	}
}
