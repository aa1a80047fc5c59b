package layout

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// sqlRules are patterns that only one package of the product may contain.
var sqlRules = []struct {
	pattern     *regexp.Regexp
	owner, rule string
}{
	{
		regexp.MustCompile(`"\{schema\}",|Identifier\{[\w.]*[sS]chema(, ("\w+"|name|table))?\}\.Sanitize`),
		"internal/postgres/statement.go", "write {schema}.table, and pass the statement to postgres.Expand",
	},
	{
		regexp.MustCompile(`(INSERT INTO|UPDATE|DELETE FROM|TRUNCATE|COPY)\s+\{schema\}\.(dead_letters|claims|retries)\b`),
		"internal/store/deadletter/", "only package deadletter writes its tables",
	},
}

func TestSQLHasOneOwner(t *testing.T) {
	t.Parallel()
	files, err := exec.Command("git", "-C", "../..", "ls-files", "*.go", ":!*_test.go", ":!test").Output()
	if err != nil {
		t.Fatalf("git ls-files: %v", err)
	}
	for file := range strings.FieldsSeq(string(files)) {
		text, err := os.ReadFile("../../" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, r := range sqlRules {
			found := r.pattern.Find(text)
			if found != nil && !strings.HasPrefix(file, r.owner) {
				t.Errorf("%s has %q: %s", file, found, r.rule)
			}
		}
	}
}
