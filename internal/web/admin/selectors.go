package admin

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/cdc-relay/cdc-relay/internal/operator"
)

// A selector is a member or parameter that narrows what a request shows or changes. An empty value doesn't narrow it,
// and is usually a variable that a script hasn't set. So a request that gives events up is refused, and others get a
// warning. For example, {"filter": {"tenants": [""]}} must not discard the events of all tenants.

// selectingBody describes the body of a route that has selectors.
type selectingBody struct {
	givesEventsUp bool
	other         string // All members are selectors, except this one.
}

var selectingBodies = map[string]selectingBody{
	"POST /api/v1/dead-letters/discard": {true, "reason"},
	"POST /api/v1/inbox/discard":        {true, "reason"},
	"POST /api/v1/erasures":             {true, "reason"},
	"POST /api/v1/reported/dismiss":     {true, ""},
	"POST /api/v1/dead-letters/replay":  {false, "reason"},
	"POST /api/v1/inbox/retry":          {false, "reason"},
	"POST /api/v1/inbox/replay":         {false, "reason"},
	"POST /api/v1/reported/send":        {false, ""},
	"POST /api/v1/replays":              {false, "rate"},
}

// checkBodySelectors checks the members of a body and of its filter.
func (r *request) checkBodySelectors(body []byte) error {
	route, selects := selectingBodies[r.Pattern]
	var members map[string]any
	if !selects || json.Unmarshal(body, &members) != nil {
		return nil
	}
	selectors := make(map[string][]any)
	for name, value := range members {
		filter, _ := value.(map[string]any)
		for name, value := range filter {
			selectors[name] = valuesOf(value)
		}
		if !strings.EqualFold(name, "filter") && !strings.EqualFold(name, route.other) {
			selectors[name] = valuesOf(value)
		}
	}
	return r.checkSelectors(selectors, route.givesEventsUp)
}

func valuesOf(member any) []any {
	if list, isList := member.([]any); isList {
		return list
	}
	return []any{member}
}

// otherParameters select no rows.
var otherParameters = []string{"action", "after", "limit", "paged", "timeout", "tz"}

// checkQuerySelectors checks the parameters that the handler has read. The preview of a discard counts as a discard,
// because a script passes its selection on.
func (r *request) checkQuerySelectors() error {
	query, selectors := r.URL.Query(), make(map[string][]any)
	for name, texts := range query {
		if slices.Contains(r.read, name) && !slices.Contains(otherParameters, name) {
			for _, text := range texts {
				selectors[name] = append(selectors[name], strings.TrimSpace(text))
			}
		}
	}
	return r.checkSelectors(selectors, query.Get("action") == "discard")
}

func (r *request) checkSelectors(selectors map[string][]any, givesEventsUp bool) error {
	for _, name := range slices.Sorted(maps.Keys(selectors)) {
		values := selectors[name]
		filled := slices.DeleteFunc(slices.Clone(values), func(value any) bool { return value == nil || value == "" })
		switch {
		case len(filled) == 0 && givesEventsUp:
			return operator.Invalidf("%.50s is empty, so nothing was changed; give it a value, or leave it out", name)
		case len(filled) == 0:
			r.warnings = append(r.warnings, fmt.Sprintf("%.50s is empty, so it doesn't narrow the selection", name))
		case len(filled) < len(values):
			r.warnings = append(r.warnings, fmt.Sprintf("an empty value of %.50s is ignored", name))
		}
	}
	return nil
}
