package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// topLevelVerbs has the constructor of each top-level verb.
var topLevelVerbs = []func() *cobra.Command{
	topicCommand,
	produceCommand,
	consumeCommand,
	schemaCommand,
	queueCommand,
	traceCommand,
	groupCommand,
	txnCommand,
	clientCommand,
	configCommand,
	exportCommand,
	applyCommand,
	clusterCommand,
	mirrorCommand,
	tierCommand,
	backupCommand,
	restoreCommand,
	topCommand,
	profileCommand,
	userCommand,
	aclCommand,
	roleCommand,
	quotaCommand,
	connectionCommand,
	securityCommand,
	benchCommand,
}

// Commands returns the top-level verbs.
func Commands() (commands []*cobra.Command) {
	for _, build := range topLevelVerbs {
		commands = append(commands, build())
	}
	return commands
}

// Root returns the command of the program, with the top-level verbs.
func Root(short, version string) *cobra.Command {
	root := parent("millrace", short, "", Commands()...)
	root.Version, root.SilenceErrors, root.SilenceUsage = version, true, true
	root.SetVersionTemplate("{{.Version}}\n")
	return root
}

// Execute runs root and returns the exit status: 0 on success, the value of an ExitStatus error, or 1 for any other error.
func Execute(root *cobra.Command) int {
	err := root.Execute()
	if status, ok := errors.AsType[ExitStatus](err); ok || err == nil {
		return int(status)
	}
	PrintError(root.ErrOrStderr(), err)
	return 1
}

// usualAliases has the aliases of a verb that declares none.
var usualAliases = map[string][]string{"list": {"ls"}, "delete": {"rm"}}

// parent returns a command that only groups verbs.
func parent(name, short, example string, verbs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{Use: name, Short: short, Example: example}
	for _, verb := range verbs {
		if verb.Aliases == nil {
			verb.Aliases = usualAliases[verb.Name()]
		}
	}
	cmd.AddCommand(verbs...)
	ExplainMistakes(cmd)
	return cmd
}

// ExplainMistakes makes a mistyped verb or flag below cmd an error of one line that suggests the nearest name. By
// default, cobra prints the help for a mistyped subcommand and succeeds.
func ExplainMistakes(cmd *cobra.Command) {
	cmd.Flags().SetInterspersed(false) // the flags after a mistyped verb belong to that verb
	cmd.SetFlagErrorFunc(explainFlagError)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return cmd.Help() }
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return nil
		}
		if hint := CommandHint(append(pathOf(cmd), args...)); hint != "" {
			return fmt.Errorf("unknown command %q; %s", args[0], hint)
		}
		names := convert(cmd.Commands(), (*cobra.Command).Name)
		return unknown("command", args[0], names, "use one of "+strings.Join(names, ", "))
	}
}

func explainFlagError(cmd *cobra.Command, err error) error {
	help := "see `" + cmd.CommandPath() + " --help`"
	name, isUnknown := strings.CutPrefix(err.Error(), "unknown flag: ")
	if letter, ok := strings.CutPrefix(err.Error(), "unknown shorthand flag: '"); ok {
		name, isUnknown = "-"+string([]rune(letter)[0]), true
	}
	if !isUnknown {
		return fmt.Errorf("%w; %s", err, help)
	}
	if hint := flagHint(cmd, name); hint != "" {
		return fmt.Errorf("unknown flag %q; %s", name, hint)
	}
	if cmd.HasSubCommands() {
		help = "give a command before the flags: " + strings.Join(convert(cmd.Commands(), (*cobra.Command).Name), ", ")
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, "--"+f.Name) })
	return unknown("flag", name, names, help)
}

// refuseEmptyFlags keeps an unset shell variable from widening a change to all topics, or sending it to another cluster.
func refuseEmptyFlags(cmd *cobra.Command) (err error) {
	cmd.Flags().Visit(func(f *pflag.Flag) {
		list, isList := f.Value.(pflag.SliceValue)
		if isList && (len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")) || f.Value.Type() == "string" && f.Value.String() == "" {
			err = fmt.Errorf("--%s is empty; give a value, or leave it out", f.Name)
		}
	})
	return err
}

// unlimited is the upper bound of a verb that takes any number of arguments.
const unlimited = -1

// arguments accepts least to most arguments. Its error shows the usage line.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return fmt.Errorf("an argument is missing; usage: %s", cmd.UseLine())
		case slices.Contains(args, ""):
			return fmt.Errorf("an argument is empty; usage: %s", cmd.UseLine())
		case most != unlimited && len(args) > most:
			return fmt.Errorf("unexpected argument %q; usage: %s", args[most], cmd.UseLine())
		}
		return nil
	}
}
