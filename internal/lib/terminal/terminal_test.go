package terminal

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

func TestWriterEscapesControlCharacters(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"one\ttwo\nthree ü €":         "one\ttwo\nthree ü €",
		"\x1b]0;title\a\x1b[2J\rpaid": `\x1b]0;title\a\x1b[2J\rpaid`,
		"C1 \u009b2J, raw \x9b2J":     `C1 \u009b2J, raw \x9b2J`,
		"order\u202egnp.exe":          `order\u202egnp.exe`,
	} {
		var b bytes.Buffer
		if n, err := fmt.Fprint(Writer{&b}, text); err != nil || n != len(text) || b.String() != want {
			t.Errorf("%q is written as %q, %d, %v; want %q", text, b.String(), n, err, want)
		}
	}
}

func TestQuoteMakesOneArgument(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"acme-orders.1": "acme-orders.1", "": "''", "a b": "'a b'", "$(date);x": "'$(date);x'", "it's": `'it'\''s'`,
		"a\nb": `'a\nb'`, "order.*": "'order.*'",
	} {
		if got := Quote(text); got != want {
			t.Errorf("Quote(%q) = %s, want %s", text, got, want)
		}
	}
}

func TestValuesCannotForgeLines(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	s := NewScreen(&b, false)
	s.Printf("%d %s\n", 1, "DEAD\n2 DELIVERED")
	s.Fields("reason", "gone\nstate DELIVERED")
	if want := "1 DEAD\\n2 DELIVERED\nreason           gone\n                 state DELIVERED\n"; b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

func TestJSONHasNoRawControlCharacters(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	if err := WriteJSON(&b, []string{"ü\u009b\u202e"}); err != nil || b.String() != "[\n  \"ü\\u009b\\u202e\"\n]\n" {
		t.Errorf("got %q and error %v", b.String(), err)
	}
}

func TestDeepJSONIsNotIndented(t *testing.T) {
	t.Parallel()
	var b bytes.Buffer
	deep := strings.Repeat("[", 5000) + strings.Repeat("]", 5000)
	if err := WriteJSON(&b, json.RawMessage(deep)); err != nil || b.String() != deep+"\n" {
		t.Errorf("%d bytes are written as %d, with error %v", len(deep), b.Len(), err)
	}
}

func TestEscapeHTMLKeepsAttributes(t *testing.T) {
	t.Parallel()
	got := string(EscapeHTML([]byte("<p title=\"\u202e\u202e\">a\u202e\u202e</p>")))
	if want := "<p title=\"\u202e\u202e\">a\\u202e\\u202e</p>"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
