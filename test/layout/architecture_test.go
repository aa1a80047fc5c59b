package layout

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	quoted   = regexp.MustCompile("`([^`]+)`")
	function = regexp.MustCompile(`^[A-Za-z]+\.[A-Za-z]{3,}$`)
)

// TestArchitecture: the files and the functions that docs/development/architecture.md names are there.
func TestArchitecture(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile("../../docs/development/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	checked := 0
	for row := range strings.Lines(string(text)) {
		var files []string
		for _, name := range quoted.FindAllStringSubmatch(row, -1) {
			path := name[1]
			if !strings.Contains(path, "/") || strings.ContainsAny(path, " N…:") {
				continue
			}
			if _, err := os.Stat(filepath.Join("../..", path)); err != nil {
				t.Errorf("%s is not there", path)
			}
			if strings.HasSuffix(path, ".go") {
				files = append(files, path)
			}
		}
		if len(files) == 0 || strings.Contains(row, "TestG") {
			continue // no step of the walk
		}
		source := ""
		for _, file := range files {
			part, err := os.ReadFile(filepath.Join("../..", file))
			if err != nil {
				t.Fatal(err)
			}
			source += string(part)
		}
		for _, name := range quoted.FindAllStringSubmatch(row, -1) {
			if !function.MatchString(name[1]) {
				continue
			}
			checked++
			if !declares(source, name[1]) {
				t.Errorf("%s is not declared in %v", name[1], files)
			}
		}
	}
	if checked < 15 {
		t.Errorf("%d functions were looked for; the table has another form", checked)
	}
}

// declares reports whether a source has a method, named with its type, or a function, named with its package.
func declares(source, name string) bool {
	receiver, method, _ := strings.Cut(name, ".")
	if strings.Contains(source, "\npackage "+receiver+"\n") && strings.Contains(source, "\nfunc "+method+"(") {
		return true
	}
	return regexp.MustCompile(`\nfunc \(\w+ \*?` + receiver + `\) ` + method + `\(`).MatchString(source)
}
