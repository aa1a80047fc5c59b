package match

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/test/property"
)

func evaluate(t rapid.TB, expression, payload string) (matches bool, cost uint64) {
	t.Helper()
	m, err := New(Rules{Expression: expression, Limited: true})
	if err != nil {
		t.Fatal(err)
	}
	matches, cost, err = m.Evaluate(NewPayload(&outbox.Event{Kind: outbox.JSON, Payload: []byte(payload)}))
	if err != nil {
		t.Fatal(err)
	}
	return matches, cost
}

func TestFilterMeansWhatTheCustomerSees(t *testing.T) {
	t.Parallel()
	const order = `{"country": "DE", "total": 12.50, "gift": true, "tags": ["new", "b2b"], "items": [{"sku": "A1"}, 5]}`
	long := `{"items": [` + strings.Repeat(`{"sku": "B"}, `, 10_000) + `{"sku": "A1"}]}`
	for _, c := range []struct {
		field, value, payload string
		old, plain, wrapped   bool // whether each kind of filter matches
	}{
		{"country", "DE", order, true, true, true},
		{"total", "12.5", order, true, true, true},
		{"gift", "true", order, true, true, true},
		{"tags", "b2b", order, false, true, true},
		{"items.sku", "A1", order, false, true, true},
		{"items.sku", "A1", long, false, true, true},
		{"data.country", "DE", order, false, false, true},
		{"data.country", "DE", `{"country": "DE", "data": {"country": "FR"}}`, false, false, false},
		{"data.country", "FR", `{"country": "DE", "data": {"country": "FR"}}`, true, true, true},
		{"payload.country", "DE", order, false, false, false},
		{"country", `"DE"`, order, false, false, false},
		{"gift", "True", order, false, false, false},
		{"items.0.sku", "A1", order, false, false, false}, // A stored filter keeps its meaning.
		{"items", "A1", order, false, false, false},
		{"coupon", "null", order, false, false, false},
	} {
		conditions := []Condition{{c.field, Is, []string{c.value}}}
		for _, kind := range []struct {
			Filter
			want bool
		}{
			{Filter{Conditions: conditions}, c.old},
			{Filter{Conditions: conditions, EntersLists: true}, c.plain},
			{Filter{Conditions: conditions, EntersLists: true, IsWrapped: true}, c.wrapped},
		} {
			if got, cost := evaluate(t, kind.Expression(), c.payload); got != kind.want || cost != 0 {
				t.Errorf("%#v on %.60s: %t at the cost %d, want %t at none", kind.Filter, c.payload, got, cost, kind.want)
			}
		}
	}
}

// A stored filter keeps its meaning if a user edits its expression, which CEL then evaluates.
func TestFilterAgreesWithItsExpression(t *testing.T) {
	t.Parallel()
	values := rapid.SampledFrom([]string{
		"x", "", "5", "5.0", "1.50", "-0", "007", "true", "null", "9007199254740993", "18446744073709551615",
		`"] || ["`, "ü\\", `payload["a"] in ["x"]`, inLists,
	})
	scalars := rapid.SampledFrom([]string{
		`"x"`, `""`, `5`, `"5"`, `1.5`, `0`, `7`, `true`, `null`, `9007199254740992`, `9007199254740993`,
		`18446744073709551615`, `["x"]`, `{}`, `"ü\\"`,
	})
	property.CheckFew(t, func(t *rapid.T) {
		var f Filter
		for _, field := range rapid.SliceOfN(rapid.SampledFrom([]string{"a", "b.c"}), 1, 2).Draw(t, "fields") {
			f.Conditions = append(f.Conditions, Condition{field, Is, rapid.SliceOfN(values, 1, 8).Draw(t, "values")})
		}
		payload := fmt.Sprintf(`{"a": %s, "b": {"c": %s}}`, scalars.Draw(t, "a"), scalars.Draw(t, "c"))
		inGo, _ := evaluate(t, f.Expression(), payload)
		for _, f := range []Filter{f, NewFilter(f.Conditions, false), NewFilter(f.Conditions, true)} {
			if parsed, _ := ParseFilter(f.Expression()); !reflect.DeepEqual(parsed, f) {
				t.Fatalf("%s is parsed as %#v", f.Expression(), parsed)
			}
			if inCEL, _ := evaluate(t, " "+f.Expression(), payload); inCEL != inGo {
				t.Fatalf("%s on %s is %t in CEL, and %t in Go", f.Expression(), payload, inCEL, inGo)
			}
		}
	})
}

func TestFilterCompares(t *testing.T) {
	t.Parallel()
	const order = `{"total": 100.10, "fee": "12.50", "id": 9007199254740993, "country": "DE", "coupon": null, "tags": [],
		"items": [{"sku": "A1", "n": 1}, {"sku": "B2", "n": 7}], "by_year": {"2027": 3}, "price": {"amount": 5}}`
	for text, want := range map[string]bool{
		"total greater 100": true, "total greater 100.1": false, "total at_least 100.1": true, "total at_least 101": false,
		"total less 100.1": false, "total less 1000": true, "total at_most 100.1": true, "total at_most -1": false,
		"fee greater 9": true, "fee less 9": false, "data.total greater 100": true,
		"id greater 9007199254740992": true, "id greater 9007199254740993": false,
		"country greater 0": false, "price greater 0": false, "missing less 1": false, "coupon less 1": false,
		"country is_not DE FR": false, "country is_not FR": true, "missing is_not x": true,
		"items.sku is_not B2": false, "items.sku is_not C3": true, "items.n greater 5": true,
		"items.0.sku is A1": true, "items.0.sku is B2": false, "items.1.n at_least 7": true, "items.2.sku exists": false,
		"by_year.2027 is 3": true, "price exists": true, "tags exists": true, "coupon exists": false, "items.n exists": true,
	} {
		words := strings.Fields(text)
		f := NewFilter([]Condition{{words[0], Operator(words[1]), words[2:]}}, true)
		if got, _ := evaluate(t, f.Expression(), order); got != want {
			t.Errorf("%s is %t", f, got)
		}
	}
}

// A filter that CEL can't express must never count as false if it isn't recognized.
func TestG1EditedComparisonLeavesNoEventOut(t *testing.T) {
	t.Parallel()
	stored := NewFilter([]Condition{{"total", Greater, []string{"100"}}}, false).Expression()
	for _, edited := range []string{" " + stored, stored + " ", strings.Replace(stored, "100", "many", 1)} {
		m, err := New(Rules{Expression: edited, Limited: true})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Matches(&outbox.Event{ID: "17", Kind: outbox.JSON, Payload: []byte(`{"total": 5}`)}); err == nil {
			t.Errorf("%s has decided", edited)
		}
	}
}
