package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/content"
	"millrace/tools/client/queues"
)

type queueDead struct {
	selection queues.Source
	count     int
}

func queueDeadCommand() *cobra.Command {
	var v queueDead
	cmd := &cobra.Command{
		Use:   "dead QUEUE",
		Short: "List dead letters",
		Long: "List the dead letters of a queue, or those in a dead-letter topic, that have been neither sent back nor discarded. LETTER\n" +
			"is the partition and the offset in the dead-letter topic, as `millrace queue redrive` and `millrace queue discard` take it.\n" +
			"WORKER'S REASON is what the worker has said about the last attempt. The table shortens it, and --json has all of it.",
		Example: "  millrace queue dead jobs\n  millrace queue dead dlq.all --group mailers --json",
	}
	addSourceFlags(cmd, &v.selection)
	cmd.Flags().IntVarP(&v.count, "count", "n", 100, "list at most `N` dead letters")
	addDecodingFlags(cmd)
	return onlineFor(oneQueueOrTopic, cmd, v.run)
}

// addSourceFlags adds the flags that select dead letters.
func addSourceFlags(cmd *cobra.Command, selection *queues.Source) {
	cmd.Flags().StringVarP(&selection.Topic, "topic", "t", "", "only the dead letters that came from this `TOPIC`")
	cmd.Flags().StringVarP(&selection.Group, "group", "g", "", "only the dead letters of this share `GROUP`")
	completeFlag(cmd, "topic", (*session).topicNames)
	completeFlag(cmd, "group", (*session).groupNames)
}

// deadLetters returns where the dead letters of a queue or a dead-letter topic are. The flags override the queue's selection.
func (s *session) deadLetters(name string, flags queues.Source) (queues.LetterLocation, error) {
	at, err := queues.LettersOf(s.ctx, s.client, name)
	if err == nil {
		_, err = s.topic(at.Topic)
	}
	if isDenial(err) {
		err = &queues.Denial{Operation: "read", Kind: "topic", Name: at.Topic}
	}
	if cmp.Or(flags.Topic, name) != name || cmp.Or(flags.Group, name) != name {
		at.Queue = ""
	}
	at.Selection = queues.Source{Topic: cmp.Or(flags.Topic, at.Selection.Topic), Group: cmp.Or(flags.Group, at.Selection.Group)}
	return at, err
}

func (v *queueDead) run(s *session, args []string) error {
	if v.count < 1 {
		return fmt.Errorf("invalid --count %d; use 1 or more", v.count)
	}
	at, err := s.deadLetters(args[0], v.selection)
	if err != nil {
		return err
	}
	var all queues.DeadLetterPage
	for more := true; more; more = all.Next != "" && len(all.Letters) < v.count {
		page, err := queues.DeadLetters(s.ctx, s.client,
			queues.DeadLetterQuery{Topic: at.Topic, Selection: at.Selection, Cursor: all.Next, Limit: v.count - len(all.Letters)})
		if err != nil {
			return err
		}
		all.Letters, all.Next = append(all.Letters, page.Letters...), page.Next
	}
	p, err := s.previews()
	if err != nil {
		return err
	}
	return s.show(all.JSON(p.listing), func() {
		for table, d := range tableOf(s, all.Letters, "LETTER", "TIME", "REASON", "ATTEMPTS", "SOURCE", "GROUP", "KEY", "VALUE", "WORKER'S REASON") {
			source, group := "", ""
			if o := d.From; o != nil {
				source, group = fmt.Sprint(o.Topic, " ", queues.Place{Partition: o.Partition, Offset: o.Offset}), excerpt([]byte(o.Group))
			}
			table.row(placeOf(d.Record), localTime(d.Timestamp), strings.ReplaceAll(d.Reason, "_", " "), d.Attempts, source, group,
				p.excerpt(d.Preview(), content.Key), p.excerpt(d.Preview(), content.Value), d.ShortWorkerReason())
		}
		if all.Next != "" {
			s.notef("These are the first %d. --count shows more.", len(all.Letters))
		}
	})
}
