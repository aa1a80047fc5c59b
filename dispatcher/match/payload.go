package match

import (
	"bytes"
	"encoding/json"
	"fmt"
	"sync"
	"weak"

	"github.com/cdc-relay/cdc-relay/dispatcher/convert"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Payload is an event's parsed payload, which all expressions share. It is safe for concurrent use. The parsed value
// takes about ten times the payload's size, so it is held weakly, and parsed again after it was collected.
type Payload struct {
	convert.Conversions

	mu        sync.Mutex
	known     weak.Pointer[any]
	converted map[*outbox.Event]*Payload
}

// NewPayload returns the payload of an event, without parsing it yet.
func NewPayload(e *outbox.Event) *Payload { return &Payload{Event: e} }

// seenBy returns the payload in a destination's version.
func (p *Payload) seenBy(version convert.Pin) (*Payload, error) {
	e, err := p.In(version)
	if err != nil || e == p.Event {
		return p, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.converted == nil {
		p.converted = make(map[*outbox.Event]*Payload)
	}
	if p.converted[e] == nil {
		p.converted[e] = NewPayload(e)
	}
	return p.converted[e], nil
}

// valueFor returns the payload as an expression sees it, or why the expression can't read it. A text or bytea column is
// a string, as in payload.contains("x"), unless the expression reads its members.
func (p *Payload) valueFor(readsMembers bool) (any, error) {
	if p.Event.Kind != outbox.JSON && !readsMembers {
		return string(p.Event.Payload), nil
	}
	value, err := p.parse()
	if readsMembers && isEncoded(value) {
		return nil, errEncodedTwice
	}
	return value, err
}

func (p *Payload) parse() (any, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.known.Value(); known != nil {
		return *known, nil
	}
	value, err := parseJSON(p.Event.Payload)
	if err != nil {
		return nil, fmt.Errorf("the payload is not JSON: %w", err)
	}
	p.known = weak.Make(&value)
	return value, nil
}

func parseJSON(text []byte) (value any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	if err != nil || len(bytes.TrimLeft(text[decoder.InputOffset():], " \t\r\n")) > 0 {
		return nil, json.Unmarshal(text, new(json.RawMessage)) // Unlike a Decoder, it also rejects text after the value.
	}
	return parseNumbers(value), nil
}

// parseNumbers replaces each json.Number within a value.
func parseNumbers(value any) any {
	switch value := value.(type) {
	case json.Number:
		return parseNumber(value)
	case []any:
		for i := range value {
			value[i] = parseNumbers(value[i])
		}
	case map[string]any:
		for name := range value {
			value[name] = parseNumbers(value[name])
		}
	}
	return value
}
