package cli

import "github.com/spf13/cobra"

func topicCommand() *cobra.Command {
	return parent("topic", "Create, inspect, change and delete topics",
		"  millrace topic create orders --partitions 6\n  millrace topic describe orders",
		topicCreateCommand(),
		topicListCommand(),
		topicDescribeCommand(),
		topicAlterCommand(),
		topicDeleteCommand(),
		topicAddPartitionsCommand(),
		topicTrimCommand(),
	)
}
