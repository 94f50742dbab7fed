package deps

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"
)

const root = "../../.."

func readDocument(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(root, name))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// documents returns the Markdown files in the root and in docs/, relative to the root.
func documents(t *testing.T) (names []string) {
	t.Helper()
	for _, pattern := range []string{"*.md", "docs/*.md"} {
		found, err := fs.Glob(os.DirFS(root), pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("no document matches %s: %v", pattern, err)
		}
		names = append(names, found...)
	}
	return names
}

func TestTheReadmeIsShortAndShowsHowToRunAndTest(t *testing.T) {
	const maxCharacters = 8000
	readme := readDocument(t, "README.md")
	if n := utf8.RuneCountInString(readme); n > maxCharacters {
		t.Errorf("README.md has %d characters, at most %d are allowed; move details to docs/", n, maxCharacters)
	}
	for _, command := range []string{"make run", "make test"} {
		if !strings.Contains(readme, "\n"+command+"\n") {
			t.Errorf("README.md does not show %s", command)
		}
	}
}

func TestTheIndexLinksToEveryPage(t *testing.T) {
	const index = "docs/README.md"
	text := readDocument(t, index)
	for _, document := range documents(t) {
		link, err := filepath.Rel("docs", document)
		if err != nil {
			t.Fatal(err)
		}
		if document != index && !strings.Contains(text, "]("+link+")") && !strings.Contains(text, "]("+link+"#") {
			t.Errorf("%s has no link to %s", index, document)
		}
	}
}

// `net/server/conn.go:begin` in a document must name a declaration in that file.
var reference = regexp.MustCompile("`([a-z0-9_./-]+\\.go):([A-Za-z_][A-Za-z0-9_.]*)`")

func TestDocumentsNameWhatExists(t *testing.T) {
	for _, document := range documents(t) {
		found := reference.FindAllStringSubmatch(readDocument(t, document), -1)
		for _, m := range found {
			names, err := declarations(filepath.Join(root, m[1]))
			if err != nil {
				t.Errorf("%s: %s: %v", document, m[0], err)
			} else if !names[m[2]] {
				t.Errorf("%s: %s does not declare %s", document, m[1], m[2])
			}
		}
		if document == "ARCHITECTURE.md" && len(found) < 20 {
			t.Errorf("%s names only %d functions", document, len(found))
		}
	}
}

// declarations returns the top-level names of a file. A method is listed as both M and T.M.
func declarations(path string) (map[string]bool, error) {
	f, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	names := map[string]bool{}
	for _, d := range f.Decls {
		switch d := d.(type) {
		case *ast.FuncDecl:
			names[d.Name.Name] = true
			if d.Recv != nil {
				names[receiver(d.Recv.List[0].Type)+"."+d.Name.Name] = true
			}
		case *ast.GenDecl:
			for _, s := range d.Specs {
				switch s := s.(type) {
				case *ast.TypeSpec:
					names[s.Name.Name] = true
				case *ast.ValueSpec:
					for _, n := range s.Names {
						names[n.Name] = true
					}
				}
			}
		}
	}
	return names, nil
}

func receiver(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.StarExpr:
		return receiver(e.X)
	case *ast.IndexExpr:
		return receiver(e.X)
	case *ast.Ident:
		return e.Name
	}
	return ""
}

var folder = regexp.MustCompile("(?m)^\\| `([a-z/]+)/` +\\|")

func TestDocumentsNameFoldersThatExist(t *testing.T) {
	for _, document := range documents(t) {
		for _, m := range folder.FindAllStringSubmatch(readDocument(t, document), -1) {
			if info, err := os.Stat(filepath.Join(root, m[1])); err != nil || !info.IsDir() {
				t.Errorf("%s: there is no folder %s", document, m[1])
			}
		}
	}
}

func TestDocumentsLinkToFilesAndHeadingsThatExist(t *testing.T) {
	link := regexp.MustCompile(`\]\(([^)#:]*)(?:#([^)]*))?\)`)
	kerberosRule := regexp.MustCompile(`RULE:\[[^\]]*\]`) // its pattern follows in parentheses
	for _, document := range documents(t) {
		for _, m := range link.FindAllStringSubmatch(kerberosRule.ReplaceAllString(readDocument(t, document), ""), -1) {
			target := document
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(document), m[1])
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil {
				t.Errorf("%s: %v", document, err)
			} else if m[2] != "" && !slices.Contains(anchors(readDocument(t, target)), m[2]) {
				t.Errorf("%s: %s has no heading #%s", document, target, m[2])
			}
		}
	}
}

// anchors returns the link targets that GitHub creates for the headings of a document.
func anchors(document string) (out []string) {
	punctuation := regexp.MustCompile(`[^a-z0-9 _-]`)
	for line := range strings.Lines(document) {
		if heading, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " "); ok && line[0] == '#' {
			out = append(out, strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(heading), ""), " ", "-"))
		}
	}
	return out
}

// Operators search their logs for what a document quotes as `msg="..."`.
func TestDocumentsQuoteLogMessagesThatExist(t *testing.T) {
	var source strings.Builder
	for _, dir := range []string{"broker", "net", "replication", "segment", "tools/millrace"} {
		err := fs.WalkDir(os.DirFS(root), dir, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				source.WriteString(readDocument(t, path))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	quoted := regexp.MustCompile("`msg=(\"[^`]*\")`")
	for _, document := range documents(t) {
		for _, m := range quoted.FindAllStringSubmatch(readDocument(t, document), -1) {
			if !strings.Contains(source.String(), m[1]) {
				t.Errorf("%s: the broker never logs %s", document, m[1])
			}
		}
	}
}

// Unfinished work belongs in an issue, not in a comment, and every package has a doc comment. Only -short may skip a test.
func TestTheSourceHasNoUnfinishedWorkOrUndocumentedPackage(t *testing.T) {
	unfinished := regexp.MustCompile(`\b(` + "TO" + `DO|FIX` + `ME|X` + `XX)\b|t\.Skip(f|Now)?\(|panic\("(stub|not implemented|unimplemented)`)
	hints := []string{"TO" + "DO", "FIX" + "ME", "X" + "XX", "t.Skip", `panic("`} // much faster to find than the pattern
	documented := map[string]bool{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			if name := d.Name(); path != root && (strings.HasPrefix(name, ".") && name != ".." || name == "testdata" || name == "node_modules" || name == "bin" || name == "data") {
				return fs.SkipDir
			}
			return nil
		}
		if filepath.Ext(path) != ".go" {
			return nil
		}
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		lines := strings.Split(string(b), "\n")
		for i, line := range lines {
			if !slices.ContainsFunc(hints, func(hint string) bool { return strings.Contains(line, hint) }) {
				continue
			}
			m := unfinished.FindString(line)
			onlyIfShort := strings.HasPrefix(m, "t.Skip") && filepath.Base(path) == "runtest.go"
			if m != "" && !onlyIfShort && !strings.HasSuffix(path, "documents_test.go") {
				t.Errorf("%s:%d: %s", path, i+1, m)
			}
		}
		f, err := parser.ParseFile(token.NewFileSet(), path, b, parser.ParseComments|parser.PackageClauseOnly)
		if err != nil {
			return err
		}
		dir := filepath.Dir(path)
		documented[dir] = documented[dir] || f.Doc != nil
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for dir, ok := range documented {
		if !ok {
			t.Errorf("%s: the package has no documentation", dir)
		}
	}
}

var (
	testName        = regexp.MustCompile("`(Test[A-Z]\\w*)`")
	testDeclaration = regexp.MustCompile(`\nfunc (Test\w+)\(`)
)

func TestEveryDocumentedFaultHasATest(t *testing.T) {
	declared := map[string]bool{}
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		for _, m := range testDeclaration.FindAllSubmatch(source, -1) {
			declared[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(readDocument(t, "docs/durability.md"), "## When something fails")
	section, _, found := strings.Cut(section, "\n## ")
	if !found {
		t.Fatal("docs/durability.md lacks the section on faults")
	}
	for row := range strings.Lines(section) {
		if !strings.HasPrefix(row, "| ") || strings.HasPrefix(row, "| Fault |") {
			continue
		}
		names := testName.FindAllStringSubmatch(row, -1)
		if len(names) == 0 || slices.ContainsFunc(names, func(m []string) bool { return !declared[m[1]] }) {
			t.Errorf("this row names no test, or one that does not exist: %s", row)
		}
	}
}

// An operator must not need Java. The one table of Kafka's tools is for those who know them.
func TestTheGuidesUseNoneOfKafkasScripts(t *testing.T) {
	script := regexp.MustCompile(`kafka-[a-z-]+\.sh`)
	for _, document := range documents(t) {
		if found := script.FindString(readDocument(t, document)); found != "" && document != "docs/moving-from-kafka.md" {
			t.Errorf("%s uses %s; use a millrace command", document, found)
		}
	}
}
