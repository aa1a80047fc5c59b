package eventtypes

import (
	"cmp"
	"regexp"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// Info is the title and the version of an exported document. Empty fields get defaults.
type Info struct {
	Title   string `json:"title"`
	Version string `json:"version"`

	Formats signature.Formats `json:"-"` // They sign the requests.
}

type object = map[string]any

// OpenAPI returns an OpenAPI 3.1 document with one webhook for each type, ready to be encoded as JSON. It describes the
// requests to a destination with the default body.
// https://spec.openapis.org/oas/v3.1.0#oasWebhooks
func (c Catalog) OpenAPI(info Info) map[string]any {
	if len(info.Formats) == 0 {
		info.Formats = signature.Formats{signature.Standard()}
	}
	webhooks, schemas := object{}, object{}
	for _, t := range c {
		name := unsafeInName.ReplaceAllString(t.Name, "_")
		for schemas[name] != nil {
			name += "_"
		}
		location := "#/components/schemas/" + name
		schemas[name] = embed(t.Schema, location)
		webhooks[t.Name] = object{"post": operation(t, name, location, info.Formats)}
	}
	info.Title, info.Version = cmp.Or(info.Title, "Webhooks"), cmp.Or(info.Version, "1")
	return object{"openapi": "3.1.0", "info": info, "webhooks": webhooks, "components": object{"schemas": schemas}}
}

// unsafeInName matches the characters that OpenAPI doesn't allow in the name of a component.
var unsafeInName = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

func operation(t Type, id, schemaLocation string, formats signature.Formats) object {
	var headers []object
	for _, h := range formats.Headers() {
		headers = append(headers, header(h.Name, h.Content))
	}
	content := object{"schema": object{"$ref": schemaLocation}}
	if len(t.Example) > 0 {
		content["example"] = t.Example
	}
	return object{
		"operationId": id, "summary": t.Name, "description": t.Description,
		"parameters":  append(headers, header("Cdc-Relay-Event-Type", "The type of the event: "+t.Name)),
		"requestBody": object{"required": true, "content": object{"application/json": content}},
		"responses":   object{"2XX": object{"description": "The event is delivered."}},
	}
}

func header(name, description string) object {
	return object{
		"name": name, "in": "header", "required": true, "description": description, "schema": object{"type": "string"},
	}
}
