package cli

import (
	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

func queuePurgeCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "purge QUEUE",
		Short: "Drop all jobs of a queue, or its dead letters",
		Long: "Drop the jobs that a queue has now, including delayed and recurring ones. They do not become dead letters. The queue keeps\n" +
			"its settings, its workers and its dead letters.",
		Example: "  millrace queue purge jobs\n  millrace queue purge jobs --dead-letters --yes",
	}
	var deadLetters bool
	cmd.Flags().BoolVar(&deadLetters, "dead-letters", false, "drop the dead letters, and keep the jobs")
	addConfirmFlags(cmd)
	return onlineFor(oneQueue, cmd, func(s *session, args []string) error {
		p, err := queues.PlanPurge(s.ctx, s.client, args[0], deadLetters)
		if err != nil {
			return err
		}
		action := "drop " + p.String()
		if !deadLetters {
			action += ", including all delayed and recurring ones"
		}
		if err := s.perform(action, func() error { return p.Apply(s.ctx, s.client) }); err != nil {
			return err
		}
		return s.showLine(p, "%s %s.", s.tense("Dropped", "drop"), p)
	})
}
