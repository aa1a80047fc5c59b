package inbox

import (
	"bytes"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/cdc-relay/cdc-relay/internal/value"
)

// textDecoder converts the texts of one request to UTF-8.
type textDecoder struct {
	charset string // of the Content-Type
	warning string // set if a text had to be guessed or repaired
}

// decodeBody is like decode, but also recognizes UTF-16 and UTF-32, and removes a byte order mark.
func (d *textDecoder) decodeBody(body []byte) []byte {
	if wide := value.WideEncoding(body); wide != nil && len(body) >= 4 { // a shorter body is more likely binary
		return convert(wide, body)
	}
	return d.decode(bytes.TrimPrefix(body, []byte("\uFEFF")))
}

// decode returns a text in UTF-8. Valid UTF-8 wins over the declared charset: some HTTP clients declare ISO-8859-1
// for everything, and no signature covers the declaration.
func (d *textDecoder) decode(text []byte) []byte {
	const escape = 0x1b // ISO-2022-JP is ASCII with escape sequences
	if utf8.Valid(text) && bytes.IndexByte(text, escape) < 0 {
		return text
	}
	declared, err := htmlindex.Get(d.charset)
	switch {
	case err == nil && declared != unicode.UTF8:
		return convert(declared, text)
	case utf8.Valid(text):
		return text
	case bytes.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf && r != utf8.RuneError }):
		d.warning = "the body has invalid UTF-8, which the payload has as U+FFFD"
		return bytes.ToValidUTF8(text, []byte("\uFFFD"))
	}
	d.warning = "the body is not UTF-8 and declares no other known charset; it was read as Windows-1252"
	return convert(charmap.Windows1252, text)
}

func convert(from encoding.Encoding, text []byte) []byte {
	converted, _ := from.NewDecoder().Bytes(text) // decoders replace invalid bytes instead of failing
	return converted
}
