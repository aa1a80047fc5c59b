package jq

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func FuzzParseAgreesWithTheLibrary(f *testing.F) {
	for _, text := range []string{
		`{"a": [1, 12.50, -0, 1e400, 12345678901234567890, true, false, null, "\u00e9\ud83d"], "a": {}, "": []}`,
		"\"\xff\"", ` 1 `, ``, `[1,]`, `[1`, `{"a"}`, `{"a": 1]`, `{1: 2}`, `1 2`, `]`, `nul`, strings.Repeat("[", 20_000),
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		decoder := json.NewDecoder(bytes.NewReader(payload))
		decoder.UseNumber()
		var want any
		isValid := decoder.Decode(&want) == nil && json.Valid(payload)
		got, err := parse(payload)
		if (err == nil) != isValid || isValid && !reflect.DeepEqual(got, want) {
			t.Errorf("%.100q gives %#v and %v, want %#v", payload, got, err, want)
		}
	})
}
