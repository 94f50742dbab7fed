package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

type queueList struct {
	partitions []int32
	count      int
}

func queueListCommand() *cobra.Command {
	var v queueList
	cmd := &cobra.Command{
		Use:     "list TOPIC",
		Aliases: []string{"ls"},
		Short:   "List the messages that wait for their time",
		Long: "List the delayed and recurring messages of a topic, the earliest first. MESSAGE is the partition and the offset at\n" +
			"which a message was produced, as `millrace queue cancel` and `millrace trace` take it.",
		Example:           "  millrace queue list reminders\n  millrace queue list reminders --count 1 --json | jq .waiting",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).topicNames),
	}
	addPartitionFlag(cmd, &v.partitions)
	cmd.Flags().IntVarP(&v.count, "count", "n", 100, "list at most `N` messages")
	return online(cmd, v.run)
}

func (v *queueList) run(s *session, args []string) error {
	if v.count < 1 {
		return fmt.Errorf("invalid --count %d; use 1 or more", v.count)
	}
	t, err := s.topic(args[0])
	if err != nil {
		return err
	}
	q := queues.WaitingQuery{Topic: t.Topic}
	if q.Partitions, err = selectPartitions(t, v.partitions); err != nil {
		return err
	}
	var all queues.WaitingPage
	for more := true; more; more = q.Cursor != "" && len(all.Messages) < v.count {
		q.Limit = min(v.count-len(all.Messages), queues.MaxWaitingPage)
		page, err := queues.ListWaiting(s.ctx, s.client, q)
		if err != nil {
			return err
		}
		all.Messages, all.Total, q.Cursor = append(all.Messages, page.Messages...), page.Total, page.Next
	}
	return s.show(all.JSON(records.AsText), func() {
		table := s.table("MESSAGE", "DUE", "CRON", "KEY", "VALUE")
		for _, m := range all.Messages {
			table.row(place{m.Partition, m.Offset}, localTime(m.Timestamp), m.Cron, excerpt(m.Key), excerpt(m.Value))
		}
		table.flush()
		if q.Cursor != "" {
			s.notef("These are the first %d of %d. --count shows more.", len(all.Messages), all.Total)
		}
	})
}
