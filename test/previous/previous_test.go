// Package previous runs the end-to-end tests of the previous release against this tree's program. A change that breaks
// a behavior can adapt this tree's tests, but not those in the repository's history.
package previous

import (
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/test/built"
	"github.com/cdc-relay/cdc-relay/test/released"
)

var only = flag.String("only", "", "a regular expression that selects tests by PACKAGE/NAME, such as stream/TestG3")

func TestPreviousRelease(t *testing.T) {
	release := released.Previous()
	source := release.Source(t)
	all := listTests(t, source)
	for name, reason := range leftOut {
		if !slices.ContainsFunc(all, func(e e2eTest) bool { return e.name == name }) {
			t.Fatalf("%s is left out, but release %s has no such test", name, release.Version)
		}
		if strings.TrimSpace(reason) == "" {
			t.Fatalf("%s is left out without a reason", name)
		}
	}
	names, packages := selectTests(t, all)
	program, err := built.Program(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	t.Logf("running %d of the %d tests of release %s against %s", len(names), len(all), release.Version, program)
	// -trimpath lets the build cache recognize the sources in each new directory.
	command := exec.Command("go", "test", "-trimpath", "-count=1", "-vet=off", "-timeout=1h", "-p=2", "-parallel=3",
		"-run=^("+strings.Join(names, "|")+")$")
	command.Args = append(command.Args, packages...)
	command.Dir, command.Stdout, command.Stderr = source, os.Stdout, os.Stderr
	command.Env = append(command.Environ(), "CDC_RELAY_TEST_PROGRAM="+program, "GIT_DIR="+gitDir(t))
	if err := command.Run(); err != nil {
		t.Errorf("run the tests of release %s: %v; hint: read one with git show %s:test/e2e/PACKAGE/FILE",
			release.Version, err, release.Commit)
	}
}

// gitDir returns the history of this clone, from which the release's tests build still older releases.
func gitDir(t *testing.T) string {
	t.Helper()
	dir, err := exec.Command("git", "rev-parse", "--absolute-git-dir").Output()
	if err != nil {
		t.Fatalf("find the repository: %v", err)
	}
	return strings.TrimSpace(string(dir))
}

// e2eTest is a test function in a package below test/e2e.
type e2eTest struct{ folder, name string }

var declaration = regexp.MustCompile(`(?m)^func (Test\w*)\(\w+ \*testing\.T\)`)

// listTests reads the sources, because go test -list would link each package.
func listTests(t *testing.T, source string) (all []e2eTest) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(source, "test/e2e/*/*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, found := range declaration.FindAllStringSubmatch(string(text), -1) {
			all = append(all, e2eTest{filepath.Base(filepath.Dir(path)), found[1]})
		}
	}
	return all
}

// selectTests returns the tests that match -only and aren't left out, and their packages.
func selectTests(t *testing.T, all []e2eTest) (names, packages []string) {
	t.Helper()
	filter, err := regexp.Compile(*only)
	if err != nil {
		t.Fatalf("-only: %v", err)
	}
	needed := make(map[string]bool)
	for _, e := range all {
		switch {
		case !filter.MatchString(e.folder + "/" + e.name):
		case leftOut[e.name] != "":
			t.Logf("%s is left out: %s", e.name, leftOut[e.name])
		default:
			names = append(names, e.name)
			needed["./test/e2e/"+e.folder] = true
		}
	}
	if len(names) == 0 {
		t.Fatalf("the filter %q selects no test", *only)
	}
	return names, slices.Sorted(maps.Keys(needed))
}
