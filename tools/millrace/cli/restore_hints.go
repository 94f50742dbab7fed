package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/admin"
)

func restoreArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && args[0] != "" {
		return fmt.Errorf("unexpected argument %q; to restore one topic, use `millrace restore --topic %[1]s`", args[0])
	}
	return arguments(0, 0)(cmd, args)
}

// suggestOtherClusters returns the error of a restore. A cluster prefers its own backups, so one that replaces a lost cluster
// and has made a backup already may find nothing to restore. That counts as an error if the store has backups of other clusters.
func (s *session) suggestOtherClusters(c tiers.Command, o tiers.Outcome, err error) error {
	foundNothing := errors.Is(err, kerr.ResourceNotFound) || err == nil && len(o.Topics) == 0
	if c.Cluster != "" || !foundNothing {
		return err
	}
	status, _ := s.tierStatus(tiers.Query{})
	if len(status.Backups) == 0 {
		return err
	}
	listed, _ := s.runTierCommand(tiers.Command{Verb: tiers.List})
	var others []string
	for _, b := range listed.Backups {
		if b.Directory != status.Directory && !slices.Contains(others, b.Directory) {
			others = append(others, b.Directory)
		}
	}
	if len(others) == 0 {
		return err
	}
	if err == nil {
		err = fmt.Errorf("backup %d has no topics", o.Backups[0].Number)
	}
	return fmt.Errorf("%v; only this cluster's own backups were considered, so to use those of %s, add --cluster", admin.Concise(err), joinFirst(others))
}
