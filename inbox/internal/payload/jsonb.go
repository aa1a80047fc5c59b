package payload

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"regexp"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Repair replaces the characters and numbers of a JSON document that jsonb is known to reject or to expand.
func Repair(document string) string {
	return escapeSequence.ReplaceAllStringFunc(quoteLargeNumbers(document), repairEscape)
}

// Quote turns a document that jsonb rejects into a string.
func Quote(document string) string { return SharedString(encodeText(document)) }

// InASCII returns an equal document, with escapes for all characters outside ASCII.
func InASCII(document string) string {
	escaped := make([]byte, 0, len(document))
	for _, unit := range utf16.Encode([]rune(document)) {
		if unit < utf8.RuneSelf {
			escaped = append(escaped, byte(unit))
		} else {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return SharedString(escaped)
}

// IsQuoted reports whether a stored payload is the result of Quote. The payloads of text and binary
// bodies are strings too, but don't contain a JSON document.
func IsQuoted(payload, body []byte) bool {
	if !quotedOpening.Match(payload) || bytes.HasPrefix(bytes.TrimSpace(body), []byte(`"`)) {
		return false
	}
	var text string
	return json.Unmarshal(payload, &text) == nil && json.Valid(SharedBytes(text))
}

// quotedOpening matches a JSON string that begins like an object or an array.
var quotedOpening = regexp.MustCompile(`^"(?: |\\[nrt])*[{[]`)

// escapeSequence matches a surrogate pair, a lone surrogate, NUL, or the first two characters of another escape.
// The literal prefix lets the search skip to the next backslash.
var escapeSequence = regexp.MustCompile(`\\(?i:ud[89ab]..\\ud[c-f]..|ud[89a-f]..|u0000|.)`)

// Postgres prints a number without its exponent, so the 8 bytes of 1e131000 become 131 kB.
const (
	freeDigits    = 10_000 // Exponents may add this many digits to any document,
	digitsPerByte = 16     // and this many more for each of its bytes.
	smallExponent = 64     // Such an exponent adds fewer than digitsPerByte.
)

// Expands reports whether Postgres would print a JSON document at many times its size.
func Expands(document string) bool {
	digitsLeft := freeDigits + digitsPerByte*len(document)
	for _, magnitude := range exponents(document) {
		if digitsLeft -= magnitude; digitsLeft < 0 {
			return true
		}
	}
	return false
}

// exponents yields the index of each e or E outside the strings of a JSON document, and the magnitude that follows.
// The magnitude is 0 for the e of true and false.
func exponents(document string) iter.Seq2[int, int] {
	return func(yield func(index, magnitude int) bool) {
		quoted := false
		for i := 0; i < len(document); i++ {
			switch c := document[i]; {
			case c == '\\':
				i++
			case c == '"':
				quoted = !quoted
			case !quoted && (c == 'e' || c == 'E'):
				if !yield(i, exponent(document[i+1:])) {
					return
				}
			}
		}
	}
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

// quoteLargeNumbers turns the numbers of a JSON document that have a large exponent into strings.
func quoteLargeNumbers(document string) string {
	const numeric = "0123456789.+-"
	largest := 9999 // Postgres stores exponents up to this one.
	if Expands(document) {
		largest = smallExponent
	}
	var result strings.Builder
	copied := 0
	for i, magnitude := range exponents(document) {
		if magnitude > largest {
			start := copied + len(strings.TrimRight(document[copied:i], numeric))
			end := len(document) - len(strings.TrimLeft(document[i+1:], numeric))
			result.WriteString(document[copied:start] + `"` + document[start:end] + `"`)
			copied = end
		}
	}
	return result.String() + document[copied:]
}

// repairEscape replaces NUL and a lone surrogate by U+FFFD.
func repairEscape(escape string) string {
	if len(escape) == len(`\u0000`) {
		return "\uFFFD"
	}
	return escape
}
