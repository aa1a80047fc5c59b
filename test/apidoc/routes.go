package apidoc

import (
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

// CheckRoutes fails the test unless the document has exactly some operations. access has the sentence about each
// operation's role, with which its description ends. Each POST must take an Idempotency-Key.
func (d *Document) CheckRoutes(t testing.TB, access map[string]string) {
	t.Helper()
	for operation, sentence := range access {
		method, path, _ := strings.Cut(operation, " ")
		described := d.text.Get("paths").Map()[path].Get(strings.ToLower(method))
		switch {
		case !described.Exists():
			t.Errorf("the document lacks %s", operation)
		case !strings.HasSuffix(described.Get("description").String(), sentence):
			t.Errorf("the description of %s must end with %q", operation, sentence)
		case method == "POST" && !strings.Contains(described.Get("parameters").Raw, "/IdempotencyKey"):
			t.Errorf("%s lacks the parameter IdempotencyKey", operation)
		}
	}
	for _, operation := range d.Operations {
		if access[operation] == "" {
			t.Errorf("the document has %s, which is no route", operation)
		}
	}
}

// CheckCodes fails the test unless the document lists exactly some codes of errors.
func (d *Document) CheckCodes(t testing.TB, codes []string) {
	t.Helper()
	var listed []string
	for _, code := range d.text.Get(codesPath).Array() {
		listed = append(listed, code.String())
	}
	if want := slices.Compact(slices.Sorted(slices.Values(codes))); !slices.Equal(listed, want) {
		t.Errorf("the document lists the codes\n%q, want\n%q", listed, want)
	}
}

// The codes are no enum, because a generated client would reject those of a later release.
const codesPath = "components.schemas.Problem.properties.code.examples"

func (d *Document) listsCodeOf(problem string) bool {
	code := gjson.Get(problem, "code").String()
	return slices.ContainsFunc(d.text.Get(codesPath).Array(), func(c gjson.Result) bool { return c.String() == code })
}
