package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"millrace/broker/feature/tier/tiers"
)

type claimedDirectory struct {
	URL       string `json:"url"`
	Directory string `json:"directory"`
}

func tierClaimCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "claim",
		Short: "Let this cluster write to its directory in the store again",
		Long: "A cluster stops writing to the store if another copy of the cluster has used it since, if the store lacks the cluster's owner\n" +
			"object, or if the key file lacks the cluster's key. This command lets it write again, and upload anew what its disks have.\n\n" +
			"Use it only if the other copy, the store's content or the key is gone for good. The cluster then forgets the backups that the\n" +
			"store lacks, and deletes the objects that it does not know, including the other copy's newer records and backups.\n" +
			"A wrong URL, a missing mount or a store that has moved needs no claim; correct the URL, or copy the objects.",
		Example: "  millrace tier claim",
	}
	addYesFlag(cmd)
	return online(cmd, func(s *session, _ []string) error {
		status, err := s.storeStatus()
		if err != nil {
			return err
		}
		if status.Directory == "" {
			return errors.New("the cluster has no directory in the store yet; see `millrace tier status`")
		}
		what := fmt.Sprintf("directory %s of %s", status.Directory, status.URL)
		listed, err := s.runTierCommand(tiers.Command{Verb: tiers.List})
		if err != nil {
			return err
		}
		for _, b := range listed.Backups {
			if b.Directory == status.Directory && !slices.Contains(status.Backups, b) {
				s.notef("Backup %d from %s is newer than this cluster's disks, and will be lost. To keep its records, restore it on a new cluster first.",
					b.Number, localTimeMs(b.CreatedMs))
			}
		}
		if err := s.confirm("claim " + what + ", and give up what it lacks, what has a lost key, and what another copy of this cluster has written"); err != nil {
			return err
		}
		if _, err := s.runTierCommand(tiers.Command{Verb: tiers.Claim}); err != nil {
			return err
		}
		return s.showLine(claimedDirectory{status.URL, status.Directory},
			"This cluster now owns %s. Make a new backup. `millrace tier status TOPIC` says what a tiered topic needs first.", what)
	})
}
