package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/broker/feature/tier/tiers"
)

type verifiedBackup struct {
	Backup   tiers.Backup `json:"backup"`
	Deep     bool         `json:"deep"`
	Objects  int64        `json:"objects"`
	Bytes    size         `json:"bytes"`
	Problems []string     `json:"problems"`
	Warnings []string     `json:"warnings,omitempty"`
}

func backupVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify",
		Short: "Check a backup without restoring it",
		Long: "Check that a backup can be read, and that each of its objects exists, ends intact and has a key that the cluster knows.\n" +
			"With --deep, a broker reads all records and checks their checksums. The exit status is 1 if there is a problem.\n" +
			"The cluster then uploads the affected records again if its disks still have them, so that the next backup is intact.",
		Example: "  millrace backup verify\n  millrace backup verify --number 12 --deep",
	}
	c := tiers.Command{Verb: tiers.Verify}
	addSelectionFlags(cmd, &c.Selection)
	cmd.Flags().BoolVar(&c.Deep, "deep", false, "read all records, and not only the end of each object")
	return online(cmd, func(s *session, _ []string) error {
		v, err := s.verifyBackup(c)
		if err != nil {
			s.noteList("Problems found before the check failed:", v.Problems)
			return err
		}
		return s.showWithProblems(v, v.Problems, func() {
			s.printf("Checked %s: %s in %s.", backupName(v.Backup), v.Bytes, plural(v.Objects, "object"))
			if len(v.Problems) == 0 && v.Deep {
				s.printf("All records are intact.")
			} else if len(v.Problems) == 0 {
				s.printf("No object is missing. --deep also reads all records.")
			}
			s.printList("Warnings:", v.Warnings)
		})
	})
}

// verifyBackup sends as many commands as the backup needs. Each takes some seconds.
func (s *session) verifyBackup(c tiers.Command) (verifiedBackup, error) {
	v, bar := verifiedBackup{Deep: c.Deep, Problems: []string{}}, s.progress("Verifying")
	defer bar.clear()
	for {
		o, err := s.runTierCommand(c)
		if err != nil {
			return v, err
		}
		v.Backup, v.Problems, v.Warnings = o.Backups[0], append(v.Problems, o.Problems...), o.Warnings
		v.Objects, v.Bytes = v.Objects+o.Objects, v.Bytes+size(o.Bytes)
		if o.Next == nil {
			return v, nil
		}
		c.Selection, c.Cursor = tiers.Selection{Cluster: v.Backup.Directory, Number: v.Backup.Number}, *o.Next
		bar.update(0, 0, fmt.Sprintf("%s in %s", v.Bytes, plural(v.Objects, "object")))
	}
}
