package account

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/operator"
	"github.com/cdc-relay/cdc-relay/internal/outbox/eventtypes"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

// A customer's filter becomes the row's expression; see match.Filter. Only the portal ends an expression with a
// filter's comment, so such a row says itself that it has a customer's filter. An expression without that
// comment is a customer's filter only while the profile has the same conditions. Any other expression is the vendor's.

const (
	maxConditions  = 5
	maxValues      = 50
	maxFieldDepth  = 5
	maxFilterText  = 200  // bytes of a field or a value
	maxFilterBytes = 4000 // of the expression; below the limit of package match
)

// PayloadFilter selects the events whose payloads meet all conditions.
type PayloadFilter []Condition

// Condition is a match.Condition as the API has it.
type Condition struct {
	Field    string         `json:"field"`
	Operator match.Operator `json:"operator"` // "" means match.Is.
	Values   []Value        `json:"values"`
}

// Value is a text, which also equals the number or boolean that it spells. As a JSON number, a browser would round an
// id of 64 bits.
type Value string

// UnmarshalJSON implements json.Unmarshaler. It also accepts numbers and booleans.
func (v *Value) UnmarshalJSON(text []byte) error {
	switch text[0] {
	case '"':
		return json.Unmarshal(text, (*string)(v))
	case '{', '[', 'n':
		return errors.New("a value of a filter must be a text, a number, true or false")
	}
	*v = Value(text)
	return nil
}

func (f PayloadFilter) conditions() []match.Condition {
	all := make([]match.Condition, len(f))
	for i, c := range f {
		all[i].Field, all[i].Operator = bracketedIndex.ReplaceAllString(c.Field, ".$1"), cmp.Or(c.Operator, match.Is)
		for _, v := range c.Values {
			all[i].Values = append(all[i].Values, string(v))
		}
	}
	return all
}

// bracketedIndex is the other usual way to write an index, as in items[0].sku.
var bracketedIndex = regexp.MustCompile(`\[(\d+)\]`)

// expression returns the expression of the conditions alone; "" if there are none.
func (f PayloadFilter) expression() string {
	return match.NewFilter(f.conditions(), false).Expression()
}

// storedFilter returns the filter of a row, which has no conditions if the row's expression is no filter.
func storedFilter(r destination.Row) match.Filter {
	stored, _ := match.ParseFilter(*cmp.Or(r.Expression, new("")))
	return stored
}

// fieldName accepts no operator or wildcard. Such a field would match nothing, and the customer miss all events.
var fieldName = regexp.MustCompile(`^[$@]?[\pL\pN_][\pL\pM\pN_:/-]*$`)

func (f PayloadFilter) check() error {
	if len(f) > maxConditions {
		return invalid("a filter can have at most %d conditions", maxConditions)
	}
	isBadName := func(name string) bool { return !fieldName.MatchString(name) }
	isBadValue := func(v string) bool { return len(v) > maxFilterText || strings.ContainsFunc(v, unicode.IsControl) }
	all := f.conditions()
	for i, c := range all {
		names := strings.Split(c.Field, ".")
		isSame := func(other match.Condition) bool { return other.Field == c.Field && other.Operator == c.Operator }
		switch {
		case len(c.Field) > maxFilterText || len(names) > maxFieldDepth || slices.ContainsFunc(names, isBadName):
			return invalid("%.50q is not a field; write up to %d names with dots, as in customer.country or items.0.sku",
				c.Field, maxFieldDepth)
		case slices.ContainsFunc(all[:i], isSame):
			return invalid("the field %s has two conditions of one kind; list all its values in one", c.Field)
		case len(c.Values) > maxValues:
			return invalid("the field %s can have at most %d values", c.Field, maxValues)
		case slices.ContainsFunc(c.Values, isBadValue):
			return invalid("a value of the field %s must be one line of at most %d characters", c.Field, maxFilterText)
		}
		if err := c.Check(); err != nil {
			return InvalidError(err.Error())
		}
	}
	if len(f.expression()) > maxFilterBytes {
		return invalid("the filter is too long; use fewer or shorter values")
	}
	return nil
}

// checkMeaning refuses a value such as "> 100", unless the catalog says that the field is a text.
func checkMeaning(conditions []match.Condition, catalog eventtypes.Catalog) error {
	for _, c := range conditions {
		isText := func(t eventtypes.Type) bool { return match.HasText(t.Example, c.Field) }
		if meant, isSpelled := c.AsComparison(); isSpelled && !slices.ContainsFunc(catalog, isText) {
			return invalid("“%s” would look for that text; write “%s” instead, with the operator %s", c, meant, meant.Operator)
		}
	}
	return nil
}

// filterOf returns the customer's filter, if it applies to the row.
func (p profile) filterOf(r destination.Row) PayloadFilter {
	stored, own := storedFilter(r), PayloadFilter{}
	if !stored.EntersLists && stored.Expression() != (match.Filter{Conditions: p.Filter.conditions()}).Expression() {
		return own
	}
	for _, c := range stored.Conditions {
		condition := Condition{Field: c.Field, Operator: c.Operator, Values: []Value{}}
		for _, v := range c.Values {
			condition.Values = append(condition.Values, Value(v))
		}
		own = append(own, condition)
	}
	return own
}

// mayFilter is false for a row with a transform, because a filter would reveal the fields that the transform removes.
func (p Policy) mayFilter(r destination.Row, own profile) bool {
	return p.Filters && !own.hasVendorsRules(r)
}

// hasVendorsRules reports whether a row has a transform, or an expression that is not the customer's filter.
func (p profile) hasVendorsRules(r destination.Row) bool {
	return r.Expression != nil && *r.Expression != "" && len(p.filterOf(r)) == 0 || settingsOf(r)["transform"] != nil
}

// setFilter replaces the customer's filter. A customer can always remove it. body is the format of the row's requests.
//
// A client may write back an endpoint as it has read it. That is no edit, so the filter keeps its meaning.
func (p Policy) setFilter(f PayloadFilter, r *destination.Row, own *profile, body string) error {
	switch {
	case len(f) > 0 && !p.mayFilter(*r, *own):
		return invalid("this endpoint can't have a filter; please contact support")
	case f.expression() == own.filterOf(*r).expression():
	case len(f) > 0:
		if err := checkMeaning(f.conditions(), p.CatalogIn(p.pinOf(*r).Shown())); err != nil {
			return err
		}
		isWrapped := slices.Contains([]string{"standard", "cloudevents", "batch"}, body)
		r.Expression = new(match.NewFilter(f.conditions(), isWrapped).Expression())
	case len(own.filterOf(*r)) > 0:
		r.Expression = nil
	}
	own.Filter = f
	return nil
}

// FilterMatches says how an endpoint's filter judges the customer's latest events.
type FilterMatches struct {
	operator.Matches
	EntersLists bool `json:"enters_lists"` // see match.Filter
}

// FilterMatches counts nothing for an endpoint without a filter of the customer.
func (a Account) FilterMatches(ctx context.Context, endpoint string) (m FilterMatches, _ error) {
	found, err := a.find(ctx, endpoint)
	if err != nil {
		return m, err
	}
	shown, err := a.describe(ctx, found)
	if err != nil || len(shown[0].Filter) == 0 {
		return m, err
	}
	m.EntersLists = storedFilter(found.Row).EntersLists
	m.Matches, err = a.o.Operator.Events.CountMatches(ctx, found.Name, a.grant.Tenant)
	return m, err
}
