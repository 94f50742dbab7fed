package deps

import (
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
)

// layers lists the folders of the broker from the bottom up. The last one is package broker itself.
var layers = []string{"base", "meta", "security", "cluster", "node", "api", "http", "feature", "brokertest", "."}

// brokerImport is an import of one of the broker's packages by one of its files. Both paths are relative to its folder.
type brokerImport struct{ file, imported string }

func (i brokerImport) inTest() bool { return strings.HasSuffix(i.file, "_test.go") }

// brokerImports reads the files for all systems and build tags.
func brokerImports(t *testing.T) (all []brokerImport) {
	dir := path.Join(root, "broker")
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".go" {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), path.Join(dir, name), nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, spec := range file.Imports {
			if rest, ok := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`)+"/", "millrace/broker/"); ok {
				all = append(all, brokerImport{name, path.Clean(rest)})
			}
		}
		return nil
	})
	if err != nil || len(all) == 0 {
		t.Fatalf("found %d imports: %v", len(all), err)
	}
	return all
}

func TestNoLayerImportsOneAboveIt(t *testing.T) {
	layerOf := func(dir string) int { return slices.Index(layers, strings.Split(dir, "/")[0]) }
	for _, i := range brokerImports(t) {
		switch from, to := layerOf(path.Dir(i.file)), layerOf(i.imported); {
		case from < 0 || to < 0:
			t.Errorf("%s or %s is in none of the layers %v", i.file, i.imported, layers)
		case to > from && !i.inTest() && layers[from] != "brokertest": // tests may start a whole node
			t.Errorf("%s imports %s, which is in a layer above it", i.file, i.imported)
		}
	}
}

// siblings returns the folders at which the paths of two packages diverge. There are none if one contains the other.
func siblings(a, b string) (_, _ string, found bool) {
	x, y := strings.Split(path.Join("broker", a), "/"), strings.Split(path.Join("broker", b), "/")
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return path.Join(x[:i+1]...), path.Join(y[:i+1]...), true
		}
	}
	return "", "", false
}

// A folder counts together with its subfolders, so the compiler does not find these cycles.
func TestSiblingFoldersFormNoCycle(t *testing.T) {
	examples := map[[2]string]brokerImport{}
	for _, i := range brokerImports(t) {
		if from, to, found := siblings(path.Dir(i.file), i.imported); found && !i.inTest() {
			examples[[2]string{from, to}] = i
		}
	}
	// An import that no other one precedes, or none follows, is in no cycle. Only cycles outlast the removal of those.
	for before := 0; before != len(examples); {
		before = len(examples)
		importing, imported := map[string]bool{}, map[string]bool{}
		for pair := range examples {
			importing[pair[0]], imported[pair[1]] = true, true
		}
		maps.DeleteFunc(examples, func(pair [2]string, _ brokerImport) bool { return !imported[pair[0]] || !importing[pair[1]] })
	}
	for pair, i := range examples {
		t.Errorf("a cycle leads from %s to %s: %s imports %s", pair[0], pair[1], i.file, i.imported)
	}
}

// testsWiringOf reports whether a file is a test that is named for the feature, and so is deleted with the feature's wiring.
// For example, feature_queue_schema_test.go may import the features queue and schema.
func testsWiringOf(feature, file string) bool {
	isWiringTest, _ := path.Match("feature_*_test.go", file)
	return isWiringTest && strings.Contains(file, "_"+feature+"_")
}

// This also keeps the features from importing each other. TestNoFolderImportsOneAboveIt covers the folders below the broker.
func TestOnlyItsWiringImportsAFeature(t *testing.T) {
	for _, i := range brokerImports(t) {
		rest, isFeature := strings.CutPrefix(i.imported, "feature/")
		name, _, _ := strings.Cut(rest, "/")
		own := strings.HasPrefix(i.file, "feature/"+name+"/") || i.file == "feature_"+name+".go"
		if isFeature && !own && !testsWiringOf(name, i.file) {
			t.Errorf("%s imports %s; declare what it needs, and connect that in feature_%s.go", i.file, i.imported, name)
		}
	}
}
