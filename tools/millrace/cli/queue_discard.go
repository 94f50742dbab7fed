package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

func queueDiscardCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "discard QUEUE PARTITION:OFFSET...",
		Short: "Discard dead letters",
		Long: "Finish dead letters without sending them back. Name them as `millrace queue dead` shows them. If one of them is not\n" +
			"listed there, none is discarded.",
		Example: "  millrace queue discard jobs 0:7 0:9",
		Args:    arguments(2, unlimited),
	}
	addYesFlag(cmd)
	return onlineFor(oneQueueOrTopic, cmd, discardLetters)
}

func discardLetters(s *session, args []string) error {
	req := queues.RedriveRequest{Discard: true}
	if err := s.completeRedrive(&req, args); err != nil {
		return err
	}
	if err := s.confirm(fmt.Sprintf("discard %s of topic %s", plural(len(req.Letters), "dead letter"), req.Topic)); err != nil {
		return err
	}
	report, err := queues.Redrive(s.ctx, s.newClient, req)
	if err != nil {
		return err
	}
	return s.showLine(report, "Discarded %s of topic %s.", plural(report.Discarded, "dead letter"), req.Topic)
}
