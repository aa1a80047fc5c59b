package reference

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"time"

	"github.com/invopop/jsonschema"

	"github.com/cdc-relay/cdc-relay/dispatcher/broker/kinds"
	"github.com/cdc-relay/cdc-relay/inbox"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/value"
)

// Schema returns the JSON Schema of the configuration file, for editors that complete and check it. No key is required,
// since each may come from the environment.
func Schema() ([]byte, error) {
	w, err := readDescriptions()
	if err != nil {
		return nil, err
	}
	reflector := jsonschema.Reflector{
		FieldNameTag: "yaml", DoNotReference: true, ExpandedStruct: true, Anonymous: true, RequiredFromJSONSchemaTags: true,
		LookupComment: w.of, Mapper: scalar,
	}
	schema := reflector.Reflect(&config.Config{})
	schema.Version = "http://json-schema.org/draft-07/schema#" // the draft that YAML servers of editors support
	schema.Title = "cdc-relay"
	setChoices(property(schema, "inbox", "partners", "preset"), inbox.Presets())
	setChoices(property(schema, "destinations", "kind"), append([]string{"http"}, kinds.Names()...))
	defaults := config.Default()
	setDefaults(schema, reflect.ValueOf(&defaults).Elem())
	alerts := property(schema, "alerts", "urls") // each may be just its URL
	alerts.Items = &jsonschema.Schema{AnyOf: []*jsonschema.Schema{{Type: "string"}, alerts.Items}}
	text, err := json.MarshalIndent(schema, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("write the schema: %w", err)
	}
	return append(text, '\n'), nil
}

func setChoices(key *jsonschema.Schema, choices []string) {
	for _, choice := range choices {
		key.Enum = append(key.Enum, choice)
	}
}

// variable matches a reference to an environment variable. Any value may be or contain one.
const variable = `\$\{[A-Za-z_][A-Za-z0-9_]*(:?[-=?+].*)?\}|^\$[A-Za-z_]`

// scalar returns the schema of a type that isn't a text but may be a variable in the file; nil leaves the type to the
// library.
func scalar(t reflect.Type) *jsonschema.Schema {
	orVariable := func(s *jsonschema.Schema) *jsonschema.Schema {
		return &jsonschema.Schema{AnyOf: []*jsonschema.Schema{s, {Type: "string", Pattern: variable}}}
	}
	if t == reflect.TypeFor[time.Duration]() {
		return &jsonschema.Schema{AnyOf: []*jsonschema.Schema{
			{Enum: []any{0, "0"}}, {Type: "string", Pattern: `^([0-9.]+ ?[nuµmshdw][a-z]* ?)+$|` + variable},
		}}
	}
	if t == reflect.TypeFor[value.Bytes]() {
		return &jsonschema.Schema{AnyOf: []*jsonschema.Schema{
			{Type: "integer"}, {Type: "string", Pattern: `^[0-9.]+ ?[kKMGT]?i?B?$|` + variable},
		}}
	}
	switch t.Kind() {
	case reflect.Bool:
		return orVariable(&jsonschema.Schema{Type: "boolean"})
	case reflect.Int, reflect.Int64:
		return orVariable(&jsonschema.Schema{Type: "integer"})
	case reflect.Float64:
		return orVariable(&jsonschema.Schema{Type: "number"})
	}
	return nil
}

// setDefaults adds the default values to the schema.
func setDefaults(schema *jsonschema.Schema, v reflect.Value) {
	for i := range v.NumField() {
		value := v.Field(i)
		p, ok := schema.Properties.Get(v.Type().Field(i).Tag.Get("yaml"))
		switch {
		case !ok:
		case value.Kind() == reflect.Struct:
			setDefaults(p, value)
		case value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Struct:
			setDefaults(p.Items, entryOf(value.Type()))
		default:
			p.Default = defaultValue(value)
			if len(p.Enum) > 0 {
				p.AnyOf = []*jsonschema.Schema{{Enum: p.Enum}, {Type: "string", Pattern: variable}}
				p.Enum, p.Type = nil, ""
			}
		}
	}
}

func defaultValue(v reflect.Value) any {
	switch typed := v.Interface().(type) {
	case time.Duration:
		return value.FormatDuration(typed)
	case []time.Duration:
		return durations(typed)
	case []string, map[string]string:
		return nil
	default:
		return typed
	}
}

// property returns the schema of a key.
func property(schema *jsonschema.Schema, path ...string) *jsonschema.Schema {
	for _, name := range path {
		schema, _ = cmp.Or(schema.Items, schema).Properties.Get(name)
	}
	return schema
}
