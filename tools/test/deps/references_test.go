package deps

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// sources returns the documents, programs and scripts of the repository, relative to the root.
func sources(t *testing.T) []string {
	t.Helper()
	names := append(documents(t), "Makefile", "Containerfile", ".ci/run")
	for _, folder := range folders {
		err := fs.WalkDir(os.DirFS(root), folder, func(path string, _ fs.DirEntry, err error) error {
			if strings.HasSuffix(path, "/node_modules") {
				return fs.SkipDir
			}
			if slices.Contains([]string{".md", ".go", ".sh"}, filepath.Ext(path)) && !slices.Contains(names, path) {
				names = append(names, path)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return names
}

var (
	target = regexp.MustCompile(`(?m)^([a-z][a-z-]*):`)
	suite  = regexp.MustCompile(`(?m)^(?:define )?([a-z]+)\.([a-z-]+)(?: =|$)`)
	// "make" is also a verb, so it counts only in code spans and blocks, or with a suite.
	inlineCommand = regexp.MustCompile("`(?:sudo )?make ([a-z][a-z-]*(?: SUITE=[a-z-]+)?)")
	blockCommand  = regexp.MustCompile(`\bmake ([a-z][a-z-]*(?: SUITE=[a-z-]+)?)`)
	suiteCommand  = regexp.MustCompile(`\bmake ([a-z]+ SUITE=[a-z-]+)`)
	code          = regexp.MustCompile("(?s)```.*?```|`[^`\n]+`")
)

func TestEveryMakeTargetThatIsNamedExists(t *testing.T) {
	targets := map[string]bool{}
	for _, m := range target.FindAllStringSubmatch(readDocument(t, "Makefile"), -1) {
		targets[m[1]] = true
	}
	for _, m := range suite.FindAllStringSubmatch(readDocument(t, "Makefile"), -1) {
		targets[m[1]+" SUITE="+m[2]] = true
	}
	for _, want := range []string{"run", "build", "install", "test", "race", "fuzz", "bench", "conformance", "lint", "fmt", "check"} {
		if !targets[want] {
			t.Errorf("the Makefile has no target %s", want)
		}
	}
	for _, name := range sources(t) {
		text := readDocument(t, name)
		if !strings.Contains(text, "make ") {
			continue
		}
		found := append(inlineCommand.FindAllStringSubmatch(text, -1), suiteCommand.FindAllStringSubmatch(text, -1)...)
		if filepath.Ext(name) == ".md" {
			found = append(found, blockCommand.FindAllStringSubmatch(strings.Join(code.FindAllString(text, -1), "\n"), -1)...)
		}
		for _, m := range found {
			if !targets[m[1]] {
				t.Errorf("%s: the Makefile has no target %s", name, m[1])
			}
		}
	}
}

var (
	repositoryPath = regexp.MustCompile(`(?:^|[\s"'(=` + "`" + `])(?:\./|\$root/)?((?:` + strings.Join(folders, "|") + `)/[\w/.-]*\w)`)
	// declaredName is the end of a reference such as net/wire.Header.
	declaredName = regexp.MustCompile(`\.[A-Z][\w.]*$`)
	// notInRepository matches packages of the standard library, and the output of the benchmarks.
	notInRepository = regexp.MustCompile(`^(net/(http|url|netip)|bench/results)\b`)
)

func TestEveryPathThatIsNamedExists(t *testing.T) {
	for _, name := range sources(t) {
		for line := range strings.Lines(readDocument(t, name)) {
			if !slices.ContainsFunc(folders, func(folder string) bool { return strings.Contains(line, folder+"/") }) {
				continue
			}
			for _, m := range repositoryPath.FindAllStringSubmatch(line, -1) {
				_, err := os.Stat(filepath.Join(root, declaredName.ReplaceAllString(m[1], "")))
				if err != nil && !notInRepository.MatchString(m[1]) {
					t.Errorf("%s: there is no %s", name, m[1])
				}
			}
		}
	}
}
