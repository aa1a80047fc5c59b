package eventtypes

import (
	"bytes"
	"encoding/json"
	"net/url"
	"strconv"
	"strings"
)

// embed returns a schema for a location in an OpenAPI document, where # would otherwise mean the whole document.
// Generators follow only JSON pointers, so references to an $id or an $anchor become pointers too.
func embed(schema json.RawMessage, location string) any {
	if len(schema) == 0 {
		return object{}
	}
	var parsed any
	decoder := json.NewDecoder(bytes.NewReader(schema))
	decoder.UseNumber()
	// Without references, return the original text, which keeps the author's order of properties.
	hasReferences := bytes.Contains(schema, []byte(`"$ref"`)) || bytes.Contains(schema, []byte(`"mapping"`))
	if !hasReferences || decoder.Decode(&parsed) != nil {
		return schema
	}
	root, _ := url.Parse(baseURL + "schema")
	pointers := map[string]string{root.String(): location} // by the URL of an $id or an $anchor
	walk(parsed, root, location, func(keywords object, base *url.URL, pointer string) {
		if keywords["$id"] != nil {
			pointers[base.String()] = pointer
		}
		if anchor, _ := keywords["$anchor"].(string); anchor != "" {
			pointers[base.String()+"#"+anchor] = pointer
		}
	})
	walk(parsed, root, location, func(keywords object, base *url.URL, _ string) {
		moveReference(keywords, "$ref", base, pointers)
		discriminator, _ := keywords["discriminator"].(object)
		mapping, _ := discriminator["mapping"].(object)
		for value := range mapping {
			moveReference(mapping, value, base, pointers)
		}
		delete(keywords, "$id") // The pointers would be resolved against it.
	})
	return parsed
}

// moveReference replaces the reference under a key by a pointer into the document.
func moveReference(in object, key string, base *url.URL, pointers map[string]string) {
	reference, isText := in[key].(string)
	target, err := base.Parse(reference)
	if !isText || err != nil {
		return
	}
	resource, _, _ := strings.Cut(target.String(), "#")
	_, fragment, _ := strings.Cut(reference, "#")
	if pointer, isNamed := pointers[resource+"#"+fragment]; isNamed {
		in[key] = pointer
	} else if pointer, isKnown := pointers[resource]; isKnown && (fragment == "" || fragment[0] == '/') {
		in[key] = pointer + fragment
	}
}

// walk visits a schema, or a list of schemas, and all subschemas. base is the URL that their references start from.
func walk(schema any, base *url.URL, pointer string, visit func(keywords object, base *url.URL, pointer string)) {
	if list, isList := schema.([]any); isList {
		for i, item := range list {
			walk(item, base, pointer+"/"+strconv.Itoa(i), visit)
		}
	}
	keywords, isSchema := schema.(object)
	if !isSchema {
		return
	}
	if id, hasID := keywords["$id"].(string); hasID {
		if own, err := base.Parse(id); err == nil {
			base = own
		}
	}
	visit(keywords, base, pointer)
	for keyword, value := range keywords {
		switch keyword {
		case "const", "enum", "default", "examples", "discriminator": // data, not schemas
		case "properties", "patternProperties", "dependentSchemas", "dependencies", "$defs", "definitions":
			named, _ := value.(object)
			for name, member := range named {
				walk(member, base, pointer+"/"+keyword+"/"+url.PathEscape(pointerToken.Replace(name)), visit)
			}
		default:
			walk(value, base, pointer+"/"+keyword, visit)
		}
	}
}
