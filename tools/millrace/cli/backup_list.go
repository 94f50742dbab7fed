package cli

import (
	"github.com/spf13/cobra"

	"millrace/broker/feature/tier/tiers"
)

type listedBackup struct {
	tiers.Backup
	Own bool `json:"own"` // of this cluster
}

func backupListCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:     "list",
		Short:   "List the backups of all clusters in the store",
		Long:    "List the complete backups of all clusters that use the store. OWN marks those of this cluster, and KEY is the ID of the encryption key.",
		Example: "  millrace backup list",
	}, func(s *session, _ []string) error {
		o, err := s.runTierCommand(tiers.Command{Verb: tiers.List})
		if err != nil {
			return err
		}
		status, err := s.storeStatus()
		if err != nil {
			return err
		}
		s.noteList("Warnings:", o.Warnings)
		listed := convert(o.Backups, func(b tiers.Backup) listedBackup { return listedBackup{b, b.Directory == status.Directory} })
		return s.show(listed, func() {
			for t, b := range tableOf(s, listed, "CLUSTER", "OWN", "NUMBER", "RECOVERY-POINT", "COMPLETED", "KEY") {
				t.row(b.Directory, b.Own, b.Number, localTimeMs(b.RecoveryMs), localTimeMs(b.CreatedMs), b.Key)
			}
		})
	})
}
