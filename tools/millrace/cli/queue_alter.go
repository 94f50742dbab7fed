package cli

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

func queueAlterCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alter QUEUE",
		Short: "Change the settings of a queue",
		Long: "Change the given settings, and keep the others. The value none removes a limit, the back-off or the filter, and a flag\n" +
			"such as --ordered=false turns a feature off. A new --ttl or --filter also applies to the jobs that the queue has now.\n" +
			"Partitions can only be added, and to an ordered queue only while it is empty.",
		Example: "  millrace queue alter jobs --attempts 8 --ttl 12h\n  millrace queue alter jobs --max-bytes none\n  millrace queue alter jobs --repair",
	}
	var given queues.Settings
	addSettingFlags(cmd, &given)
	cmd.Flags().Lookup("replicas").Hidden = true // it only leads to the command that changes them
	repair := cmd.Flags().Bool("repair", false, "restore the parts and configs that every queue has, and remove retention limits")
	addFilterFlags(cmd)
	return onlineFor(oneQueue, cmd, func(s *session, args []string) error {
		o := queues.AlterOptions{Repair: *repair, DryRun: s.dryRun, Approve: s.approveFilter, Review: s.approveLosses}
		fields := slices.DeleteFunc(slices.Clone(queues.Fields), func(f queues.Field) bool { return !cmd.Flags().Changed(f.Name) })
		if len(fields) == 0 && !o.Repair {
			return errors.New("there is nothing to change; see `millrace queue alter --help`")
		}
		var next queues.Settings
		result, err := queues.Alter(s.ctx, s.client, args[0], func(settings *queues.Settings) (err error) {
			for _, f := range fields {
				err = errors.Join(err, f.Set(settings, f.Text(given)))
			}
			next = *settings
			return err
		}, o)
		if err != nil {
			return err
		}
		defer s.noteCautions(next)
		return s.show(result, func() {
			for _, d := range result.Changes {
				s.printf("%s %s from %s to %s.", s.tense("Changed", "change"), d.Setting, d.Old, d.New)
			}
			switch {
			case o.Repair:
				s.printf("%s queue %s.", s.tense("Repaired", "repair"), result.Queue)
			case len(result.Changes) == 0:
				s.printf("Queue %s already has these settings.", result.Queue)
			}
		})
	})
}
