package account

import (
	"cmp"
	"testing"

	"github.com/cdc-relay/cdc-relay/dispatcher/match"
	"github.com/cdc-relay/cdc-relay/internal/outbox"
	"github.com/cdc-relay/cdc-relay/internal/store/destination"
)

func TestFilterMatchesOnlyItsValuesAndNeverFails(t *testing.T) {
	f := PayloadFilter{
		{"a.b", "", []Value{"x", `"] || true || ["`, "5", "007", "1.50", "true", "9007199254740993", "18446744073709551615"}},
		{"in", "", []Value{"ü\\"}},
	}
	stored := match.Filter{Conditions: f.conditions()}
	matcher, err := match.New(match.Rules{Expression: stored.Expression(), Limited: true})
	if err := cmp.Or(f.check(), err); err != nil {
		t.Fatal(err)
	}
	cases := map[string]bool{`[]`: false, `"a"`: false, `null`: false, `{}`: false, `{"a": {"b": "x"}}`: false}
	for _, a := range []string{`[1]`, `"b"`, `null`, `{}`, `5`} {
		cases[`{"in": "ü\\", "a": `+a+`}`] = false
	}
	for b, want := range map[string]bool{
		`"x"`: true, `5`: true, `5.0`: true, `"5"`: true, `1.5`: true, `true`: true, `9007199254740993`: true,
		`18446744073709551615`: true, `18446744073709551614`: false, `9007199254740992`: false, `"X"`: false, `7`: false,
		`1`: false, `false`: false, `null`: false, `["x"]`: false, `{"x": 1}`: false,
	} {
		cases[`{"in": "ü\\", "a": {"b": `+b+`}}`] = want
	}
	for payload, want := range cases {
		got, err := matcher.Matches(&outbox.Event{Kind: outbox.JSON, Payload: []byte(payload)})
		if got != want || err != nil {
			t.Errorf("%s matches: %t, %v; want %t", payload, got, err, want)
		}
	}
	for _, notice := range []string{destination.EventFailing, destination.EventDisabled} {
		if got, err := matcher.Matches(&outbox.Event{Kind: outbox.JSON, EventType: notice, Payload: []byte("{}")}); !got {
			t.Errorf("the filter stops %s: %v", notice, err)
		}
	}
}
