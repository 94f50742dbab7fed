package cli

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"millrace/broker/feature/tier/tiers"
)

type deletedBackups struct {
	Backups []tiers.Backup `json:"backups"`
	DryRun  bool           `json:"dry_run,omitempty"`
	Kept    []string       `json:"kept,omitempty"` // the reasons
}

func backupDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete [NUMBER]",
		Short: "Delete one or all backups of this cluster",
		Long: "Delete a backup of this cluster, or cancel the one that is being made. Objects that no other backup and no tiered topic\n" +
			"needs are deleted soon after. A backup that a restore still uses is kept, and the exit status is then 1.",
		Example: "  millrace backup delete 12\n  millrace backup delete --all",
		Args:    arguments(0, 1),
	}
	c := tiers.Command{Verb: tiers.Delete}
	all := cmd.Flags().Bool("all", false, "delete all backups of this cluster")
	addConfirmFlags(cmd)
	return online(cmd, func(s *session, args []string) (err error) {
		if *all == (len(args) == 1) {
			return errors.New("give either the number of a backup or --all; see `millrace backup list`")
		}
		if !*all {
			if c.Number, err = strconv.ParseInt(args[0], 10, 64); err != nil || c.Number < 1 { // 0 would mean all
				return fmt.Errorf("%q is not the number of a backup; see `millrace backup list`", args[0])
			}
		}
		return deleteBackups(s, c)
	})
}

func deleteBackups(s *session, c tiers.Command) error {
	o, err := s.runTierCommand(tiers.Command{Verb: tiers.Delete, Selection: c.Selection, DryRun: true})
	if err != nil {
		return err
	}
	what := func() string {
		if c.Number == 0 {
			return plural(len(o.Backups), "backup")
		}
		return fmt.Sprint("backup ", c.Number)
	}
	if !s.dryRun {
		if err := s.confirm("delete " + what() + " for good"); err != nil {
			return err
		}
		if o, err = s.runTierCommand(c); err != nil {
			return err
		}
	}
	return s.showWithProblems(deletedBackups{append([]tiers.Backup{}, o.Backups...), s.dryRun, o.Warnings}, o.Warnings, func() {
		if c.Number != 0 && len(o.Warnings) > 0 {
			s.printf("Nothing was deleted.")
		} else {
			s.printf("%s %s.", s.tense("Deleted", "delete"), what())
		}
	})
}
