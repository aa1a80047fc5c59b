package inbox

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cdc-relay/cdc-relay/internal/store/inboxkey"
)

// incoming is one event of a request, ready to be stored.
type incoming struct {
	id        string
	formerID  string // See preset.formerID.
	eventType string
	entityKey string
	payload   []byte // JSON
	body      []byte // These are the raw bytes of the request, or of the batch's item.
	warning   string // It says why the payload may differ from the body.
}

// These errors are the partner's fault, and answered with 400.
var (
	errNotJSON = errors.New("the body is not JSON")
	errNoID    = errors.New("the request has no event id")
)

// events returns the events of a request.
func (p *partner) events(h http.Header, body []byte) ([]incoming, error) {
	doc, err := parseBody(h, body, p.MaxBody)
	if err != nil {
		return nil, err
	}
	items, path := [][]byte{doc.json}, p.batchPath(h, doc.json)
	if path != "" {
		if items, err = p.items(doc.json, path, batchLimit(h)); err != nil {
			return nil, cmp.Or(doc.notJSON, err)
		}
	}
	requestID := firstValue(p.EventID, h, nil) // Only headers can supply it.
	events := make([]incoming, len(items))
	for i, item := range items {
		id := firstValue(p.EventID, h, item)
		switch {
		case id == "" && p.MissingID == "hash" && doc.notJSON != nil:
			id = "sha256:" + digest(body) // Different bytes can be decoded to the same text.
		case id == "" && p.MissingID == "hash":
			id = "sha256:" + digest(fmt.Appendf(nil, "%s/%d/%s", p.Name, i, item))
		case id == "":
			return nil, cmp.Or(doc.notJSON, fmt.Errorf("%w in %s", errNoID, strings.Join(p.EventID, " or ")))
		case id == requestID && i > 0: // The items of a batch must not count as duplicates of each other.
			id = fmt.Sprintf("%s#%d", id, i)
		}
		events[i] = incoming{
			id: inboxkey.EventID.Stored(id), formerID: inboxkey.EventID.Stored(sourceValue(p.preset.formerID, h, item)),
			eventType: firstValue(p.EventType, h, item), entityKey: inboxkey.EntityKey.Stored(firstValue(p.EntityKey, h, item)),
			payload: item, body: body, warning: doc.warning,
		}
		if path != "" {
			events[i].body = item
		}
	}
	return events, nil
}

// batchPath returns the path of the array with the events, or "" if the document is one event.
func (p *partner) batchPath(h http.Header, document []byte) string {
	// With ce-id the body is the data of one CloudEvent, even if it is an array.
	if p.Split != "" || p.Preset == "cloudevents" && h.Get("Ce-Id") != "" {
		return p.Split
	}
	for _, path := range p.preset.maySplit {
		if gjson.GetBytes(document, path).IsArray() {
			return path
		}
	}
	return ""
}

// Each item of a batch is a row with a copy of the request's headers, however small the item is.
const (
	maxItems        = 25_000
	maxBatchHeaders = 64 << 20 // This limits the bytes in all rows together.
)

// errTooManyItems is answered with 413.
var errTooManyItems = errors.New("the batch has too many items")

// batchLimit returns how many items a request may have.
func batchLimit(h http.Header) int {
	size := 1
	for name := range h {
		size += len(name) + len(h.Get(name))
	}
	return min(maxItems, maxBatchHeaders/size)
}

// items splits a batch.
func (p *partner) items(document []byte, path string, limit int) ([][]byte, error) {
	list := gjson.GetBytes(document, path)
	if !list.IsArray() && list.Raw != "null" {
		return nil, fmt.Errorf("the body has no array at %s", path)
	}
	if list.Get("#").Int() > int64(limit) {
		return nil, fmt.Errorf("%w; the limit is %d", errTooManyItems, limit)
	}
	var items [][]byte
	for _, item := range list.Array() {
		if p.preset.unwrap != "" {
			item = item.Get(p.preset.unwrap)
		}
		if !item.Exists() {
			return nil, fmt.Errorf("an item of the batch has no %s", p.preset.unwrap)
		}
		items = append(items, []byte(item.Raw))
	}
	return items, nil
}

// firstValue returns the value of the first source that has one.
func firstValue(sources []string, h http.Header, item []byte) string {
	for _, source := range sources {
		if value := sourceValue(source, h, item); value != "" {
			return value
		}
	}
	return ""
}

// sourceValue returns the value of a source, or "" if any part of it is missing.
func sourceValue(source string, h http.Header, item []byte) string {
	var parts []string
	for part := range strings.SplitSeq(source, "+") {
		kind, name, _ := strings.Cut(part, ":")
		value := ""
		switch kind {
		case "header":
			value = headerValue(h, name)
		case "json":
			value = gjson.GetBytes(item, name).String()
		case "body":
			value = digest(item)
		}
		if value == "" {
			return ""
		}
		parts = append(parts, value)
	}
	return strings.Join(parts, ".")
}

// headerValue returns the value of a header. It decodes those of CloudEvents and of the relay, which are
// percent-encoded.
func headerValue(h http.Header, name string) string {
	name = http.CanonicalHeaderKey(name)
	value := h.Get(name)
	if strings.HasPrefix(name, "Ce-") || strings.HasPrefix(name, "Cdc-Relay-") {
		if decoded, err := url.PathUnescape(value); err == nil {
			return decoded
		}
	}
	return value
}

func checkSources(list []string) error {
	for _, source := range list {
		for part := range strings.SplitSeq(source, "+") {
			if !isSource(part, "header", "json") && part != "body:sha256" {
				return fmt.Errorf("%q is neither header:Name nor json:path", part)
			}
		}
	}
	return nil
}

func digest(body []byte) string {
	sum := sha256.Sum256(body)
	return hex.EncodeToString(sum[:])
}
