package cli

import (
	"errors"

	"github.com/spf13/cobra"
)

type topicAlter struct {
	set, unset []string
	dryRun     bool
}

func topicAlterCommand() *cobra.Command {
	var v topicAlter
	cmd := &cobra.Command{
		Use:               "alter TOPIC",
		Short:             "Change a topic",
		Example:           "  millrace topic alter orders --set retention.ms=30d --set retention.bytes=10GiB\n  millrace topic alter orders --unset retention.bytes",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).topicNames),
	}
	cmd.Flags().StringArrayVar(&v.set, "set", nil, "set a topic config as `KEY=VALUE`; may be repeated")
	cmd.Flags().StringArrayVar(&v.unset, "unset", nil, "return the config `KEY` to its default; may be repeated")
	addDryRunFlag(cmd, &v.dryRun)
	return online(cmd, v.run)
}

func (v *topicAlter) run(s *session, args []string) error {
	if len(v.set)+len(v.unset) == 0 {
		return errors.New("nothing to change; see `millrace topic alter --help`")
	}
	return alterConfigs(s, configScope{topic: args[0]}, v.set, v.unset, v.dryRun)
}
