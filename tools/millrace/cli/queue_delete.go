package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

func queueDeleteCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete QUEUE",
		Short: "Delete a queue with its jobs and dead letters",
		Long: "Delete a queue's topic, its share group with its configs, and its dead-letter topic. A group that reads other topics stays,\n" +
			"and so does a dead-letter topic that another group uses or may use. To rule that out, the command needs the right\n" +
			"describe-configs on all groups. If the command is interrupted, repeat it.\n\n" +
			"Stop the workers and the producers first. A producer can create an ordinary topic of the same name.",
		Example: "  millrace queue delete jobs\n  millrace queue delete jobs --dry-run",
	}
	addConfirmFlags(cmd)
	return onlineFor(oneQueue, cmd, func(s *session, args []string) (err error) {
		var d queues.Deletion
		if s.dryRun {
			d, err = queues.PlanDeletion(s.ctx, s.client, args[0])
		} else {
			d, err = queues.Delete(s.ctx, s.client, args[0], func(d queues.Deletion) error {
				s.noteEach("%s", d.Kept)
				return s.confirm("delete " + deletedQueue(d))
			})
		}
		if err != nil {
			return err
		}
		return s.show(d, func() {
			s.printf("%s %s.", s.tense("Deleted", "delete"), deletedQueue(d))
			if s.dryRun {
				s.printEach("%s", d.Kept)
			}
		})
	})
}

func deletedQueue(d queues.Deletion) string {
	text := fmt.Sprintf("queue %s with %s", d.Queue, queues.Quantity(d.Jobs, "job"))
	if d.KeepsLetters() {
		text += ", but not its dead letters"
	} else {
		text += " and " + queues.Quantity(d.DeadLetters, "dead letter")
	}
	if len(d.Topics) > 0 {
		text += " (" + named("topic", d.Topics) + ")"
	}
	for _, other := range d.Others {
		text += ", and " + other
	}
	return text
}
