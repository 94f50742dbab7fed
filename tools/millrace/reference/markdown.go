package reference

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

const markdownHead = `# Command reference

<!-- Generated from tools/millrace. To update: go test ./tools/millrace -run TestCLIReference -update -->

This page lists every command with its flags and examples, as its help and its man page do. The commands that talk to a cluster
share the [connection flags](#connection-flags). For an introduction, see [The command line](cli.md).

| Command | Description | Subcommands |
|---|---|---|
`

var escapeCell = strings.NewReplacer("|", `\|`, "<", `\<`, "*", `\*`, "__", `\_\_`).Replace

// Markdown returns the reference of all commands as one document. Each command's section explains the command's own flags.
// The flags that addConnectionFlags gives a command are explained once, because nearly all commands have them.
func Markdown(root *cobra.Command, addConnectionFlags func(*cobra.Command)) string {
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
	var client cobra.Command
	addConnectionFlags(&client)
	// --json is added with the connection flags, but is about a command's output.
	connection := slices.DeleteFunc(options(&client), func(o option) bool { return o.name == "json" })
	w.WriteString("\n## Connection flags\n\nThese flags say which cluster a command talks to, and how the command logs in.\n")
	writeOptionTable(&w, connection)
	for _, cmd := range all {
		writeCommand(&w, cmd, connection)
	}
	return markdownHead + w.String()
}

func writeCommand(w *strings.Builder, cmd *cobra.Command, connection []option) {
	depth := strings.Count(cmd.CommandPath(), " ")
	fmt.Fprintf(w, "\n#%s %s\n", strings.Repeat("#", depth), cmd.CommandPath())
	all := options(cmd)
	usage := strings.TrimSuffix(cmd.UseLine(), " [flags]")
	if onlyGroupsVerbs := cmd.HasAvailableSubCommands() && len(all) == 0; onlyGroupsVerbs {
		usage = cmd.CommandPath() + " COMMAND"
	}
	fmt.Fprintf(w, "\n```text\n%s\n\n%s\n```\n", usage, description(cmd))
	if cmd.Example != "" {
		unindented := strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n")
		fmt.Fprintf(w, "\nExamples:\n\n```sh%s\n```\n", unindented)
	}
	own := slices.DeleteFunc(slices.Clone(all), func(o option) bool { return slices.Contains(connection, o) })
	if hasEveryConnectionFlag := len(own)+len(connection) == len(all); !hasEveryConnectionFlag {
		writeOptionTable(w, all)
		return
	}
	writeOptionTable(w, own)
	w.WriteString("\nThis command takes the [connection flags](#connection-flags).\n")
}

func link(text string, cmd *cobra.Command) string { return "[`" + text + "`](#" + slug(cmd) + ")" }

func writeOptionTable(w *strings.Builder, options []option) {
	if len(options) > 0 {
		w.WriteString("\n| Flag | Description |\n|---|---|\n")
	}
	for _, o := range options {
		fmt.Fprintf(w, "| `%s` | %s |\n", strings.ReplaceAll(o.syntax, "|", `\|`), escapeCell(o.usage))
	}
}
