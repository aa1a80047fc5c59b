package admin

import (
	"encoding/json"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/lib/parse"
	"github.com/cdc-relay/cdc-relay/internal/operator"
)

// An empty value is usually a variable that a script hasn't set, and an unknown name is a typing error. If either were
// ignored, the request would select more than it was meant to. For example, {"filter": {"tenants": [""]}} must not
// discard the events of all tenants. So this file refuses both, for all parameters, fields and members but those that
// it lists.

func errEmpty(name string) error {
	return operator.Invalidf("%.50s is empty, so nothing was changed; give it a value, or leave it out", name)
}

func isBlank(text string) bool { return strings.TrimSpace(text) == "" }

// neutralNames are the parameters and fields that select no rows. They may be empty.
var neutralNames = []string{"after", "api_version", "limit", "paged", "rate", "timeout", "title", "tz"}

// formControls are the fields of an action's form that are not part of its selection.
var formControls = []string{"action", "all", "back", "confirmed", "counted", "form_token", "reason"}

// checkNames refuses the parameters that the handler has not read, unless they are among the others.
func (r *request) checkNames(given url.Values, others ...string) error {
	if _, err := url.ParseQuery(r.URL.RawQuery); err != nil {
		return operator.Invalidf("the query: %v", err)
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if slices.Contains(r.read, name) || slices.Contains(others, name) || name == "tz" {
			continue
		}
		if meant := parse.Nearest(name, r.read); meant != "" {
			return operator.Invalidf("unknown parameter %+.50q; did you mean %s?", name, meant)
		}
		return operator.Invalidf("unknown parameter %+.50q; leave it out", name)
	}
	return nil
}

// checkValues is checkNames for a request in which an empty value doesn't mean "any", as it does in a search form. The
// handler must have read its whole selection.
func (r *request) checkValues(given url.Values, others ...string) error {
	if err := r.checkNames(given, others...); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		mayBeEmpty := name == "reason" || slices.Contains(neutralNames, name) || slices.Contains(others, name)
		if !mayBeEmpty && slices.ContainsFunc(given[name], isBlank) {
			return errEmpty(name)
		}
	}
	return r.err
}

// checkAction checks the form of an action on selected rows, or of its confirmation.
func (r *request) checkAction() error {
	if err := r.ParseForm(); err != nil {
		return operator.Invalidf("the form: %v", err)
	}
	return r.checkValues(r.Form, formControls...)
}

// definingRoutes have a body that defines one thing, and selects no events. Package operator checks its members.
var definingRoutes = regexp.MustCompile(`^\w+ /api/v1/(destinations|inbox/(tenants|\{id})|checkpoints|portal-links)`)

// A typed client sends null for each member that it hasn't set. A null widens nothing if another member names the rows
// one by one, or is an alternative to the null member.
var (
	namingMembers = []string{"ids", "selected", "event"}
	alternatives  = [][]string{
		{"event", "aggregate"},
		{"from_lsn", "checkpoint", "since"},
		{"outbox_id", "outbox_ids"},
		{"tenant", "tenants"},
		{"entity_key", "entity_keys"},
		{"partner_event_id", "partner_event_ids"},
	}
)

// checkMembers checks the members of a body and of its filter. accepts reports whether a text is a valid body.
func (r *request) checkMembers(body []byte, accepts func(text []byte) bool) error {
	var top map[string]any
	if definingRoutes.MatchString(r.Pattern) || json.Unmarshal(body, &top) != nil {
		return nil // The decoder has accepted the body, so it is empty.
	}
	type member struct {
		name     string
		value    any
		isSwitch bool
	}
	var members []member
	var set []string
	add := func(name string, value, probe any) {
		text, _ := json.Marshal(probe) // It has only maps and a boolean.
		members = append(members, member{name, value, value == nil && accepts(text)})
		if value != nil {
			set = append(set, strings.ToLower(name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(top)) {
		filter, _ := top[name].(map[string]any)
		for _, inner := range slices.Sorted(maps.Keys(filter)) {
			add(inner, filter[inner], map[string]any{name: map[string]bool{inner: true}})
		}
		// An empty reason for reported rows may be meant as their cause.
		isNote := strings.EqualFold(name, "reason") && !strings.Contains(r.Pattern, "/reported/")
		if !isNote && !strings.EqualFold(name, "filter") {
			add(name, top[name], map[string]bool{name: true})
		}
	}
	isSet := func(name string) bool { return slices.Contains(set, name) }
	for _, m := range members {
		name := strings.ToLower(m.name)
		hasAlternative := slices.ContainsFunc(alternatives, func(names []string) bool {
			return slices.Contains(names, name) && slices.ContainsFunc(names, isSet)
		})
		mayBeNull := m.isSwitch || hasAlternative || slices.ContainsFunc(namingMembers, isSet)
		if isEmpty(m.value) && !slices.Contains(neutralNames, name) && (m.value != nil || !mayBeNull) {
			return errEmpty(m.name)
		}
	}
	return nil
}

// isEmpty reports whether a member is empty, or is a list with an empty item.
func isEmpty(value any) bool {
	switch value := value.(type) {
	case string:
		return isBlank(value)
	case []any:
		return len(value) == 0 || slices.ContainsFunc(value, isEmpty)
	}
	return value == nil
}
