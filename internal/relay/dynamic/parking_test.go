package dynamic

import (
	"strings"
	"testing"
)

func TestLongestFailingEndpointsRelieveParking(t *testing.T) {
	for name, c := range map[string]struct {
		parked map[string]int
		want   string
	}{
		"below 95 %":                   {map[string]int{"a": 900, "b": 49}, ""},
		"the longest, not the largest": {map[string]int{"a": 50, "b": 900}, "a"},
		"as many as needed":            {map[string]int{"a": 10, "b": 100, "c": 900}, "a b"},
		"one is disabled already":      {map[string]int{"leaving": 100, "a": 900}, ""},
		"beside another outage":        {map[string]int{"static": 600, "a": 200, "b": 200}, "a"},
		"a small part":                 {map[string]int{"static": 900, "a": 99}, ""},
		"full without them":            {map[string]int{"static": 1000, "a": 500}, ""},
	} {
		p := Parked{ByRecipient: c.parked, MaxRows: 1000}
		for _, events := range c.parked {
			p.Total += events
		}
		if got := strings.Join(p.toDisable([]string{"a", "b", "c"}, []string{"leaving"}), " "); got != c.want {
			t.Errorf("%s: disables %q, want %q", name, got, c.want)
		}
	}
}
