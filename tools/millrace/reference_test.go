package main

import (
	"flag"
	"os"
	"strings"
	"testing"

	"millrace/tools/millrace/cli"
	"millrace/tools/millrace/reference"
)

var update = flag.Bool("update", false, "rewrite docs/cli-reference.md")

func TestCLIReferenceIsUpToDate(t *testing.T) {
	const path = "../../docs/cli-reference.md"
	want := reference.Markdown(rootCommand(), cli.AddConnectionFlags)
	if *update {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(path); err != nil || string(got) != want {
		t.Errorf("docs/cli-reference.md is stale (%v); run: go test ./tools/millrace -run TestCLIReference -update", err)
	}
}

func TestCLIReferenceExplainsACommandInItsOwnSection(t *testing.T) {
	page := reference.Markdown(rootCommand(), cli.AddConnectionFlags)
	_, section, _ := strings.Cut(page, "### millrace topic create\n")
	section, _, _ = strings.Cut(section, "\n##")
	for _, want := range []string{"| `--set KEY=VALUE` |", "| `--dry-run` |", "| `--json` |", "```sh\nmillrace topic create ", "(#connection-flags)"} {
		if !strings.Contains(section, want) {
			t.Errorf("the section lacks %q:\n%s", want, section)
		}
	}
	if n := strings.Count(page, "| `--tls-ca FILE` |"); n != 1 {
		t.Errorf("a connection flag is explained %d times", n)
	}
}
