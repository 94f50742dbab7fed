package cli

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
)

func clusterUpgradeCommand() *cobra.Command {
	var feature string
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Raise the cluster's feature level, once all nodes run the new version",
		Long: "Raise the cluster's feature level to the highest that this program supports. That turns on the features of the\n" +
			"new version. It is refused while any node runs an older version, and cannot be undone: older versions then no\n" +
			"longer start in this cluster.",
		Example: "  millrace cluster upgrade --dry-run\n  millrace cluster upgrade\n  millrace cluster upgrade --feature share.version=2",
	}
	addConfirmFlags(cmd)
	cmd.Flags().StringVar(&feature, "feature", "", "instead raise or lower one of Kafka's features, as `NAME=LEVEL`")
	return online(cmd, func(s *session, _ []string) error {
		if feature != "" {
			return changeFeature(s, feature)
		}
		return upgradeCluster(s)
	})
}

type levelChange struct {
	From   int16 `json:"from"`
	To     int16 `json:"to"`
	DryRun bool  `json:"dry_run"`
}

func changeFeature(s *session, assignment string) error {
	name, text, _ := strings.Cut(assignment, "=")
	to, err := strconv.ParseInt(text, 10, 16)
	if err != nil {
		return fmt.Errorf("%q has no level; write NAME=LEVEL, such as share.version=2", assignment)
	}
	from, err := admin.FeatureLevel(s.ctx, s.client, name)
	if err != nil {
		return err
	}
	result := levelChange{from, int16(to), s.dryRun}
	if err := result.apply(s, name, fmt.Sprintf("change %s from %d to %d", name, from, to)); err != nil {
		return err
	}
	return s.showLine(result, "%s %s from %d to %d.", s.tense("Changed", "change"), name, from, to)
}

func upgradeCluster(s *session) error {
	from, err := admin.FeatureLevel(s.ctx, s.client, naming.LevelFeature)
	if err != nil {
		return err
	}
	result := levelChange{from, max(from, naming.HighestLevel), s.dryRun}
	if result.To == from {
		return s.showLine(result, "The cluster is already at feature level %d.", from)
	}
	action := fmt.Sprintf("raise the feature level from %d to %d, which older versions cannot run", from, result.To)
	if err := result.apply(s, naming.LevelFeature, action); err != nil {
		return err
	}
	return s.showLine(result, "%s the feature level from %d to %d.", s.tense("Raised", "raise"), from, result.To)
}

// apply validates the change before it asks the user.
func (c levelChange) apply(s *session, feature, action string) error {
	if err := s.manage.SetFeatureLevel(s.ctx, feature, c.From, c.To, true); err != nil {
		return err
	}
	return s.perform(action, func() error { return s.manage.SetFeatureLevel(s.ctx, feature, c.From, c.To, false) })
}
