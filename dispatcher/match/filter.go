package match

import (
	"slices"
	"strconv"
	"strings"
)

// Filter is what a customer enters in the portal. It selects the events whose payloads meet all conditions.
//
// A row stores its filter as its expression, so the filter changes in order with the events. A Matcher recognizes such
// an expression, and evaluates the filter without CEL: in CEL, a list of 300 items would exceed a customer's limit of
// costs. A filter's time grows only with the payload, so it needs no limit.
type Filter struct {
	Conditions []Condition
	// EntersLists means that a field leads through all items of lists. A stored filter without inLists doesn't.
	EntersLists bool
	// IsWrapped means that the customer sees the payload as the member "data" of a body. A field may then begin with
	// "data.", unless the payload has such a member itself. It requires EntersLists.
	IsWrapped bool
	// Compares means that a condition has another operator than Is, or an index. In a stored filter without it, the 0 of
	// items.0 is the name of a member.
	Compares bool
}

// NewFilter returns a filter with today's meaning.
func NewFilter(conditions []Condition, isWrapped bool) Filter {
	compares := slices.ContainsFunc(conditions, func(c Condition) bool {
		return c.Operator != Is || slices.ContainsFunc(strings.Split(c.Field, "."), isIndex)
	})
	return Filter{Conditions: conditions, EntersLists: true, IsWrapped: isWrapped, Compares: compares}
}

func isIndex(name string) bool {
	_, err := strconv.ParseUint(name, 10, 31)
	return err == nil
}

// String returns the filter as the portal shows it.
func (f Filter) String() string {
	conditions := make([]string, len(f.Conditions))
	for i, c := range f.Conditions {
		conditions[i] = c.String()
	}
	return strings.Join(conditions, "; ")
}

// compiledFilter is a Filter that is ready for many events.
type compiledFilter struct {
	Filter
	paths [][]string             // of each condition
	tests []func(value any) bool // of each condition
}

func (f Filter) compile() *compiledFilter {
	compiled := &compiledFilter{Filter: f}
	for _, c := range f.Conditions {
		compiled.paths, compiled.tests = append(compiled.paths, strings.Split(c.Field, ".")), append(compiled.tests, c.test())
	}
	return compiled
}

// matches returns an error if the filter can't decide. unreadable is why the payload has no value, or nil.
func (f *compiledFilter) matches(eventType string, payload any, unreadable error) (_ bool, undecided error) {
	if eventType == "endpoint.failing" || eventType == "endpoint.disabled" {
		return true, nil
	}
	if unreadable != nil {
		return false, unreadable
	}
	object, _ := payload.(map[string]any)
	_, hasData := object["data"]
	for i, path := range f.paths {
		if f.IsWrapped && !hasData && len(path) > 1 && path[0] == "data" {
			path = path[1:]
		}
		switch isFound := f.leadsTo(f.tests[i], payload, path); {
		case !isFound && entersEncoded(payload, path):
			undecided = errFieldEncoded
		case isFound == (f.Conditions[i].Operator == IsNot):
			return false, nil
		}
	}
	return undecided == nil, undecided
}

// leadsTo reports whether a path leads from a value to one that passes a test.
func (f *compiledFilter) leadsTo(test func(any) bool, value any, path []string) bool {
	if len(path) == 0 && test(value) {
		return true
	}
	switch value := value.(type) {
	case []any:
		if f.Compares && len(path) > 0 && isIndex(path[0]) {
			index, _ := strconv.Atoi(path[0])
			return index < len(value) && f.leadsTo(test, value[index], path[1:])
		}
		return f.EntersLists && slices.ContainsFunc(value, func(item any) bool { return f.leadsTo(test, item, path) })
	case map[string]any:
		return len(path) > 0 && f.leadsTo(test, value[path[0]], path[1:])
	}
	return false
}

// HasText reports whether a field of a payload is a text, as a filter with today's meaning reads the field.
func HasText(payload []byte, field string) bool {
	value, _ := parseJSON(payload) // What isn't JSON has no field.
	isText := func(value any) bool {
		_, is := value.(string)
		return is
	}
	reader := compiledFilter{EntersLists: true, Compares: true}
	return reader.leadsTo(isText, value, strings.Split(field, "."))
}
