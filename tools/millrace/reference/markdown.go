package reference

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const markdownHead = `# Command reference

<!-- Generated from tools/millrace. To update: go test ./tools/millrace -run TestCLIReference -update -->

Each command takes the [common flags](#common-flags), unless it says otherwise. Its help and its man page add examples and aliases.
For an introduction and shell completion, see [cli.md](cli.md).

| Command | Description | Subcommands |
|---|---|---|
`

var escapeCell = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`, "__", `\_\_`).Replace

// Markdown returns the reference of all commands as one document, which describes each flag once.
func Markdown(root *cobra.Command) string {
	var w strings.Builder
	var all []*cobra.Command
	for _, noun := range verbs(root) {
		all = append(all, commands(noun)...)
		var links []string
		for _, verb := range verbs(noun) {
			links = append(links, link(verb.Name(), verb))
		}
		fmt.Fprintf(&w, "| %s | %s | %s |\n", link(noun.Name(), noun), escapeCell(noun.Short), strings.Join(links, ", "))
	}
	var common []option // the options that more than half of the commands have
	users := map[option][]*cobra.Command{}
	for _, cmd := range all {
		for _, o := range options(cmd) {
			if users[o] = append(users[o], cmd); len(users[o]) == len(all)/2+1 {
				common = append(common, o)
			}
		}
	}
	w.WriteString("\n## Common flags\n")
	writeOptionTable(&w, common)
	for _, cmd := range all {
		depth := strings.Count(cmd.CommandPath(), " ")
		fmt.Fprintf(&w, "\n#%s %s\n", strings.Repeat("#", depth), cmd.CommandPath())
		if !cmd.HasAvailableSubCommands() || len(options(cmd)) > 0 {
			fmt.Fprintf(&w, "\n```text\n%s\n\n%s\n```\n", strings.TrimSuffix(cmd.UseLine(), " [flags]"), description(cmd))
			writeOptions(&w, cmd, common, users)
		}
	}
	return markdownHead + w.String()
}

// writeOptions describes a shared option under the command that has the most options, such as serve. Its other users link there.
func writeOptions(w *strings.Builder, cmd *cobra.Command, common []option, users map[option][]*cobra.Command) {
	listed := slices.DeleteFunc(options(cmd), func(o option) bool { return slices.Contains(common, o) })
	if len(listed)+len(common) != len(options(cmd)) {
		w.WriteString("\nThe common flags do not apply.\n")
		listed = options(cmd)
	}
	var own []option
	var links []string
	for _, o := range listed {
		if home := slices.MaxFunc(users[o], byOptionCount); home == cmd || slices.Contains(common, o) {
			own = append(own, o)
		} else {
			links = append(links, link("--"+o.name, home))
		}
	}
	writeOptionTable(w, own)
	if len(links) > 0 {
		fmt.Fprintf(w, "\nAlso takes %s.\n", strings.Join(links, ", "))
	}
}

func byOptionCount(a, b *cobra.Command) int { return len(options(a)) - len(options(b)) }

func link(text string, cmd *cobra.Command) string { return "[`" + text + "`](#" + slug(cmd) + ")" }

func writeOptionTable(w *strings.Builder, options []option) {
	if len(options) > 0 {
		w.WriteString("\n| Flag | Description |\n|---|---|\n")
	}
	for _, o := range options {
		fmt.Fprintf(w, "| `%s` | %s |\n", strings.ReplaceAll(o.syntax, "|", `\|`), escapeCell(o.usage))
	}
}
