package main

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Other tests run many of the documents' commands. This one also covers those that need a failure, a store or another cluster.
func TestEveryCommandLineInTheDocumentsNamesACommandAndItsFlags(t *testing.T) {
	t.Parallel()
	repository, root, checked := os.DirFS("../.."), completeCommandTree(), 0
	for _, pattern := range []string{"*.md", "docs/*.md", "bench/*.md", "tools/*/*/README.md"} {
		names, err := fs.Glob(repository, pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("no document matches %s: %v", pattern, err)
		}
		for _, name := range names {
			document, err := fs.ReadFile(repository, name)
			if err != nil {
				t.Fatal(err)
			}
			for _, args := range commandLines(string(document)) {
				checked++
				if err := checkCommandLine(root, args); err != nil {
					t.Errorf("%s: millrace %s: %v", name, strings.Join(args, " "), err)
				}
			}
		}
	}
	if checked < 300 {
		t.Errorf("only %d command lines were found", checked)
	}
}

func TestEveryExampleInTheHelpNamesACommandAndItsFlags(t *testing.T) {
	t.Parallel()
	root := completeCommandTree()
	for pending := []*cobra.Command{root}; len(pending) > 0; pending = pending[1:] {
		cmd := pending[0]
		pending = append(pending, cmd.Commands()...)
		for _, args := range commandLines("```sh\n" + cmd.Example + "\n```") {
			if err := checkCommandLine(root, args); err != nil {
				t.Errorf("%s: millrace %s: %v", cmd.CommandPath(), strings.Join(args, " "), err)
			}
		}
	}
}

func TestTheCheckOfCommandLinesFindsMistakes(t *testing.T) {
	t.Parallel()
	root := completeCommandTree()
	for document, wantMistakes := range map[string]int{
		"Run `millrace topic alter --replicas` or `millrace consume TOPIC --count N | jq --tab`.": 0,
		"```sh\nmillrace queue work jobs -- sh -c 'a | b' # millrace runs it\n```":                0,
		"Run `millrace topics list` or `millrace\ntopic lst`.":                                    2,
		"```sh\necho 'a # b' | bin/millrace produce t \\\n  --kee k\n```":                         1,
		"1. Run:\n\n   ```text\n   $ sudo -u millrace millrace verify -Z\n   ```":                 1,
		"```sh\nA=b ./millrace serve --nope; docker exec node1 millrace nope\n```":                2,
	} {
		mistakes := slices.DeleteFunc(commandLines(document), func(args []string) bool { return checkCommandLine(root, args) == nil })
		if len(mistakes) != wantMistakes {
			t.Errorf("%q: found the mistakes %q, want %d", document, mistakes, wantMistakes)
		}
	}
}

// completeCommandTree includes what cobra adds when it executes a command.
func completeCommandTree() *cobra.Command {
	root := rootCommand()
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	return root
}

var (
	markdownCode = regexp.MustCompile("(?s)```[a-z]*\n(.*?)```|`([^`]+)`")
	// shellToken matches a comment, a word with its quotes, or a character that ends a command.
	shellToken = regexp.MustCompile("#.*|(?:'[^'\n]*'|\"[^\"\n]*\"|[^\\s|;&<>()`])+|[\n|;&<>()`]")
	// invocation matches the words of a command up to the program's name. Group 1 has the arguments.
	invocation  = regexp.MustCompile(`^(?:\$\t|\w+=[^\t]*\t|sudo\t(?:-u\t\w+\t)?|(?:docker|podman|kubectl)\t.*exec\t.*\t)*(?:\S*bin/|\./)?millrace\t(.+)`)
	placeholder = regexp.MustCompile(`^([A-Z]+|\.\.\.|\[.*)$`)
)

// commandLines returns the arguments of each millrace command in the code blocks and the inline code of a Markdown document.
func commandLines(document string) (lines [][]string) {
	for _, m := range markdownCode.FindAllStringSubmatch(document, -1) {
		code := strings.ReplaceAll(m[1], "\\\n", " ") + strings.ReplaceAll(m[2], "\n", " ") + "\n"
		var words []string
		for _, token := range shellToken.FindAllString(code, -1) {
			if !strings.ContainsAny(token[:1], "#\n|;&<>()`") {
				words = append(words, token)
				continue
			}
			if found := invocation.FindStringSubmatch(strings.Join(words, "\t")); found != nil {
				lines = append(lines, strings.Split(found[1], "\t"))
			}
			words = nil
		}
	}
	return lines
}

// checkCommandLine parses args without running anything. It ignores values, because documents use placeholders or leave them out.
func checkCommandLine(root *cobra.Command, args []string) error {
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if cmd.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") && !placeholder.MatchString(rest[0]) {
		return fmt.Errorf("%s has no command %q", cmd.CommandPath(), rest[0])
	}
	cmd.InitDefaultHelpFlag()
	return cmd.Flags().ParseAll(append(slices.Clone(rest), "VALUE"), func(*pflag.Flag, string) error { return nil })
}
