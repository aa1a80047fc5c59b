package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/cdc-relay/cdc-relay/sql"
)

var (
	updateOrDelete = regexp.MustCompile(`(UPDATE (ONLY )?\S+( \w+)?\s+SET|DELETE FROM)\s('[^']*'|[^;])*`)
	condition      = regexp.MustCompile(`WHERE|` + unknownPart + `( AND|$)`)
	parenthesized  = regexp.MustCompile(`\([^()]*\)`)
)

// unknownPart stands for a part of a statement that is no literal. It may contain the condition.
const unknownPart = "…"

// The extension pg-safeupdate rejects an UPDATE or DELETE without WHERE, even in a function.
func TestEveryUpdateAndDeleteHasACondition(t *testing.T) {
	t.Parallel()
	check := func(source, text string) {
		for at := updateOrDelete.FindStringIndex(text); at != nil; at = updateOrDelete.FindStringIndex(text) {
			statement := text[at[0]:at[1]]
			text = text[at[0]+1:]
			for parenthesized.MatchString(statement) {
				statement = parenthesized.ReplaceAllString(statement, "")
			}
			statement, _, _ = strings.Cut(statement, ")")
			if !condition.MatchString(statement) {
				t.Errorf("%s has no WHERE in: %s", source, statement)
			}
		}
	}
	check("a migration", strings.Join(sql.Migrations("s"), "\n"))
	files, err := exec.Command("git", "-C", "../..", "ls-files", "*.go", ":!*_test.go", ":!test").Output()
	if err != nil {
		t.Fatalf("git ls-files: %v", err)
	}
	for file := range strings.FieldsSeq(string(files)) {
		tree, err := parser.ParseFile(token.NewFileSet(), "../../"+file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(tree, func(n ast.Node) bool {
			text := concatenated(n)
			check(file, text)
			return strings.Trim(text, unknownPart) == ""
		})
	}
}

func concatenated(n ast.Node) string {
	switch n := n.(type) {
	case *ast.BinaryExpr:
		return concatenated(n.X) + concatenated(n.Y)
	case *ast.BasicLit:
		text, _ := strconv.Unquote(n.Value) // A number has no text.
		return text
	}
	return unknownPart
}
