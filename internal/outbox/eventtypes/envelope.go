package eventtypes

import (
	"encoding/json"
	"maps"
	"slices"
)

// body returns the media type of a request's body, and its schema and example. Package message makes these bodies.
func (r Requests) body(t Type, payloadSchema object) (mediaType string, content object) {
	const when = "2027-01-01T12:00:00Z"
	text, instant := object{"type": "string"}, object{"type": "string", "format": "date-time"}
	named := object{"type": "string", "const": t.Name}
	switch r.Body {
	case "standard":
		return "application/json", envelope(t.Example,
			object{"type": named, "timestamp": instant, "data": payloadSchema}, nil,
			object{"type": t.Name, "timestamp": when})
	case "cloudevents":
		return "application/cloudevents+json", envelope(t.Example,
			object{
				"specversion": text, "id": text, "source": text, "type": named, "time": instant, "datacontenttype": text,
				"data": payloadSchema,
			},
			object{"subject": text, "partitionkey": text},
			object{
				"specversion": "1.0", "id": "1", "source": "/cdc-relay/cdc_relay", "type": t.Name, "time": when,
				"datacontenttype": "application/json",
			})
	}
	content = object{"schema": payloadSchema}
	if len(t.Example) > 0 {
		content["example"] = t.Example
	}
	return "application/json", content
}

// envelope describes an object that has the payload as its member data.
func envelope(payload json.RawMessage, required, optional, example object) object {
	properties := maps.Clone(required)
	maps.Copy(properties, optional)
	content := object{
		"schema": object{"type": "object", "required": slices.Sorted(maps.Keys(required)), "properties": properties},
	}
	if len(payload) > 0 {
		example["data"] = payload
		content["example"] = example
	}
	return content
}

// attributeHeaders returns the headers of a CloudEvent in binary mode that each request has.
func (r Requests) attributeHeaders() (headers []object) {
	if r.Body == "cloudevents-binary" {
		for _, name := range []string{"specversion", "id", "source", "type", "time"} {
			headers = append(headers, header("ce-"+name, "The CloudEvent's attribute "+name+"."))
		}
	}
	return headers
}
