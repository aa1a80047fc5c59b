// Package payload turns the body of a webhook into JSON that a jsonb column can hold, whatever its encoding.
package payload

import (
	"bytes"
	"cmp"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/multipart"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/htmlindex"
	"golang.org/x/text/encoding/unicode"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
)

// Document is the body of a request as JSON in UTF-8.
type Document struct {
	JSON    []byte
	Warning string // It says why JSON may differ from the body.
	// NotJSON is the syntax error of a text or binary body, which JSON has as one string.
	NotJSON error
}

// ErrNotJSON is the error of a body that should be JSON.
var ErrNotJSON = errors.New("the body is not JSON")

// Parse converts a verified body to JSON. A body that is JSON stays JSON, whatever its Content-Type.
func Parse(h http.Header, body []byte, maxSize int64) (doc Document, err error) {
	if body, err = decompress(h, body, maxSize); err != nil {
		return doc, err
	}
	mediaType, params, _ := mime.ParseMediaType(h.Get("Content-Type"))
	decoder := &textDecoder{charset: params["charset"]}
	text := decoder.decodeBody(body)
	isForm := mediaType == "application/x-www-form-urlencoded"
	switch {
	case json.Valid(text): // This also limits the nesting, on which gjson recurses.
		doc.JSON = text
	case len(body) == 0 && h.Get("Ce-Id") != "" && (mediaType == "" || strings.HasSuffix(mediaType, "json")):
		doc.JSON = []byte("null") // A CloudEvent in binary mode needs no data.
	// Clients such as curl declare JSON as a form by default.
	case isForm && bytes.IndexAny(bytes.TrimSpace(text), "{[") != 0:
		doc.JSON, err = parseForm(text, decoder)
	case mediaType == "multipart/form-data":
		decoder.warning = "" // The fields are decoded one by one.
		doc.JSON, err = parseMultipart(body, params["boundary"], decoder)
	case isForm, mediaType == "", strings.HasSuffix(mediaType, "json"):
		err = syntaxError(text)
	case strings.HasPrefix(mediaType, "text/"), strings.HasSuffix(mediaType, "xml"):
		doc.JSON = encodeText(SharedString(text))
		doc.NotJSON = syntaxError(text)
	default:
		return Document{NotJSON: syntaxError(text), JSON: encodeBytes(body)}, nil
	}
	doc.Warning = decoder.warning
	return doc, err
}

// syntaxError says why and where a text is not JSON.
func syntaxError(text []byte) error {
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return fmt.Errorf("%w: %w at byte %d", ErrNotJSON, syntax, syntax.Offset)
	}
	return ErrNotJSON
}

// IsCompressed reports whether decompress may expand a body.
func IsCompressed(h http.Header) bool {
	return slices.Contains([]string{"gzip", "x-gzip", "deflate"}, strings.ToLower(h.Get("Content-Encoding")))
}

// decompress undoes Content-Encoding: gzip and deflate. A gateway may have done so already, and left the header.
func decompress(h http.Header, body []byte, maxSize int64) ([]byte, error) {
	var reader io.ReadCloser
	var err error
	switch encoding := strings.ToLower(h.Get("Content-Encoding")); {
	case (encoding == "gzip" || encoding == "x-gzip") && bytes.HasPrefix(body, []byte("\x1f\x8b")):
		reader, err = gzip.NewReader(bytes.NewReader(body))
	case encoding == "deflate" && !json.Valid(body):
		return inflate(body, maxSize)
	default:
		return body, nil
	}
	if err == nil {
		body, err = io.ReadAll(http.MaxBytesReader(nil, reader, maxSize))
	}
	if err != nil {
		return nil, fmt.Errorf("decompress the body: %w", err)
	}
	return body, nil
}

// inflate reads the zlib format, which HTTP calls deflate, or the bare stream that some clients send. The latter has no
// magic number, so a body that is neither is returned as it is.
func inflate(body []byte, maxSize int64) ([]byte, error) {
	packed := bytes.NewReader(body)
	reader, err := zlib.NewReader(packed)
	if err != nil {
		packed.Reset(body)
		reader = flate.NewReader(packed)
	}
	plain, err := io.ReadAll(http.MaxBytesReader(nil, reader, maxSize))
	switch {
	case errors.As(err, new(*http.MaxBytesError)):
		return nil, err
	case err != nil || packed.Len() > 0:
		return body, nil
	}
	return plain, nil
}

func parseForm(text []byte, decoder *textDecoder) ([]byte, error) {
	// A semicolon is an ordinary character in a form, but ParseQuery rejects it.
	form, err := url.ParseQuery(strings.ReplaceAll(strings.Trim(SharedString(text), "\r\n"), ";", "%3B"))
	if err != nil {
		return nil, fmt.Errorf("read the form: %w", err)
	}
	return formAsJSON(form, decoder), nil
}

// parseMultipart reads the fields of a multipart form. Files are only in the stored body.
func parseMultipart(body []byte, boundary string, decoder *textDecoder) ([]byte, error) {
	// With memory for the whole body, ReadForm creates no temporary file.
	form, err := multipart.NewReader(bytes.NewReader(body), boundary).ReadForm(int64(len(body)))
	if err != nil {
		return nil, errors.New("the body is not a valid multipart form") // The error can quote the body.
	}
	return formAsJSON(form.Value, decoder), nil
}

// formAsJSON returns an object with the fields. If the only field is "payload" and has JSON, it returns that.
func formAsJSON(form url.Values, decoder *textDecoder) []byte {
	decoder.charset = cmp.Or(decoder.charset, form.Get("charset"))
	if len(form) == 1 {
		if payload := decoder.decodeBody(SharedBytes(form.Get("payload"))); json.Valid(payload) {
			return payload
		}
	}
	fields := make(url.Values, len(form))
	for name, values := range form {
		name = string(decoder.decode([]byte(name)))
		for i, value := range values {
			values[i] = SharedString(decoder.decode(SharedBytes(value)))
		}
		fields[name] = values
	}
	return encodeForm(fields)
}

// textDecoder converts the texts of one request to UTF-8.
type textDecoder struct {
	charset string // The Content-Type declares it.
	warning string // It is set if an encoding was guessed or a text was repaired.
}

// decodeBody is like decode, but also recognizes UTF-16 and UTF-32, and removes a byte order mark.
func (d *textDecoder) decodeBody(body []byte) []byte {
	if wide := parse.WideEncoding(body); wide != nil && len(body) >= 4 { // A shorter body is more likely binary.
		return convert(wide, body)
	}
	return d.decode(bytes.TrimPrefix(body, []byte("\uFEFF")))
}

// decode returns a text in UTF-8. Valid UTF-8 wins over the declared charset: some HTTP clients declare ISO-8859-1
// for everything, and no signature covers the declaration.
func (d *textDecoder) decode(text []byte) []byte {
	const escape = 0x1b // ISO-2022-JP is ASCII with escape sequences.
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
	converted, _ := from.NewDecoder().Bytes(text) // Decoders replace invalid bytes instead of failing.
	return converted
}
