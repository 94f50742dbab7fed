package cli

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"millrace/tools/client/queues"
)

type addedPartitions struct {
	Topic  string `json:"topic"`
	Before int    `json:"partitions_before"`
	After  int    `json:"partitions_after"`
	Added  bool   `json:"added"`
}

func topicAddPartitionsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "add-partitions TOPIC COUNT",
		Short: "Add partitions to a topic",
		Long: "Add COUNT partitions to a topic. Existing records stay where they are, so later records with the same key may\n" +
			"go to another partition. Partitions cannot be removed.",
		Example: "  millrace topic add-partitions orders 3",
		Args:    arguments(2, 2),
	}
	addDryRunFlag(cmd)
	return onlineFor(oneTopic, cmd, func(s *session, args []string) error { return addPartitions(s, args[0], args[1]) })
}

func addPartitions(s *session, name, countText string) error {
	count, err := strconv.ParseUint(countText, 10, 30)
	if err != nil || count == 0 {
		return fmt.Errorf("invalid count %q; give the number of partitions to add, such as 3", countText)
	}
	t, err := s.topic(name)
	if err != nil {
		return err
	}
	result := addedPartitions{name, len(t.Partitions), len(t.Partitions) + int(count), !s.dryRun}
	if err := queues.GrowTopic(s.ctx, s.client, name, result.After, s.dryRun); err != nil {
		return err
	}
	return s.showLine(result,
		"%s %s to topic %s, for a total of %d.", s.tense("Added", "add"), plural(int(count), "partition"), name, result.After)
}
