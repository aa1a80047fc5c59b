package eventtypes

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

const tree = `{"oneOf": [{"required": ["a"], "properties": {"c": {"$ref": "#"}}},
	{"required": ["b"], "properties": {"c": {"$ref": "#"}}}]}`

func nested(levels int) []byte {
	return []byte(strings.Repeat(`{"b":1,"c":`, levels) + `{"b":1}` + strings.Repeat("}", levels))
}

func checkerOf(schema string) *Checker {
	checker := Catalog{{Name: "t", Schema: []byte(schema)}}.NewChecker()
	checker.budget.time = time.Hour // Only steps count, however busy the machine is.
	return checker
}

func TestCostlyChecksAreGivenUp(t *testing.T) {
	t.Parallel()
	arrays := []byte(strings.Repeat("[", 50) + strings.Repeat("]", 50))
	const draft7 = `"$schema": "http://json-schema.org/draft-07/schema#"`
	for name, c := range map[string]struct {
		schema  string
		payload []byte
	}{
		"oneOf": {tree, nested(50)},
		"errors in every branch": {`{"required": ["x"], "properties": {"c": {"$ref": "#"}},
			"patternProperties": {"c": {"$ref": "#"}}}`, nested(50)},
		"below not": {`{"not": {"$ref": "#/$defs/n"}, "$defs": {"n": {"items": {"$ref": "#/$defs/n"},
			"contains": {"$ref": "#/$defs/n"}}}}`, arrays},
		"draft 7": {`{` + draft7 + `, "items": [{"allOf": [{"$ref": "#"}, {"$ref": "#"}]}]}`, arrays},
		"only behind a dynamic anchor": {`{"$ref": "inner", "$defs": {
			"inner": {"$id": "inner", "items": {"$dynamicRef": "#x"}, "$defs": {"x": {"$dynamicAnchor": "x"}}},
			"a/b c": {"$dynamicAnchor": "x", "items": {"$dynamicRef": "#x"}, "contains": {"$dynamicRef": "#x"}}}}`, arrays},
		"huge number": {`{"minimum": 0}`, []byte("1e99999999999999999999")},
	} {
		if problems, err := checkerOf(c.schema).Check("t", c.payload); !errors.Is(err, ErrTooCostly) {
			t.Errorf("%s: got %q and %v, want ErrTooCostly", name, problems, err)
		}
	}
}

func TestOrdinaryPayloadsAreCheckedAfterCostlyOnes(t *testing.T) {
	t.Parallel()
	checker := checkerOf(tree)
	if problems, err := checker.Check("t", nested(12)); problems != nil || err != nil {
		t.Errorf("12 levels: got %q and %v", problems, err)
	}
	for range 11 {
		_, _ = checker.Check("t", nested(50))
	}
	if checker.budget.reserve != 0 {
		t.Errorf("%d steps are left of the reserve", checker.budget.reserve)
	}
	if problems, err := checker.Check("t", []byte(`{"c": {}}`)); problems == nil || err != nil {
		t.Errorf("got %q and %v, want problems", problems, err)
	}
}

func TestLargePayloadIsChecked(t *testing.T) {
	t.Parallel()
	checker := checkerOf(`{"items": {"properties": {"n": {"type": "integer"}}}}`)
	payload := fmt.Appendf(nil, `[%s{"n": "x"}]`, strings.Repeat(`{"n": 1},`, maxExtraSteps))
	if problems, err := checker.Check("t", payload); len(problems) != 1 || err != nil {
		t.Errorf("got %q and %v, want one problem", problems, err)
	}
}

func TestTimeLimitEndsACheck(t *testing.T) {
	t.Parallel()
	checker := checkerOf(tree)
	checker.budget.time = time.Microsecond
	if _, err := checker.Check("t", nested(12)); !errors.Is(err, ErrTooCostly) {
		t.Errorf("got %v, want ErrTooCostly", err)
	}
}
