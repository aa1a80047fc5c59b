package jq

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
)

// parse returns a payload as a json.Decoder with UseNumber would. That decoder takes three times as long, which is most
// of a conversion; see make bench BENCH_FLAGS='-only versions'.
func parse(payload []byte) (any, error) {
	decoder := jsontext.NewDecoder(bytes.NewBuffer(payload),
		jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	value, err := readValue(decoder)
	if syntax, isSyntax := errors.AsType[*jsontext.SyntacticError](err); isSyntax {
		err = syntax.Err // The rest of its text has the payload's names.
	}
	if err != nil {
		return nil, fmt.Errorf("the payload is not JSON: %w", err)
	}
	if _, err := decoder.ReadToken(); !errors.Is(err, io.EOF) {
		return nil, errors.New("the payload is more than one JSON value")
	}
	return value, nil
}

// readValue recurses no deeper than the decoder allows, which is 10,000 levels.
func readValue(decoder *jsontext.Decoder) (any, error) {
	token, err := decoder.ReadToken()
	switch token.Kind() {
	case '"':
		return token.String(), nil
	case '0':
		return json.Number(token.String()), nil
	case 't', 'f':
		return token.Bool(), nil
	case '[':
		list := []any{}
		for err == nil && decoder.PeekKind() != ']' {
			var item any
			item, err = readValue(decoder)
			list = append(list, item)
		}
		return list, readEnd(decoder, err)
	case '{':
		object := map[string]any{}
		for err == nil && decoder.PeekKind() != '}' {
			if token, err = decoder.ReadToken(); err == nil {
				name := token.String()
				object[name], err = readValue(decoder)
			}
		}
		return object, readEnd(decoder, err)
	}
	return nil, err
}

// readEnd reads the closing bracket, unless there was an error before it.
func readEnd(decoder *jsontext.Decoder, err error) error {
	if err == nil {
		_, err = decoder.ReadToken()
	}
	return err
}
