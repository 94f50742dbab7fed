package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// mayCompilePatterns lists the files of a node that compile a regular expression which is not a literal.
var mayCompilePatterns = []string{
	"broker/base/config/pattern/pattern.go",
	"broker/base/config/providers.go",              // from the config file
	"broker/base/config/exposure.go",               // from constants
	"net/javaregexp/regexp.go",                     // from the config file
	"segment/dirmeta/dirname.go",                   // from constants
	"tools/web/console/consoletest/consoletest.go", // from tests
}

func TestOnlyPackagePatternCompilesThePatternsOfClients(t *testing.T) {
	const root = "../../../"
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") ||
			slices.Contains(mayCompilePatterns, strings.TrimPrefix(path, root)) {
			return err
		}
		source := readDocument(t, strings.TrimPrefix(path, root))
		if !strings.Contains(source, `"regexp`) {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, source, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		for n := range ast.Preorder(file) {
			if call, ok := n.(*ast.CallExpr); ok && compilesVariable(call) {
				t.Errorf("%s compiles a regular expression that is not a literal; use package broker/base/config/pattern", path)
			}
		}
		return nil
	}
	for _, dir := range []string{"broker", "index", "net", "replication", "segment", "tools/client", "tools/web"} {
		if err := filepath.WalkDir(root+dir, visit); err != nil {
			t.Fatal(err)
		}
	}
}

func compilesVariable(call *ast.CallExpr) bool {
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || len(call.Args) == 0 || function.Sel.Name == "QuoteMeta" {
		return false
	}
	pkg, ok := function.X.(*ast.Ident)
	_, literal := call.Args[0].(*ast.BasicLit)
	return ok && !literal && (pkg.Name == "regexp" || pkg.Name == "syntax" && function.Sel.Name == "Parse")
}
