package webhook

import (
	"fmt"
	"net/url"
	"strings"
	"unicode"

	"golang.org/x/net/idna"

	"github.com/cdc-relay/cdc-relay/dispatcher/message"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
)

// Address is a destination's URL. Its path and query may contain placeholders, as in
// https://crm.example.com/orders/{aggregate_id}.
type Address struct {
	sample  string // the URL with an x for each placeholder
	encoded string // the URL as it is requested, if it has no placeholders
	parts   []part // the path and query; nil for a URL without placeholders
}

// part is a literal text or a placeholder.
type part struct {
	text  string
	field string
	query bool // The query is escaped differently from the path.
}

// ParseAddress parses a URL. Its errors don't contain the URL, which may have a secret.
func ParseAddress(text string) (Address, error) {
	if !strings.Contains(text, "{") {
		return Address{sample: text, encoded: EncodeURL(text)}, nil
	}
	if !strings.Contains(text, "://") {
		return Address{}, fmt.Errorf("is not an http or https URL with a host")
	}
	if err := message.CheckPlaceholders(text); err != nil {
		return Address{}, err
	}
	a := Address{sample: originOf(text)}
	if strings.Contains(a.sample, "{") {
		return Address{}, fmt.Errorf("has a placeholder in its host; only the path and query may have one")
	}
	rest, query := withoutFragment(text[len(a.sample):]), false
	for rest != "" {
		before, after, found := strings.Cut(rest, "{")
		a.parts = append(a.parts, part{text: encodeTarget(before, query)})
		query = query || strings.Contains(before, "?")
		a.sample += before
		if !found {
			break
		}
		name, behind, _ := strings.Cut(after, "}")
		a.parts = append(a.parts, part{field: name, query: query})
		a.sample += "x"
		rest = behind
	}
	return a, nil
}

// Sample returns the URL with an x for each placeholder.
func (a Address) Sample() string { return a.sample }

// Origin returns the URL up to its path.
func (a Address) Origin() string { return originOf(a.sample) }

func originOf(url string) string {
	at := strings.Index(url, "://") + 3
	if end := strings.IndexAny(url[at:], "/?#"); end >= 0 {
		return url[:at+end]
	}
	return url
}

// encode is EncodeURL for a result of of.
func (a Address) encode(url string) string {
	if len(a.parts) == 0 {
		return a.encoded
	}
	return EncodeURL(url)
}

// of returns the URL for an event.
func (a Address) of(e *outbox.Event) (string, error) {
	if len(a.parts) == 0 {
		return a.sample, nil
	}
	var b strings.Builder
	for _, p := range a.parts {
		if p.field == "" {
			b.WriteString(p.text)
			continue
		}
		value := message.PlaceholderValue(e, p.field)
		switch {
		case value == "":
			return "", fmt.Errorf("the event has no %s, which the destination's URL requires", p.field)
		case p.query:
			b.WriteString(url.QueryEscape(value))
		case value == "." || value == "..":
			return "", fmt.Errorf("the event's %s is %q, which would change the path of the destination's URL", p.field, value)
		default:
			b.WriteString(url.PathEscape(value))
		}
	}
	return a.Origin() + "/" + strings.TrimPrefix(b.String(), "/"), nil
}

// EncodeURL returns a URL in ASCII and without its fragment, so that net/http sends it unchanged. By itself,
// net/http converts a host to Punycode without lower-casing it, and turns %2F into a slash if another character of
// the path needs encoding.
func EncodeURL(text string) string {
	if !strings.Contains(text, "://") {
		return text
	}
	origin := originOf(text)
	target := encodeTarget(withoutFragment(text[len(origin):]), false)
	if u, err := url.Parse(origin); err == nil {
		u.Host = strings.Replace(u.Host, u.Hostname(), asciiHost(u.Hostname()), 1)
		origin = u.String()
	}
	return origin + target
}

// asciiHost returns the Punycode of an internationalized host name, and any other host unchanged.
func asciiHost(host string) string {
	if strings.ContainsFunc(host, func(r rune) bool { return r > unicode.MaxASCII }) {
		if ascii, err := idna.Lookup.ToASCII(host); err == nil {
			return ascii
		}
	}
	return host
}

// encodeTarget percent-encodes a piece of a path and query, and keeps existing escapes. inQuery says that the piece
// begins after the question mark.
func encodeTarget(text string, inQuery bool) string {
	path, _, _ := strings.Cut(text, "?")
	return message.PercentEncode(text, func(i int) bool {
		inPath := !inQuery && i < len(path)
		return text[i] <= ' ' || text[i] > '~' || inPath && strings.IndexByte("\"<>\\^`{|}", text[i]) >= 0
	})
}

func withoutFragment(text string) string {
	text, _, _ = strings.Cut(text, "#")
	return text
}
