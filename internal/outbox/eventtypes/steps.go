package eventtypes

import (
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/santhosh-tekuri/jsonschema/v6"
)

// countSteps makes some schemas and all their subschemas call step whenever they are applied to a value. It uses the
// keyword format, the only hook that the library calls before it descends into subschemas.
func countSteps(pending []*jsonschema.Schema, step func()) {
	seen := make(map[*jsonschema.Schema]bool)
	for ; len(pending) > 0; pending = pending[1:] {
		s := pending[0]
		if s == nil || seen[s] {
			continue
		}
		seen[s] = true
		format := jsonschema.Format{Validate: func(any) error { return nil }}
		if s.Format != nil {
			format = *s.Format // The library shares the original between all schemas.
		}
		s.Format = &jsonschema.Format{Name: format.Name, Validate: func(value any) error {
			step()
			return format.Validate(value)
		}}
		pending = append(pending, subschemas(s)...)
	}
}

// subschemas returns the schemas that the keywords of a schema apply. Some of them are nil.
func subschemas(s *jsonschema.Schema) []*jsonschema.Schema {
	all := slices.Concat(s.AllOf, s.AnyOf, s.OneOf, s.PrefixItems, []*jsonschema.Schema{
		s.Ref, s.RecursiveRef, s.Not, s.If, s.Then, s.Else, s.PropertyNames, s.UnevaluatedProperties, s.Contains,
		s.Items2020, s.UnevaluatedItems, s.ContentSchema,
	})
	if s.DynamicRef != nil {
		all = append(all, s.DynamicRef.Ref)
	}
	all = slices.AppendSeq(all, maps.Values(s.Properties))
	all = slices.AppendSeq(all, maps.Values(s.PatternProperties))
	all = slices.AppendSeq(all, maps.Values(s.DependentSchemas))
	untyped := []any{s.AdditionalProperties, s.Items, s.AdditionalItems}
	for _, keyword := range slices.AppendSeq(untyped, maps.Values(s.Dependencies)) {
		switch keyword := keyword.(type) {
		case *jsonschema.Schema:
			all = append(all, keyword)
		case []*jsonschema.Schema:
			all = append(all, keyword...)
		}
	}
	return all
}

// dynamicAnchors returns the schemas with a $dynamicAnchor within a part of a document, whose URL is location. A
// $dynamicRef can lead to them although no keyword names them.
func dynamicAnchors(compiler *jsonschema.Compiler, part any, location string) (found []*jsonschema.Schema) {
	switch part := part.(type) {
	case map[string]any:
		if _, isAnchor := part["$dynamicAnchor"].(string); isAnchor {
			// The compiler returns the schema that it already has. An error means data, such as an example.
			if s, err := compiler.Compile(location); err == nil {
				found = append(found, s)
			}
		}
		for key, child := range part {
			found = append(found, dynamicAnchors(compiler, child, location+"/"+url.PathEscape(pointerToken.Replace(key)))...)
		}
	case []any:
		for i, child := range part {
			found = append(found, dynamicAnchors(compiler, child, location+"/"+strconv.Itoa(i))...)
		}
	}
	return found
}

// pointerToken escapes a key for a JSON pointer.
var pointerToken = strings.NewReplacer("~", "~0", "/", "~1")
