package cli

import (
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
)

type configGet struct {
	scope admin.Scope
	all   bool
}

func configGetCommand() *cobra.Command {
	var v configGet
	cmd := &cobra.Command{
		Use:   "get [KEY...]",
		Short: "Show configs and where their values come from",
		Long: "Show the named configs, or all that differ from the built-in defaults. Without --topic, --group or --node,\n" +
			"they are those of the live broker with the lowest ID.\n\n" +
			"SOURCE is the first of these that has a value: topic or group, node, cluster (all set with `millrace config\n" +
			"set`), static (the broker's file, flags or environment) and default.",
		Example:           "  millrace config get\n  millrace config get retention.ms --topic orders\n  millrace config get --all --node 2",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeConfigNames(&v.scope),
	}
	addScopeFlags(cmd, &v.scope)
	cmd.Flags().BoolVarP(&v.all, "all", "a", false, "include the configs that have their default value")
	return online(cmd, v.run)
}

func (v *configGet) run(s *session, names []string) error {
	values, err := s.configs(v.scope)
	if err != nil {
		return err
	}
	shown := []admin.Config{}
	for _, name := range names {
		value, err := findConfig(v.scope, values, name)
		if err != nil {
			return err
		}
		s.warnIfUnused(v.scope, name)
		shown = append(shown, value)
	}
	if len(names) == 0 {
		shown = slices.DeleteFunc(values, func(c admin.Config) bool { return !v.all && c.Source == admin.SourceDefault })
	}
	return s.show(shown, func() { printConfigs(s, shown) })
}
