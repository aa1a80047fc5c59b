package jq

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/long"
)

func runLimited(t *testing.T, source, payload string) (string, error) {
	t.Helper()
	p, err := Compile(source, true)
	if err != nil {
		t.Fatalf("%s: %v", source, err)
	}
	made, err := p.Run(t.Context(), []byte(payload), Event{"tenant": t.Name(), "type": "order.paid"})
	return string(made), err
}

func TestChildReturnsTheSameResultAsThisProcess(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		`{id: .order, of: $event.type}`:                      `{"id":9007199254740993,"of":"order.paid"}`,
		`reduce .items[] as $i (0; . + $i)`:                  `6`,
		`def f: if . < 100 then . * 2 | f else . end; .n|f`:  `128`,
		`[range(1000)] | length`:                             `1000`,
		`.items |= map(. * 2) | .items`:                      `[2,4,6]`,
		`[.text | splits(", *")] | join("-") | ascii_upcase`: `"A-B-C"`,
		`env | length`: `0`,
	} {
		const payload = `{"order": 9007199254740993, "items": [1, 2, 3], "n": 1, "text": "a, b,c"}`
		got, err := runLimited(t, source, payload)
		if err != nil || got != want {
			t.Errorf("%s gives %s, %v; want %s", source, got, err, want)
		}
		operators, err := Compile(source, false)
		if err != nil {
			t.Fatal(err)
		}
		if here, err := operators.Run(t.Context(), []byte(payload), Event{"type": "order.paid"}); err != nil ||
			string(here) != want {
			t.Errorf("%s gives an operator %s, %v; want %s", source, here, err, want)
		}
	}
}

// TestChildLimitsTimeAndMemory whatever a program does, and this process goes on.
func TestChildLimitsTimeAndMemory(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for name, source := range map[string]string{
		"string":     `"x" * 2000000000 | length`,
		"index":      `.[500000000] = 1 | length`,
		"doubling":   `reduce range(60) as $i ("xxxxxxxx"; . + .) | length`,
		"output":     `reduce range(60) as $i (1; [., .])`,
		"nesting":    `def f: [f]; f`,
		"list":       `[range(infinite)] | length`,
		"comparison": `reduce range(60) as $i (1; [., .]) | . == .[0:]`,
	} {
		t.Run(name, func(t *testing.T) {
			if made, err := runLimited(t, source, `null`); !errors.Is(err, ErrLimit) {
				t.Fatalf("gives %.50s, %v", made, err)
			}
			if made, err := runLimited(t, `1 + 1`, `null`); err != nil || made != "2" {
				t.Errorf("afterwards 1 + 1 is %s, %v", made, err)
			}
		})
	}
	if made, err := runLimited(t, `"x" * 20000000`, `null`); err == nil ||
		!strings.Contains(err.Error(), "more than 16 MB") {
		t.Errorf("a large body is %.50s, %v", made, err)
	}
}

// TestOnlyPlainProgramsRunInThisProcess because their results can't be much larger than the payload.
func TestOnlyPlainProgramsRunInThisProcess(t *testing.T) {
	t.Parallel()
	for source, fields := range map[string]int{
		`{id: .order.id, of: $event.type, list: [.a, .b, 1], "c d": {id}, e: (null)}`: -1, // parentheses
		`{id: .order.id, of: $event.type, list: [.a, .b, 1], "c d": {id}}`:            5,
		`.data // {}`:                 1,
		`.`:                           1,
		`[.items[]]`:                  -1,
		`{a: ., b: .} | {a: ., b: .}`: -1,
		`.a * .b`:                     -1,
		`[{a: (1, 2), b: (1, 2)}]`:    -1,
		`def f: f; f`:                 -1,
		`. as $x | [$x, $x]`:          -1,
		`"\(.)"`:                      -1,
		`.[1e9]`:                      -1,
		`{(.a): 1}`:                   -1,
		`tojson`:                      -1,
	} {
		p, err := Compile(source, true)
		if err != nil {
			t.Fatalf("%s: %v", source, err)
		}
		if plain := p.code != nil; plain != (fields >= 0) || plain && p.fields != fields {
			t.Errorf("%s: plain %t with %d fields, want %d", source, plain, p.fields, fields)
		}
	}
	// A large result of many fields is the child's too.
	p, err := Compile("["+strings.Repeat(".,", 2000)+".]", true)
	if err != nil {
		t.Fatal(err)
	}
	if made, err := p.Run(t.Context(), []byte(`"`+strings.Repeat("a", 10000)+`"`), Event{"tenant": t.Name()}); err == nil {
		t.Errorf("a result of %d bytes is accepted", len(made))
	}
}

// TestLongProgramIsRejected before it is parsed.
func TestLongProgramIsRejected(t *testing.T) {
	t.Parallel()
	source := strings.Repeat("(", sourceSize+1)
	if _, err := Compile(source, true); err == nil || !strings.Contains(err.Error(), "a dynamic destination may have") {
		t.Errorf("a customer's: %v", err)
	}
	if _, err := Compile("."+strings.Repeat("|.", sourceSize), false); err != nil {
		t.Errorf("an operator's: %v", err)
	}
}

func TestTenantsDoNotWaitForEachOther(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(t.Context())
	leave, err := customers.enter(ctx, "busy")
	if err != nil {
		t.Fatal(err)
	}
	defer leave()
	waiting := make(chan error)
	go func() {
		_, err := customers.run(ctx, "busy", request{Program: "1", Payload: []byte("1")})
		waiting <- err
	}()
	if made, err := customers.run(ctx, "other", request{Program: "1", Payload: []byte("1")}); err != nil ||
		string(made) != "1" {
		t.Errorf("another tenant gets %s, %v", made, err)
	}
	cancel()
	if err := <-waiting; err != context.Canceled {
		t.Errorf("who waits for the busy tenant's turn gets %v", err)
	}
}

func BenchmarkRun(b *testing.B) {
	payload := []byte(`{"order_id": 7, "amount": {"value": 250}, "customer": {"country": "DE"}}`)
	for name, source := range map[string]string{
		"plain": `{id: .order_id, total: .amount.value}`, "child": `{id: .order_id, total: (.amount.value + 1)}`,
	} {
		p, err := Compile(source, true)
		if err != nil {
			b.Fatal(err)
		}
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if _, err := p.Run(b.Context(), payload, Event{"tenant": "a"}); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
