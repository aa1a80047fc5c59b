package eventtypes

import (
	"regexp"
	"slices"
	"time"

	"github.com/dlclark/regexp2"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

// JSON Schema has the regular expressions of JavaScript. Go's lack lookarounds, \u escapes and counts above 1,000, but
// they take linear time. So a pattern uses Go's engine if it can.

// matchTimeout bounds a match with backtracking. A value counts as matching after that time.
const matchTimeout = 50 * time.Millisecond

type scriptPattern struct{ *regexp2.Regexp }

func (p scriptPattern) MatchString(text string) bool {
	matches, err := p.Regexp.MatchString(text)
	return matches || err != nil
}

// uncheckedPattern is a pattern that neither engine can read. It matches every value.
type uncheckedPattern string

func (p uncheckedPattern) String() string        { return string(p) }
func (uncheckedPattern) MatchString(string) bool { return true }

// compilePattern is the schema's jsonschema.RegexpEngine.
func (s *Schema) compilePattern(pattern string) (jsonschema.Regexp, error) {
	if linear, err := regexp.Compile(pattern); err == nil {
		return linear, nil
	}
	script, err := regexp2.Compile(pattern, regexp2.ECMAScript|regexp2.Unicode)
	switch {
	case err == nil:
		script.MatchTimeout = matchTimeout
		return scriptPattern{script}, nil
	case s.compiled != nil: // The pattern is a payload's value of the format regex.
		return nil, err
	case !slices.Contains(s.Unchecked, pattern):
		s.Unchecked = append(s.Unchecked, pattern)
	}
	return uncheckedPattern(pattern), nil
}

var nullType = regexp.MustCompile(`("type"\s*:\s*(?:\[(?:\s*"\w+"\s*,)*\s*)?)null\b`)

// QuoteNullTypes repairs a schema that was written in YAML, in which type: [string, null] has no text "null". It leaves
// a valid schema as it is.
func QuoteNullTypes(schema string) string {
	if !nullType.MatchString(schema) {
		return schema
	}
	if _, err := Compile([]byte(schema)); err == nil {
		return schema
	}
	return nullType.ReplaceAllString(schema, `$1"null"`)
}
