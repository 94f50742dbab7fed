package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Commands returns the top-level verbs.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		topicCommand(),
		clusterCommand(),
	}
}

// parent returns a command that only groups verbs. Unlike cobra's default, a mistyped verb is an error.
func parent(name, short, example string, verbs ...*cobra.Command) *cobra.Command {
	cmd := &cobra.Command{
		Use:                name,
		Short:              short,
		Example:            example,
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true}, // they belong to the mistyped verb
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cmd.Help()
			}
			var names []string
			for _, verb := range cmd.Commands() {
				names = append(names, verb.Name())
			}
			return unknown("command", args[0], names, "use one of "+strings.Join(names, ", "))
		},
	}
	cmd.AddCommand(verbs...)
	return cmd
}

// unlimited is the upper bound of a verb that takes any number of arguments.
const unlimited = -1

// arguments accepts least to most arguments. Its error shows the usage line.
func arguments(least, most int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < least:
			return fmt.Errorf("an argument is missing; usage: %s", cmd.UseLine())
		case most != unlimited && len(args) > most:
			return fmt.Errorf("unexpected argument %q; usage: %s", args[most], cmd.UseLine())
		}
		return nil
	}
}
