package layout_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"

	"github.com/cdc-relay/cdc-relay/test/long"
)

// TestPlatforms: the program is sound Go on the platforms of a release that the tests
// don't run on. Types are checked from the sources, which is far quicker than to compile
// all that the program is made of.
func TestPlatforms(t *testing.T) {
	long.Test(t)
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	own := func(file string) bool { return strings.HasPrefix(file, root+string(filepath.Separator)) }
	loaded, err := packages.Load(&packages.Config{
		Dir:  root,
		Env:  append(os.Environ(), "GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=0"),
		Mode: packages.LoadAllSyntax,
		ParseFile: func(set *token.FileSet, file string, source []byte) (*ast.File, error) {
			parsed, err := parser.ParseFile(set, file, source, parser.SkipObjectResolution)
			if parsed != nil && !own(file) { // what others' functions do is their business
				for _, declared := range parsed.Decls {
					if function, ok := declared.(*ast.FuncDecl); ok {
						function.Body = nil
					}
				}
			}
			return parsed, err
		},
	}, "./cmd/cdc-relay")
	if err != nil {
		t.Fatal(err)
	}
	checked := 0
	packages.Visit(loaded, nil, func(p *packages.Package) {
		if len(p.GoFiles) == 0 || !own(p.GoFiles[0]) {
			return
		}
		checked++
		for _, err := range p.Errors {
			t.Error(err)
		}
	})
	if checked < 30 {
		t.Errorf("%d packages of this program were checked, want all", checked)
	}
}
