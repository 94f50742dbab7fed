package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// members returns the fields of a struct, or the methods of an interface, that the file declares.
func members(t *testing.T, file *ast.File, typeName string) (names []string) {
	ast.Inspect(file, func(n ast.Node) bool {
		spec, isType := n.(*ast.TypeSpec)
		if !isType || spec.Name.Name != typeName {
			return true
		}
		var fields []*ast.Field
		switch declared := spec.Type.(type) {
		case *ast.StructType:
			fields = declared.Fields.List
		case *ast.InterfaceType:
			fields = declared.Methods.List
		}
		for _, field := range fields {
			for _, name := range field.Names {
				names = append(names, name.Name)
			}
		}
		return false
	})
	if len(names) == 0 {
		t.Fatalf("found no member of the type %s", typeName)
	}
	return names
}

func TestTheArchitectureListsEveryStepAndHookOfFeatures(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, "broker/features.go"), nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	firstCell := regexp.MustCompile("(?m)^\\| `(\\w+)` \\|")
	for heading, typeName := range map[string]string{"Steps": "feature", "Declarations": "declarations", "Seams": "seams", "Offers": "offers"} {
		_, section, _ := strings.Cut(readDocument(t, "ARCHITECTURE.md"), "\n### "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n#")
		var listed []string
		for _, m := range firstCell.FindAllStringSubmatch(section, -1) {
			listed = append(listed, m[1])
		}
		declared := members(t, file, typeName)
		slices.Sort(listed)
		slices.Sort(declared)
		if !slices.Equal(listed, declared) {
			t.Errorf("the section %s of ARCHITECTURE.md lists\n%v, but the type %s has\n%v", heading, listed, typeName, declared)
		}
	}
}
