package cli

import (
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

type alteredConfigs struct {
	Changes []configChange `json:"changes"`
	Applied bool           `json:"applied"`
}

type configChange struct {
	Name string  `json:"name"`
	Old  *string `json:"old"`
	New  *string `json:"new"` // null for a config that is unset

	oldText, newText string
}

func configSetCommand() *cobra.Command {
	var scope admin.Scope
	var unset []string
	cmd := &cobra.Command{
		Use:   "set KEY=VALUE...",
		Short: "Change configs without a restart",
		Long: "Change configs of all brokers, of one broker, of a topic or of a group. Sizes and durations may have units,\n" +
			"such as 1GiB and 7d. Either all changes are applied or none is.",
		Example:           "  millrace config set log.retention.ms=30d\n  millrace config set retention.bytes=1GiB --topic orders\n  millrace config set --unset log.retention.ms",
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: completeConfigNames(&scope),
	}
	addScopeFlags(cmd, &scope)
	cmd.Flags().StringArrayVar(&unset, "unset", nil, "return the config `KEY` to its default; may be repeated")
	addFilterFlags(cmd)
	return online(cmd, func(s *session, set []string) error {
		if len(set)+len(unset) == 0 {
			return errors.New("nothing to change; give KEY=VALUE or --unset KEY")
		}
		return alterConfigs(s, scope, set, unset)
	})
}

// alterConfigs applies changes and prints them. It checks the names itself, because Kafka stores a broker config of any
// name.
func alterConfigs(s *session, scope admin.Scope, set, unset []string) error {
	changes, err := scope.ParseChanges(set, unset)
	if err != nil {
		return err
	}
	values, err := s.configs(scope)
	oldUnknown := scope.Broker != "" && errors.Is(err, kerr.InvalidRequest) // a controller does not describe a broker that is down
	if err != nil && !oldUnknown {
		return err
	}
	result := alteredConfigs{Applied: !s.dryRun}
	for _, c := range changes {
		old, err := findConfig(scope, values, c.Name)
		if err != nil && !s.manage.HasTopicConfig(s.ctx, scope, c) {
			return err
		}
		change := configChange{c.Name, old.Value, c.Value, old.Text, "(unset)"}
		if oldUnknown {
			change.Old, change.oldText = nil, "(unknown)"
		}
		if c.Value != nil {
			s.warnIfUnused(scope, c.Name)
			change.newText = scope.WithUnit(c.Name, *c.Value)
		}
		if change.newText == admin.Hidden {
			change.New = &change.newText
		}
		result.Changes = append(result.Changes, change)
	}
	o := queues.AlterOptions{DryRun: s.dryRun, Approve: s.approveFilter, Review: s.approveLosses}
	if err := queues.AlterConfigs(s.ctx, s.client, s.manage, admin.Alteration{Scope: scope, Changes: changes}, o); err != nil {
		return err
	}
	if scope.Topic != "" && !s.dryRun {
		defer s.warnOfTierConfigs(scope.Topic, set)
	}
	return s.show(result, func() {
		for t, c := range tableOf(s, result.Changes, "CONFIG", "OLD", "NEW") {
			t.row(c.Name, c.oldText, c.newText)
		}
		s.printf("\n%s %s of %s.", s.tense("Changed", "change"), plural(len(changes), "config"), scope)
	})
}
