package admin

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

// Each request that changes something may say why: in the member reason of its body, in the field reason of its form,
// or for DELETE in the parameter reason. The reason travels to the audit log in the request's context, so no handler
// has to know of it.

// setReason gives the actions of the request a reason.
func (r *request) setReason(reason string) error {
	ctx, err := operator.WithReason(r.Context(), reason)
	r.Request = r.WithContext(ctx)
	return err
}

// takeReason sets the reason that a JSON body has, and returns the body without it. The other members keep their
// values byte for byte, since one may be a payload.
func (r *request) takeReason(body []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	if opening, _ := decoder.Token(); opening != json.Delim('{') || !json.Valid(body) {
		return body, nil // decodeJSON judges it.
	}
	var others [][]byte
	var reason string
	for decoder.More() {
		start := decoder.InputOffset()
		name, _ := decoder.Token() // The body is valid, so neither call fails.
		var value json.RawMessage
		_ = decoder.Decode(&value)
		if !strings.EqualFold(name.(string), "reason") {
			others = append(others, bytes.TrimLeft(body[start:decoder.InputOffset()], ", \t\r\n"))
		} else if json.Unmarshal(value, &reason) != nil {
			return nil, operator.Invalidf("the body: reason must be a string")
		}
	}
	return []byte("{" + string(bytes.Join(others, []byte(","))) + "}"), r.setReason(reason)
}

// withOnlyReason answers requests that need no body. They may have one with a reason, whatever its Content-Type.
func withOnlyReason(answer answerer) answerer {
	return func(r *request) (any, error) {
		text, err := r.readBody()
		if err == nil {
			text, err = r.takeReason(text)
		}
		if err != nil {
			return nil, err
		}
		if err := decodeJSON(text, new(struct{})); err != nil {
			return nil, operator.Invalidf("the body: %s", parse.ExplainJSON(err))
		}
		return answer(r)
	}
}

// takeQueryReason sets the reason of a DELETE, whose body many clients and proxies drop.
func (r *request) takeQueryReason() error {
	if r.Method != http.MethodDelete {
		return nil
	}
	return r.setReason(r.text("reason"))
}
