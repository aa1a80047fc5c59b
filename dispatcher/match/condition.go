package match

import (
	"encoding/json"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

// Condition compares a field of the payload. In a list, one item is enough. A missing field meets only IsNot.
type Condition struct {
	Field    string   `json:"field"` // as in customer.country or items.0.sku
	Operator Operator `json:"operator"`
	Values   []string `json:"values"` // Each also equals the number or boolean that it spells.
}

// Operator is how a Condition compares.
type Operator string

// The operators. The values are stored.
const (
	Is      Operator = "is"
	IsNot   Operator = "is_not" // It is met exactly if Is is not, so two endpoints can divide all events.
	Greater Operator = "greater"
	AtLeast Operator = "at_least"
	Less    Operator = "less"
	AtMost  Operator = "at_most"
	Exists  Operator = "exists" // The field is not null.
)

// operatorTable has each operator's words. One that orders numbers also has the results of a comparison that meet it.
var operatorTable = map[Operator]struct {
	words string
	signs []int
}{
	Is: {words: "is"}, IsNot: {words: "is not"}, Exists: {words: "exists"},
	Greater: {"is greater than", []int{1}}, AtLeast: {"is at least", []int{0, 1}},
	Less: {"is less than", []int{-1}}, AtMost: {"is at most", []int{-1, 0}},
}

// String returns the condition as the portal shows it.
func (c Condition) String() string {
	return strings.TrimSpace(c.Field + " " + operatorTable[c.Operator].words + " " + strings.Join(c.Values, " or "))
}

// Check returns an error for a customer if the values don't fit the operator.
func (c Condition) Check() error {
	operator, isKnown := operatorTable[c.Operator]
	switch {
	case !isKnown:
		return fmt.Errorf("%.50q is not an operator; use is, is_not, greater, at_least, less, at_most or exists",
			c.Operator)
	case c.Operator == Exists && len(c.Values) > 0:
		return fmt.Errorf("“%s exists” takes no value", c.Field)
	case c.Operator != Exists && len(c.Values) == 0:
		return fmt.Errorf("“%s” needs a value", c)
	case operator.signs != nil && (len(c.Values) > 1 || numberOf(c.Values[0]) == nil):
		return fmt.Errorf("“%s %s” needs one number, such as 1000 or 12.5, without unit or comma", c.Field, operator.words)
	}
	return nil
}

var (
	writtenComparison = regexp.MustCompile(`^([<>!=]=|<>|[<>=≤≥≠])\s*(\S+)$`)
	writtenOperators  = map[string]Operator{
		"=": Is, "==": Is, "!=": IsNot, "<>": IsNot, "≠": IsNot,
		">": Greater, ">=": AtLeast, "≥": AtLeast, "<": Less, "<=": AtMost, "≤": AtMost,
	}
)

// AsComparison returns the condition that a value such as "> 100" spells. No number equals such a value.
func (c Condition) AsComparison() (_ Condition, isSpelled bool) {
	for _, value := range c.Values {
		if found := writtenComparison.FindStringSubmatch(value); found != nil && numberOf(found[2]) != nil {
			return Condition{c.Field, writtenOperators[found[1]], found[2:]}, true
		}
	}
	return c, false
}

// test returns the test for a value of a parsed payload. For IsNot, it is that of Is.
func (c Condition) test() func(value any) bool {
	if c.Operator == Exists {
		return func(value any) bool { return value != nil }
	}
	if signs := operatorTable[c.Operator].signs; signs != nil {
		bound := numberOf(c.Values[0])
		return func(value any) bool {
			n := numberOf(value)
			return n != nil && slices.Contains(signs, n.Cmp(bound))
		}
	}
	var wanted []any
	for _, text := range c.Values {
		wanted = append(wanted, text)
		if literal, value := spelled(text); literal != "" {
			wanted = append(wanted, value)
		}
	}
	return func(value any) bool { return slices.Contains(wanted, value) }
}

// numberOf returns a number of a parsed payload, or the number that a text spells, as amounts often do. Otherwise it
// returns nil.
func numberOf(value any) *big.Float {
	switch value := value.(type) {
	case string:
		if decimal.MatchString(value) {
			return numberOf(parseNumber(json.Number(value)))
		}
	case float64:
		return big.NewFloat(value)
	case int64:
		return new(big.Float).SetInt64(value)
	case uint64:
		return new(big.Float).SetUint64(value)
	}
	return nil
}
