package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

type queueRedrive struct{ queues.RedriveRequest }

func queueRedriveCommand() *cobra.Command {
	var v queueRedrive
	cmd := &cobra.Command{
		Use:   "redrive DEAD-LETTER-TOPIC",
		Short: "Send dead letters back to where they came from",
		Long: "Write the dead letters that a topic has now to the topics and partitions that they came from. They are new records there,\n" +
			"so every group of those topics gets them again, not only the one that gave them up.\n\n" +
			"The group millrace-redrive.DEAD-LETTER-TOPIC keeps the progress, so a second run sends only what is left. A dead letter\n" +
			"that cannot be sent back stops the command, unless --skip is given.",
		Example:           "  millrace queue redrive dlq.jobs --dry-run\n  millrace queue redrive dlq.jobs --topic jobs --group workers --count 100",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).topicNames),
	}
	f := cmd.Flags()
	f.StringVarP(&v.Selection.Topic, "topic", "t", "", "only the dead letters that came from this `TOPIC`")
	f.StringVarP(&v.Selection.Group, "group", "g", "", "only the dead letters of this share `GROUP`")
	f.Int64VarP(&v.Count, "count", "n", 0, "stop after `N` records")
	f.BoolVar(&v.Skip, "skip", false, "list the dead letters that cannot be sent back, and continue without them")
	addDryRunFlag(cmd, &v.DryRun)
	completeFlag(cmd, "topic", (*session).topicNames)
	completeFlag(cmd, "group", (*session).groupNames)
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if f.Changed("count") && v.Count < 1 {
			return fmt.Errorf("invalid --count %d; use 1 or more", v.Count)
		}
		return nil
	}
	return online(cmd, v.run)
}

func (v *queueRedrive) run(s *session, args []string) error {
	if _, err := s.topic(args[0]); err != nil {
		return err
	}
	v.Topic, v.Timeout = args[0], s.timeout
	report, err := queues.Redrive(s.ctx, s.newClient, v.RedriveRequest)
	if err == nil || report.Sent > 0 || len(report.Unusable) > 0 {
		err = errors.Join(err, s.show(report, func() { v.print(s, report) }))
	}
	if _, ok := errors.AsType[queues.Unusable](err); ok {
		return fmt.Errorf("%w; add --skip to continue without it", err)
	}
	return err
}

func (v *queueRedrive) print(s *session, r queues.RedriveReport) {
	if len(r.Sources) > 0 {
		t := s.table("TOPIC", "GROUP", "RECORDS")
		for _, source := range r.Sources {
			t.row(source.Topic, source.Group, source.Records)
		}
		t.flush()
		s.printf("")
	}
	if len(r.Unusable) > 0 {
		t := s.table("SKIPPED", "REASON")
		for _, u := range r.Unusable {
			t.row(place{u.Partition, u.Offset}, u.Reason)
		}
		t.flush()
		s.printf("")
	}
	s.printf("%s back %s from topic %s.", tense(r.DryRun, "Sent", "send"), plural(r.Sent, "dead letter"), v.Topic)
	if r.Sent > 0 {
		s.notef("Every group that reads their topics gets them again.")
	}
	if r.Sent > 0 && !r.DryRun && !r.Transactional {
		s.notef("Without the right to write the transactional ID %s, a run that fails may repeat records.", queues.RedriveGroup(v.Topic))
	}
	if r.More {
		s.notef("More dead letters are left for another run.")
	}
}
