package match

import (
	"encoding/json"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// The parts of a filter's expression. Stored filters are recognized by them, so they must never change. The relay's
// notices have none of the fields, and pass. CEL ignores the comments.
const (
	passNotices = `event.type in ["endpoint.failing", "endpoint.disabled"] || `
	inLists     = " // also in lists"
	inData      = ", also below data"

	// CEL can't say what a filter that Compares means within a customer's limits, so its conditions follow as JSON in a
	// comment. The expression before them always fails. So if a process doesn't recognize the filter, as after an edit by
	// hand, each event becomes a dead letter, and none is left out.
	comparing = passNotices + `int(event.id + " has a filter of the portal") == 0 // `
)

// comparingFilter is the stored form of a filter that Compares.
type comparingFilter struct {
	Conditions []Condition `json:"conditions"`
	IsWrapped  bool        `json:"also_below_data,omitempty"`
}

// Expression returns the filter in CEL; "" if it has no conditions. It tests for an object before each step of a field,
// because the step would fail for another value.
func (f Filter) Expression() string {
	if len(f.Conditions) == 0 {
		return ""
	}
	if f.Compares {
		text, _ := json.Marshal(comparingFilter{f.Conditions, f.IsWrapped}) // Texts always encode.
		return comparing + string(text)
	}
	var tests []string
	for _, c := range f.Conditions {
		path := "payload"
		for name := range strings.SplitSeq(c.Field, ".") {
			tests = append(tests, "type("+path+") == map")
			path += "[" + strconv.Quote(name) + "]"
		}
		var literals []string
		for _, v := range c.Values {
			literals = append(literals, strconv.Quote(v))
			if literal, _ := spelled(v); literal != "" {
				literals = append(literals, literal)
			}
		}
		tests = append(tests, path+" in ["+strings.Join(literals, ", ")+"]")
	}
	text := passNotices + strings.Join(tests, " && ")
	if f.EntersLists {
		text += inLists
	}
	if f.IsWrapped {
		text += inData
	}
	return text
}

var decimal = regexp.MustCompile(`^-?(0|[1-9]\d*)(\.\d+)?$`)

// spelled returns the number or boolean that a text spells, in CEL and as a parsed payload has it. literal is "" if the
// text spells none.
func spelled(text string) (literal string, value any) {
	_, notSigned := strconv.ParseInt(text, 10, 64)
	_, notUnsigned := strconv.ParseUint(text, 10, 64)
	switch isNumber := decimal.MatchString(text); {
	case text == "true", text == "false":
		return text, text == "true"
	case isNumber && (notSigned == nil || strings.Contains(text, ".")):
		return text, parseNumber(json.Number(text))
	case isNumber && notUnsigned == nil:
		return text + "u", parseNumber(json.Number(text))
	}
	return "", nil
}

const quotedText = `"(?:[^"\\]|\\.)*"`

var (
	quoted     = regexp.MustCompile(quotedText)
	comparison = regexp.MustCompile(`payload((?:\[` + quotedText + `\])+) in \[((?:` + quotedText + `|[^"\]])*)\]`)
)

// ParseFilter returns the filter of which a text is the Expression.
func ParseFilter(expression string) (f Filter, isFilter bool) {
	if !strings.HasPrefix(expression, passNotices) {
		return Filter{}, false
	}
	if text, compares := strings.CutPrefix(expression, comparing); compares {
		f = parseComparing(text)
	} else {
		f = parseEqualities(expression)
	}
	if f.Expression() != expression {
		return Filter{}, false
	}
	return f, true
}

func parseComparing(text string) Filter {
	var stored comparingFilter
	isWrong := func(c Condition) bool { return c.Check() != nil }
	if json.Unmarshal([]byte(text), &stored) != nil || slices.ContainsFunc(stored.Conditions, isWrong) {
		return Filter{}
	}
	return NewFilter(stored.Conditions, stored.IsWrapped)
}

func parseEqualities(expression string) (f Filter) {
	f.IsWrapped = strings.HasSuffix(expression, inLists+inData)
	f.EntersLists = f.IsWrapped || strings.HasSuffix(expression, inLists)
	for _, found := range comparison.FindAllStringSubmatch(expression, -1) {
		field := strings.Join(textsIn(found[1]), ".")
		f.Conditions = append(f.Conditions, Condition{Field: field, Operator: Is, Values: textsIn(found[2])})
	}
	return f
}

// textsIn returns the quoted texts in a part of an expression.
func textsIn(part string) (texts []string) {
	for _, q := range quoted.FindAllString(part, -1) {
		text, _ := strconv.Unquote(q) // After an error, the filter doesn't give the expression.
		texts = append(texts, text)
	}
	return texts
}
