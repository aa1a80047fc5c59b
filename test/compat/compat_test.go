// Package compat checks that what worked in a release still works.
//
// A case in cases/ is a config with some steps. Playing it yields facts, such as an exit code, a JSON field or the key
// of a signature. records/ has the facts of each released program, and the current program must yield all of them,
// except those in differences.yaml. It may yield more.
package compat

import (
	"flag"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/cdc-relay/cdc-relay/test/built"
	"github.com/cdc-relay/cdc-relay/test/database"
	"github.com/cdc-relay/cdc-relay/test/released"
)

var recording = flag.Bool("record", false, "write records/ from the released programs, instead of comparing")

func TestMain(m *testing.M) { os.Exit(database.Run(m)) }

// A testCase may use <dir>, <receiver>, <inbox> and <secret> in its texts. <query> is that of the URL in the last
// response, as a client has read it.
type testCase struct {
	Name        string
	Since       string            // the first release that has its keys and commands
	Destination string            // keys of the static destination main, in place of its secrets
	Path        string            // of that destination's URL
	Config      string            // further keys of the file
	Env, Files  map[string]string // the files are in <dir>
	Keys        []string          // that may have signed a request
	Steps       []step            // by default config check and destination test main, on a shared database
	Warns       bool              // config check of the default steps must warn
}

// difference is a result of a release that the current program doesn't repeat on purpose.
type difference struct {
	Case     string
	Releases []string
	Facts    string // a regular expression
	Reason   string // why the old result was wrong
}

func readYAML[T any](t *testing.T, pattern string) (all []T) {
	t.Helper()
	paths, _ := filepath.Glob(pattern)
	for _, path := range paths {
		var items []T
		text, err := os.ReadFile(path)
		if err == nil {
			err = yaml.UnmarshalWithOptions(text, &items, yaml.Strict())
		}
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		all = append(all, items...)
	}
	if len(all) == 0 {
		t.Fatalf("%s has no entries", pattern)
	}
	return all
}

func TestCorpus(t *testing.T) {
	cases := readYAML[testCase](t, "cases/*.yaml")
	if *recording {
		for _, release := range released.All {
			t.Run(release.Version, func(t *testing.T) { record(t, release, cases) })
		}
		return
	}
	differences := readYAML[difference](t, "differences.yaml")
	for _, d := range differences {
		known := d.Case == apiCase || slices.ContainsFunc(cases, func(c testCase) bool { return c.Name == d.Case })
		if !known || d.Reason == "" {
			t.Errorf("the difference %+v needs a case and a reason", d)
		}
	}
	path, err := built.Program(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	current, records := newProgram(t, path), readRecords(t)
	for _, c := range cases {
		t.Run(c.Name, func(t *testing.T) {
			t.Parallel()
			p := current.play(t, c)
			if p.failure != "" {
				t.Errorf("%s\n%s", p.failure, p.output.String())
			}
			for _, step := range p.unwarned {
				t.Errorf("%s: no warning", step)
			}
			for _, release := range released.All {
				promised, recorded := records[release.Version][c.Name]
				if !recorded && c.Since <= release.Version {
					t.Errorf("release %s has no record of the case; run make compat", release.Version)
				}
				missing := slices.DeleteFunc(slices.Clone(promised), func(fact string) bool {
					return slices.Contains(p.facts, withPrintedTestEvent(fact)) || strings.HasPrefix(fact, failed)
				})
				checkDifferences(t, differences, c.Name, release.Version, missing)
			}
			if t.Failed() {
				t.Logf("the facts are:\n%.4000s", strings.Join(p.facts, "\n"))
			}
		})
	}
}

var compactTestEvent = regexp.MustCompile(`\{"destination":("[^"]*"),"test":true\}`)

// withPrintedTestEvent corrects the body of a test event in a fact, so that the rest of the fact is still compared.
// Releases up to 0.6.0 sent compact JSON, which no event of a jsonb column has.
func withPrintedTestEvent(fact string) string {
	return compactTestEvent.ReplaceAllString(fact, `{"test": true, "destination": $1}`)
}

// checkDifferences fails unless the list has exactly the differences that were found.
func checkDifferences(t *testing.T, intended []difference, name, version string, found []string) {
	t.Helper()
	for _, d := range intended {
		if d.Case != name || !slices.Contains(d.Releases, version) {
			continue
		}
		before := len(found)
		if found = slices.DeleteFunc(found, regexp.MustCompile(d.Facts).MatchString); len(found) == before {
			t.Errorf("differences.yaml lists %q for release %s, but there is no such difference", d.Facts, version)
		}
	}
	if len(found) > 0 {
		t.Errorf("differs from release %s:\n%s", version, strings.Join(found, "\n"))
	}
}

// A record has a line with "# " and the name of each case, and below it a line for each fact.
func recordPath(release released.Release) string { return "records/" + release.Version + ".txt" }

// fromHeartbeat matches the facts that depend on when the relay has last saved its state.
var fromHeartbeat = regexp.MustCompile(`destination show \w+: \.(circuit|flow_state|limit) `)

func record(t *testing.T, release released.Release, cases []testCase) {
	old := newProgram(t, release.Program(t))
	var facts sync.Map
	t.Run("play", func(t *testing.T) {
		for _, c := range cases {
			if c.Since > release.Version {
				continue
			}
			t.Run(c.Name, func(t *testing.T) {
				t.Parallel()
				p := old.play(t, c)
				if p.failure != "" {
					t.Logf("%s\n%s", p.failure, p.output.String())
				}
				facts.Store(c.Name, slices.DeleteFunc(p.facts, fromHeartbeat.MatchString))
			})
		}
	})
	// A run of some cases keeps the records of the others.
	text, before := "", readRecords(t)[release.Version]
	for _, c := range cases {
		if played, ok := facts.Load(c.Name); ok {
			before[c.Name] = played.([]string)
		}
		if lines, ok := before[c.Name]; ok && c.Since <= release.Version {
			text += "# " + c.Name + "\n" + strings.Join(lines, "\n") + "\n"
		}
	}
	if err := os.WriteFile(recordPath(release), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

// readRecords returns the facts by version and case.
func readRecords(t *testing.T) map[string]map[string][]string {
	t.Helper()
	records := make(map[string]map[string][]string)
	for _, release := range released.All {
		text, err := os.ReadFile(recordPath(release))
		if err != nil && !*recording {
			t.Fatal(err)
		}
		facts, name := make(map[string][]string), ""
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSuffix(line, "\n")
			if title, is := strings.CutPrefix(line, "# "); is {
				name = title
			} else {
				facts[name] = append(facts[name], line)
			}
		}
		records[release.Version] = facts
	}
	return records
}
