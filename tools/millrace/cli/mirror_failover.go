package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"millrace/broker/feature/mirror/mirrors"
)

func mirrorFailoverCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "failover MIRROR",
		Short: "Make the copies writable as they are, when the source is lost",
		Long: "Make the copies writable at once, without asking the source. Records that have not been copied are missing here, and open\n" +
			"transactions are aborted. The command reports both, and reports them again if it is repeated.\n\n" +
			"If the source is running, use `millrace mirror promote`, which loses nothing.",
		Example: "  millrace mirror failover dr --dry-run\n  millrace mirror failover dr --yes",
	}
	c := mirrors.Command{Verb: mirrors.Failover}
	addMirrorTopicsFlag(cmd, &c.Topics)
	addConfirmFlags(cmd)
	return onlineFor(oneMirror, cmd, func(s *session, args []string) error {
		if s.yes && !s.dryRun { // the plan would only prolong the outage
			return s.failOver(args[0], c)
		}
		return s.confirmMirrorChange(args[0], c, "LAST-KNOWN-LAG", failoverAction, s.failOver)
	})
}

func failoverAction(plan mirrorResult) string {
	return fmt.Sprintf("make %s of mirror %s writable, without %s and whatever the source has received since it last answered",
		plural(len(plan.Topics), "topic"), plan.Mirror, recordsText(plan.Topics))
}

func (s *session) failOver(name string, c mirrors.Command) error {
	r, err := s.changeMirror(name, c)
	if err != nil {
		return err
	}
	var m mirrors.Mirror
	if len(r.Obstacles) == 0 {
		if m, err = s.awaitPromotion(name, c.Topics); err != nil {
			return err
		}
		r.Status = slices.DeleteFunc(m.Topics, func(t mirrors.Topic) bool { return !t.Failover })
	}
	return s.showMirrorResult(r, func() {
		if len(r.Status) == 0 {
			s.printf("Mirror %s has no such copies left to promote.", name)
			return
		}
		s.printFailoverLosses(r.Status)
		s.printf("\nFailed over %s of mirror %s.", plural(len(r.Status), "topic"), name)
		s.printRestartAdvice()
		if m.SourceIsMillrace {
			s.printf("When the old cluster returns, keep clients away from it, and run `millrace mirror failback %s` there to save what is missing.", name)
		}
	})
}

func (s *session) printFailoverLosses(topics []mirrors.Topic) {
	var aborted []string
	for t, topic := range tableOf(s, topics, "TOPIC", "PARTITION", "COPY-END", "SOURCE-END", "MISSING", "COMPLETE-UNTIL") {
		for _, p := range topic.Partitions {
			end := p.Promotion
			if end == nil { // it was added after the failover
				continue
			}
			missing, complete := int64(-1), "unknown"
			if p.SourceEnd >= 0 {
				missing = max(p.SourceEnd-end.End, 0)
			}
			if end.SyncedMs > 0 {
				complete = localTime(time.UnixMilli(end.SyncedMs))
			}
			t.row(topic.Name, p.Index, end.End, countText(p.SourceEnd), countText(missing), complete)
			for _, txn := range end.Aborted {
				aborted = append(aborted, fmt.Sprintf("%s-%d: producer %d, from offset %d", topic.Name, p.Index, txn.ProducerID, txn.FirstOffset))
			}
			if more := end.AbortedCount - len(end.Aborted); more > 0 {
				aborted = append(aborted, fmt.Sprintf("%s-%d: %d more", topic.Name, p.Index, more))
			}
		}
	}
	s.printf("\nMISSING counts only what the source was last seen to have. Anything written there after COMPLETE-UNTIL may be missing too.")
	s.printList("These transactions were open and have been aborted. The source may have committed them, and so may other partitions here:", aborted)
}
