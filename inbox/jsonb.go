package inbox

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"
)

// repairPayload replaces the characters and numbers that jsonb is known to reject or to expand.
func (e *incoming) repairPayload() {
	repaired := stringOrNumber.ReplaceAllStringFunc(e.payload, repairValue(expands(e.payload)))
	if repaired != e.payload {
		e.payload = repaired
		e.warn("the body has characters or numbers that jsonb can't hold; the payload has replacements")
	}
}

// quotePayload turns a document that jsonb rejects into a string.
func (e *incoming) quotePayload() {
	quoted, _ := json.Marshal(e.payload) // Encoding a string can't fail.
	e.payload = string(quoted)
	e.warn("jsonb can't hold the body; the payload has it as a string")
}

// isQuotedDocument reports whether a stored payload is the result of quotePayload. The payloads of text and binary
// bodies are strings too, but don't contain a JSON document.
func isQuotedDocument(payload, body []byte) bool {
	quote := []byte(`"`)
	if !bytes.HasPrefix(payload, quote) || bytes.HasPrefix(bytes.TrimSpace(body), quote) {
		return false
	}
	var text string
	return json.Unmarshal(payload, &text) == nil && strings.ContainsAny(text, "{[") && json.Valid([]byte(text))
}

var (
	stringOrNumber = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|-?[0-9.]+[eE][-+]?[0-9]+`)
	// escapeSequence matches a surrogate pair, a lone surrogate, NUL, or the first two characters of another escape.
	escapeSequence = regexp.MustCompile(`(?i)\\ud[89ab]..\\ud[c-f]..|\\ud[89a-f]..|\\u0000|\\.`)
)

// Postgres prints a number without its exponent, so the 8 bytes of 1e131000 become 131 kB.
const (
	freeDigits    = 10_000 // Exponents may add this many digits to any document,
	digitsPerByte = 16     // and this many more for each of its bytes.
	smallExponent = 64     // Such an exponent adds fewer than digitsPerByte.
)

// expands reports whether Postgres would print a JSON document at many times its size.
func expands(document string) bool {
	room, quoted := freeDigits+digitsPerByte*len(document), false
	for i := 0; i < len(document) && room >= 0; i++ {
		switch c := document[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case !quoted && (c == 'e' || c == 'E'):
			room -= exponent(document[i+1:])
		}
	}
	return room < 0
}

// exponent returns the magnitude of the exponent at the start of a text; 0 if there is none.
func exponent(text string) (n int) {
	for _, c := range strings.TrimLeft(text, "+-") {
		if c < '0' || c > '9' {
			break
		}
		n = min(10*n+int(c-'0'), 100_000_000)
	}
	return n
}

// repairValue returns a function that quotes a number with a large exponent, and replaces NUL and lone surrogates in
// a string by U+FFFD.
func repairValue(expands bool) func(string) string {
	largest := 9999 // Postgres stores exponents up to this one.
	if expands {
		largest = smallExponent
	}
	return func(value string) string {
		switch {
		case value[0] == '"':
			return escapeSequence.ReplaceAllStringFunc(value, repairEscape)
		case exponent(value[strings.IndexAny(value, "eE")+1:]) > largest:
			return `"` + value + `"`
		}
		return value
	}
}

func repairEscape(escape string) string {
	if len(escape) == len(`\u0000`) {
		return "\uFFFD"
	}
	return escape
}
