package portal_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/config"
	"github.com/cdc-relay/cdc-relay/internal/web/portal/account"
	"github.com/cdc-relay/cdc-relay/test/database"
)

const germanOnly = ` {"filter": [{"field": "country", "values": ["DE", 49]}]}`

func withFilters(cfg *config.Config) { cfg.Portal.Filters = true }

func TestBadFilterChangesNothing(t *testing.T) {
	f := newFixture(t, withFilters)
	path := f.endpoint("a", "acme", "{}")
	f.call(f.acme, "PATCH "+path+germanOnly, http.StatusOK)
	for conditions, want := range map[string]string{
		`{"field": "", "values": ["x"]}`:                          "is not a field",
		`{"field": "items[*]", "values": ["x"]}`:                  "is not a field",
		`{"field": "a"}`:                                          "needs a value",
		`{"field": "a", "values": ["> 100"]}`:                     "write “a is greater than 100” instead",
		`{"field": "a", "operator": ">", "values": [1]}`:          "is not an operator",
		`{"field": "a", "operator": "less", "values": ["1,000"]}`: "needs one number",
		`{"field": "a", "operator": "less", "values": [1, 2]}`:    "needs one number",
		`{"field": "a", "operator": "exists", "values": [false]}`: "takes no value",
		`{"field": "a", "values": [null]}`:                        "must be a text",
		`{"field": "a", "values": ["\u0000"]}`:                    "one line",
		`{"field": "a", "values": [1]}, {"field": "a"}`:           "two conditions",
		`{}, {}, {}, {}, {}, {}`:                                  "at most 5",
	} {
		got := f.call(f.acme, "PATCH "+path+` {"description": "new", "filter": [`+conditions+`]}`, http.StatusBadRequest)
		if !strings.Contains(got, want) {
			t.Errorf("%s is answered with %s, want %q", conditions, got, want)
		}
	}
	if e := result[account.Endpoint](f, "GET "+path); fmt.Sprint(e.Filter, e.Description) != "[{country is [DE 49]}]" {
		t.Errorf("the endpoint has changed: %+v", e)
	}
	f.call(f.acme, "PATCH "+path+` {"filter": []}`, http.StatusOK)
	if !database.One[bool](t, f.Database, `SELECT expression IS NULL FROM cdc_relay.destinations`) {
		t.Error("the expression outlasts the filter")
	}
}

func TestG9FilterLeavesTheVendorsRulesAlone(t *testing.T) {
	f := newFixture(t, withFilters)
	path := f.endpoint("a", "acme", "{}")
	f.call(f.acme, "PATCH "+path+germanOnly, http.StatusOK)
	f.Exec(t, `UPDATE cdc_relay.destinations SET expression = 'payload.public'`)
	f.call(f.acme, "PATCH "+path+germanOnly, http.StatusBadRequest)
	f.call(f.acme, "PATCH "+path+` {"filter": []}`, http.StatusOK)
	got := database.One[string](t, f.Database, `SELECT expression FROM cdc_relay.destinations`)
	if got != "payload.public" {
		t.Errorf("the vendor's expression has become %q", got)
	}
	f.call(f.acme, "PATCH "+f.endpoint("b", "acme", `{"transform": "{id}"}`)+germanOnly, http.StatusBadRequest)
}

func TestFiltersAreOffByDefault(t *testing.T) {
	f := newFixture(t)
	f.call(f.acme, "PATCH "+f.endpoint("a", "acme", "{}")+germanOnly, http.StatusBadRequest)
}

func TestFilterOutlastsAProfileThatLacksIt(t *testing.T) {
	f := newFixture(t, withFilters)
	path := f.endpoint("a", "acme", "{}")
	f.call(f.acme, "PATCH "+path+germanOnly, http.StatusOK)
	f.Exec(t, `UPDATE cdc_relay.endpoint_profiles SET filter = '[]'`)
	if e := result[account.Endpoint](f, "GET "+path); fmt.Sprint(e.Filter) != "[{country is [DE 49]}]" || !e.MayFilter {
		t.Errorf("the endpoint has the filter %v, and may change it: %t", e.Filter, e.MayFilter)
	}
	f.call(f.acme, "PATCH "+path+` {"filter": []}`, http.StatusOK)
	if !database.One[bool](t, f.Database, `SELECT expression IS NULL FROM cdc_relay.destinations`) {
		t.Error("the customer can't remove the filter")
	}
}

func TestFilterIsReadBackAsItWasWritten(t *testing.T) {
	f := newFixture(t, withFilters)
	path := f.endpoint("a", "acme", "{}")
	f.call(f.acme, "PATCH "+path+` {"filter": [{"field": "total", "operator": "greater", "values": [100]},
		{"field": "total", "operator": "at_most", "values": ["500.5"]}, {"field": "items[0].sku", "operator": "exists"}]}`,
		http.StatusOK)
	const want = "[{total greater [100]} {total at_most [500.5]} {items.0.sku exists []}]"
	if e := result[account.Endpoint](f, "GET "+path); fmt.Sprint(e.Filter) != want {
		t.Errorf("the filter is %v, want %s", e.Filter, want)
	}
}

func TestStoredFilterKeepsItsMeaningWhenItIsWrittenBack(t *testing.T) {
	f := newFixture(t, withFilters)
	path := f.endpoint("a", "acme", "{}")
	stored := match.Filter{EntersLists: true, Conditions: []match.Condition{{Field: "ages.0", Values: []string{"<5"}}}}
	f.Exec(t, `UPDATE cdc_relay.destinations SET expression = $1`, stored.Expression())
	f.call(f.acme, "PATCH "+path+` {"filter": [{"field": "ages.0", "operator": "is", "values": ["<5"]}]}`, http.StatusOK)
	got := database.One[string](t, f.Database, `SELECT expression FROM cdc_relay.destinations`)
	if got != stored.Expression() {
		t.Errorf("the expression has become %s", got)
	}
}
