package eventtypes

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/cdc-relay/cdc-relay/internal/lib/signature"
)

// Export says what to export. Empty fields get defaults.
type Export struct {
	Title, Version string // of the document
	PayloadVersion string
	WithInternal   bool
}

// Requests describes the requests that carry the payloads.
type Requests struct {
	Formats     signature.Formats
	Body        string // as the key body of a destination
	ContentType string // "" for that of Body
}

type object = map[string]any

// OpenAPI returns an OpenAPI 3.1 document with one webhook for each type, ready to be encoded as JSON.
// https://spec.openapis.org/oas/v3.1.0#oasWebhooks
func (c Catalog) OpenAPI(x Export, r Requests) map[string]any {
	if len(r.Formats) == 0 {
		r.Formats = signature.Formats{signature.Standard()}
	}
	headers := r.attributeHeaders()
	for _, h := range r.Formats.Headers() {
		headers = append(headers, header(h.Name, h.Content))
	}
	if x.PayloadVersion != "" {
		headers = append(headers, header("Cdc-Relay-Payload-Version",
			"The version of the payload: "+x.PayloadVersion+", or an earlier one if the event was written in that."))
	}
	webhooks, schemas := object{}, object{}
	for _, t := range c {
		name := unsafeInName.ReplaceAllString(t.Name, "_")
		for schemas[name] != nil {
			name += "_"
		}
		location := "#/components/schemas/" + name
		schemas[name] = embed(t.Schema, location)
		webhooks[t.Name] = object{"post": r.operation(t, name, location, headers)}
	}
	info := object{"title": cmp.Or(x.Title, "Webhooks"), "version": cmp.Or(x.Version, x.PayloadVersion, "1")}
	return object{"openapi": "3.1.0", "info": info, "webhooks": webhooks, "components": object{"schemas": schemas}}
}

// unsafeInName matches the characters that OpenAPI doesn't allow in the name of a component.
var unsafeInName = regexp.MustCompile(`[^a-zA-Z0-9._-]`)

func (r Requests) operation(t Type, id, schemaLocation string, headers []object) object {
	mediaType, content := r.body(t, object{"$ref": schemaLocation})
	return object{
		"operationId": id, "summary": t.Name, "description": t.Description,
		"parameters":  append(slices.Clip(headers), header("Cdc-Relay-Event-Type", "The type of the event: "+t.Name)),
		"requestBody": object{"required": true, "content": object{cmp.Or(r.ContentType, mediaType): content}},
		"responses":   object{"2XX": object{"description": "The event is delivered."}},
	}
}

func header(name, description string) object {
	return object{
		"name": name, "in": "header", "required": true, "description": description, "schema": object{"type": "string"},
	}
}
