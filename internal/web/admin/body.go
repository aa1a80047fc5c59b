package admin

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"mime"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

// Limits of a request's body.
const (
	maxBodyBytes = 1 << 20
	maxBodyDepth = 500 // It counts nested objects and lists.
)

// withBody answers requests with a JSON body.
func withBody[T any](answer func(r *request, body T) (any, error)) answerer {
	return func(r *request) (any, error) {
		var body T
		text, err := r.readJSON()
		if err != nil {
			return nil, err
		}
		others, err := r.takeReason(text)
		if err != nil {
			return nil, err
		}
		if err := decodeJSON(others, &body); err != nil {
			return nil, operator.Invalidf("the body: %s", parse.ExplainJSON(err))
		}
		if err := r.checkMembers(text, func(probe []byte) bool { return decodeJSON(probe, new(T)) == nil }); err != nil {
			return nil, err
		}
		return answer(r, body)
	}
}

// decodeJSON accepts an empty text, or one value without unknown members.
func decodeJSON(text []byte, to any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(to); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if len(bytes.TrimSpace(text[decoder.InputOffset():])) > 0 {
		return errors.New("more text follows the JSON value")
	}
	return nil
}

// readJSON returns the normalized body.
func (r *request) readJSON() ([]byte, error) {
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return nil, operator.Invalidf("the body must be application/json")
	}
	return r.readBody()
}

// readBody is readJSON for any Content-Type.
func (r *request) readBody() ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(r.Body, maxBodyBytes+1))
	if len(text) > maxBodyBytes {
		return nil, operator.Invalidf("the body is too large; the limit is %d bytes", maxBodyBytes)
	}
	r.check("the body", err)
	if text, err = parse.Text(text); err != nil {
		return nil, operator.Invalidf("the body: %s", err)
	}
	if depth := parse.Nesting(text); depth > maxBodyDepth {
		return nil, operator.Invalidf("the body is nested %d levels deep; the limit is %d", depth, maxBodyDepth)
	}
	text = r.normalize(text, true)
	return text, r.err
}

var integer = regexp.MustCompile(`^-?[0-9]+$`)

// idMembers are the members of bodies that have an application's id.
var idMembers = []string{
	"tenant", "user", "event", "aggregate", "aggregate_id", "event_id", "outbox_id", "partner_event_id", "entity_key",
}

// normalize rewrites the members of a body, and of its filter, that have several spellings: times to RFC
// 3339, and integer ids to strings.
func (r *request) normalize(body json.RawMessage, withFilter bool) json.RawMessage {
	var object map[string]json.RawMessage
	if json.Unmarshal(body, &object) != nil {
		return body // The decoder reports it.
	}
	changed := false
	for name, member := range object {
		isTime := strings.HasSuffix(name, "since") || strings.HasSuffix(name, "until")
		switch text := strings.Trim(string(member), `"`); {
		case name == "filter" && withFilter:
			object[name], changed = r.normalize(member, false), true
		case slices.Contains(idMembers, name) && integer.Match(member):
			object[name], changed = strconv.AppendQuote(nil, text), true
		case isTime && !isBlank(text) && json.Unmarshal(member, new(time.Time)) != nil:
			_ = json.Unmarshal(member, &text) // Unix time may be a number.
			object[name], changed = strconv.AppendQuote(nil, r.parseTime(name, text).Format(time.RFC3339Nano)), true
		}
	}
	if changed {
		body, _ = json.Marshal(object) // Its members are valid JSON.
	}
	return body
}
