package layout

import (
	"os"
	"os/exec"
	"path"
	"regexp"
	"strings"
	"testing"
)

// productFiles returns the text of the product's files that match a pattern, by their paths.
func productFiles(t *testing.T, pattern string) map[string]string {
	files, err := exec.Command("git", "-C", "../..", "ls-files", pattern, ":!*_test.go", ":!test").Output()
	if err != nil {
		t.Fatalf("git ls-files: %v", err)
	}
	texts := make(map[string]string)
	for file := range strings.FieldsSeq(string(files)) {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		texts[file] = string(text)
	}
	return texts
}

var (
	ownQuoting = regexp.MustCompile(`"\{schema\}",|Identifier\{[\w.]*[sS]chema(, ("\w+"|name|table))?\}\.Sanitize`)
	writerOf   = regexp.MustCompile(`-- Writer: ([\w/]+).*\n(?:--.*\n)*CREATE TABLE cdc_relay\.(\w+)`)
	write      = regexp.MustCompile(`(?:INTO|UPDATE|DELETE FROM|TRUNCATE|COPY)\s+(?:ONLY )?(?:\{schema\}|%\S*s)\.(\w*)`)
)

func TestOnePackageWritesEachTable(t *testing.T) {
	t.Parallel()
	writers := make(map[string]string)
	for _, text := range productFiles(t, "sql/schema") {
		for _, found := range writerOf.FindAllStringSubmatch(text, -1) {
			writers[found[2]] = found[1]
		}
	}
	for file, text := range productFiles(t, "*.go") {
		if found := ownQuoting.FindString(text); found != "" && file != "internal/postgres/statement.go" {
			t.Errorf("%s has %q: write {schema}.table, and pass the statement to postgres.Expand", file, found)
		}
		for _, found := range write.FindAllStringSubmatch(text, -1) {
			if writer := writers[found[1]]; writer != path.Dir(file) {
				t.Errorf("%s has %q, but sql/schema names the writer %q", file, found[0], writer)
			}
		}
	}
}
