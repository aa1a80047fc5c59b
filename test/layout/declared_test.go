package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os/exec"
	"strings"
	"sync"
	"testing"
)

// parseAll returns the repository's Go files by their paths. It includes those that are not committed yet.
var parseAll = sync.OnceValues(func() (map[string]*ast.File, error) {
	paths, err := exec.Command("git", "-C", "../..", "grep", "-l", "--untracked", "^package ", "--", "*.go").Output()
	if err != nil {
		return nil, err
	}
	files := make(map[string]*ast.File)
	for path := range strings.FieldsSeq(string(paths)) {
		const mode = parser.ParseComments | parser.SkipObjectResolution
		files[path], err = parser.ParseFile(token.NewFileSet(), "../../"+path, nil, mode)
		if err != nil {
			return nil, err
		}
	}
	return files, nil
})

func goFiles(t *testing.T) map[string]*ast.File {
	t.Helper()
	files, err := parseAll()
	if err != nil {
		t.Fatalf("parse the Go files: %v", err)
	}
	return files
}

// functionNames returns each way to name the functions of some files: Decide and retry.Decide for a function, and
// Controller.Admit and flow.Controller.Admit for a method.
func functionNames(t *testing.T, selects func(path string) bool) map[string]bool {
	names := make(map[string]bool)
	for path, file := range goFiles(t) {
		for _, declaration := range file.Decls {
			if d, ok := declaration.(*ast.FuncDecl); ok && selects(path) {
				name := d.Name.Name
				if d.Recv != nil {
					name = receiver(d) + "." + name
				}
				names[name], names[file.Name.Name+"."+name] = true, true
			}
		}
	}
	return names
}

func isTestFile(path string) bool { return strings.HasSuffix(path, "_test.go") }

func isProductFile(path string) bool { return !isTestFile(path) && !strings.HasPrefix(path, "test/") }
