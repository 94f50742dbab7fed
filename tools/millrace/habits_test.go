package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"millrace/tools/millrace/cli"
)

// commandWithFlags returns a command at or below cmd that has all the flags in words, or nil.
func commandWithFlags(cmd *cobra.Command, words []string) *cobra.Command {
	isMissing := func(word string) bool { return strings.HasPrefix(word, "--") && cmd.Flags().Lookup(word[2:]) == nil }
	if !slices.ContainsFunc(words, isMissing) {
		return cmd
	}
	for _, child := range cmd.Commands() {
		if found := commandWithFlags(child, words); found != nil {
			return found
		}
	}
	return nil
}

func mistakeOf(args ...string) string {
	root := rootCommand()
	root.SetArgs(args)
	root.SetOut(io.Discard)
	if err := root.Execute(); err != nil {
		return err.Error()
	}
	return ""
}

func TestEveryHabitGetsAHintThatExists(t *testing.T) {
	root := rootCommand()
	for _, h := range cli.Habits {
		words := strings.Fields(h.Own)
		var before []string
		want := "use `millrace " + h.Own + "`"
		if strings.HasPrefix(h.Own, "--") {
			cmd := commandWithFlags(root, words)
			if cmd == nil {
				t.Fatalf("no command takes %s", h.Own)
			}
			before, want = strings.Fields(cmd.CommandPath())[1:], "use "+h.Own
		} else {
			cmd, rest, _ := root.Find(words)
			hasUnknownVerb := len(rest) > 0 && rest[0][0] != '-' && rest[0] != strings.ToUpper(rest[0])
			if cmd == root || hasUnknownVerb || commandWithFlags(cmd, rest) != cmd {
				t.Errorf("millrace %s does not exist", h.Own)
			}
		}
		for foreign := range strings.SplitSeq(h.Foreign, ",") {
			args := slices.Concat(before, strings.Fields(foreign))
			if got := mistakeOf(args...); !strings.HasSuffix(got, want) {
				t.Errorf("millrace %s: got %q, want %q", strings.Join(args, " "), got, want)
			}
		}
	}
}

func TestHabitsAreRecognizedInWholeCommandLines(t *testing.T) {
	sh := newShell(t)
	for line, want := range map[string]string{
		"topic consume orders -n 1 -X brokers=a:1":                                 "use `millrace consume TOPIC`",
		"topic list -X brokers=a:1":                                                "use --brokers for the address",
		"topic --bootstrap-server a:1 --list":                                      "give a command before the flags",
		"kafka-topics.sh --bootstrap-server a:1 --create --topic orders":           "use `millrace topic create TOPIC`",
		"bin/kafka-consumer-groups.sh --bootstrap-server a:1 --describe --group g": "use `millrace group describe GROUP`",
	} {
		if out, err := sh.command("millrace " + line).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("millrace %s: got %v, %s; want %q", line, err, out, want)
		}
	}
}
