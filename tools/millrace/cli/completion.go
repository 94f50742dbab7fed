package cli

import (
	"context"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"millrace/tools/client/display"
)

// completionTimeout keeps the shell responsive when no broker answers.
const completionTimeout = 2 * time.Second

// complete returns a shell completion of the first most arguments. It asks the broker for the names.
func complete(most int, names func(*session) []string) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
		if most != unlimited && len(args) >= most {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(context.Background(), completionTimeout)
		defer cancel()
		s := newSession(ctx, cmd)
		s.in, s.errOut = strings.NewReader(""), io.Discard // a completion must not ask for a password
		if s.connect(cmd) != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		defer s.client.Close()
		// The shell would print such a name, or read its tabs and line feeds as further candidates.
		printable := slices.DeleteFunc(names(s), func(name string) bool { return display.Line(name) != name })
		return slices.Sorted(slices.Values(printable)), cobra.ShellCompDirectiveNoFileComp
	}
}

// completeFlag completes a flag's value with names from the broker.
func completeFlag(cmd *cobra.Command, flag string, names func(*session) []string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, complete(unlimited, names)) // it fails only if there is no such flag
}

// offerValues completes a flag's value with fixed words.
func offerValues(cmd *cobra.Command, flag string, values ...string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp)) // as above
}
