package display

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cdc-relay/cdc-relay/internal/paging"
)

// detail is one line of an entry in the audit log.
type detail struct{ Name, Value string }

// details lists the members of a JSON object by name, those of nested objects too.
func details(object json.RawMessage, zone *time.Location) (all []detail) {
	var members map[string]json.RawMessage
	if json.Unmarshal(object, &members) != nil {
		return []detail{{"detail", string(object)}}
	}
	for _, name := range slices.Sorted(maps.Keys(members)) {
		member := members[name]
		text := plainText(member)
		switch {
		case string(member) == "null":
			continue
		case bytes.HasPrefix(member, []byte("{")):
			all = append(all, details(member, zone)...)
			continue
		case name == "selected":
			name, text = "previewed rows", formatCount(paging.Selection(text).Len())
		case name == "because":
			name = "reason"
		case name == "since", name == "until", name == "as_of":
			if at, err := time.Parse(time.RFC3339, text); err == nil {
				text = at.In(zone).Format(time.DateTime)
			}
		}
		all = append(all, detail{strings.ReplaceAll(name, "_", " "), cmp.Or(text, "(empty)")})
	}
	return all
}

const maxListedItems = 10

// plainText writes a JSON value without quotes and brackets, and shortens a long list.
func plainText(value json.RawMessage) string {
	var list []json.RawMessage
	if json.Unmarshal(value, &list) != nil {
		text := string(value)
		_ = json.Unmarshal(value, &text) // anything but a string stays as it is
		return text
	}
	var items []string
	for _, item := range list[:min(len(list), maxListedItems)] {
		items = append(items, plainText(item))
	}
	if more := len(list) - len(items); more > 0 {
		items = append(items, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(items, ", ")
}
