package layout

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// A filter is what follows -run, or the value of a variable that is passed to -run or -skip.
var filter = regexp.MustCompile("(?:-run[ =]|core=|(?:CORE|TAKEOVERS|SIMULATED) = )'?([^'\" `\n]+)")

// TestFiltersMatchTests: go test succeeds with a filter that matches nothing, so that a renamed
// test would silently be left out.
func TestFiltersMatchTests(t *testing.T) {
	t.Parallel()
	const declaration = "^func (Test|Fuzz)[A-Za-z0-9_]+"
	out, err := exec.Command("git", "-C", "../..", "grep", "-hoE", declaration, "--", "*_test.go").Output()
	if err != nil {
		t.Fatalf("list the tests: %v", err)
	}
	names := strings.Split(strings.ReplaceAll(strings.TrimSpace(string(out)), "func ", ""), "\n")
	checked := 0
	for _, file := range []string{"Makefile", "test/docker.sh", "CONTRIBUTING.md"} {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range filter.FindAllStringSubmatch(string(text), -1) {
			for part := range strings.SplitSeq(found[1], "|") {
				if part == "^$$" || part == "…" || strings.HasPrefix(part, "$") {
					continue // no test on purpose, any test, a variable that is checked where it is set
				}
				checked++
				pattern := regexp.MustCompile(part)
				if !matchesAny(pattern, names) {
					t.Errorf("%s: no test matches %q in the filter %q", file, part, found[1])
				}
			}
		}
	}
	if checked < 10 {
		t.Errorf("%d filters were checked; their form has changed", checked)
	}
}

func matchesAny(pattern *regexp.Regexp, names []string) bool {
	for _, name := range names {
		if pattern.MatchString(name) {
			return true
		}
	}
	return false
}
