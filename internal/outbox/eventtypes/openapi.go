package eventtypes

import (
	"cmp"
	"regexp"
)

// Info is the title and the version of an exported document. Empty fields get defaults.
type Info struct {
	Title   string `json:"title"`
	Version string `json:"version"`
}

type object = map[string]any

// OpenAPI returns an OpenAPI 3.1 document with one webhook for each type, ready to be encoded as JSON. It describes the
// requests to a destination with the default body and signature.
// https://spec.openapis.org/oas/v3.1.0#oasWebhooks
func (c Catalog) OpenAPI(info Info) map[string]any {
	webhooks, schemas := object{}, object{}
	for _, t := range c {
		name := unsafeInName.ReplaceAllString(t.Name, "_")
		for schemas[name] != nil {
			name += "_"
		}
		location := "#/components/schemas/" + name
		schemas[name] = embed(t.Schema, location)
		webhooks[t.Name] = object{"post": operation(t, name, location)}
	}
	info.Title, info.Version = cmp.Or(info.Title, "Webhooks"), cmp.Or(info.Version, "1")
	return object{"openapi": "3.1.0", "info": info, "webhooks": webhooks, "components": object{"schemas": schemas}}
}

// unsafeInName matches the characters that OpenAPI doesn't allow in the name of a component.
var unsafeInName = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

func operation(t Type, id, schemaLocation string) object {
	content := object{"schema": object{"$ref": schemaLocation}}
	if len(t.Example) > 0 {
		content["example"] = t.Example
	}
	return object{
		"operationId": id, "summary": t.Name, "description": t.Description,
		"parameters": []object{
			header("webhook-id", "The id of the event. It is the same at each attempt."),
			header("webhook-timestamp", "The time of the attempt, in seconds since 1970."),
			header("webhook-signature", "The signatures of Standard Webhooks, separated by spaces."),
			header("Cdc-Relay-Event-Type", "The type of the event: "+t.Name),
		},
		"requestBody": object{"required": true, "content": object{"application/json": content}},
		"responses":   object{"2XX": object{"description": "The event is delivered."}},
	}
}

func header(name, description string) object {
	return object{
		"name": name, "in": "header", "required": true, "description": description, "schema": object{"type": "string"},
	}
}
