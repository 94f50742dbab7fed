package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/feature/tier/tierconfig"
	"millrace/broker/feature/tier/tiers"
	"millrace/tools/client/display"
	"millrace/tools/client/tiering"
)

func tierStatusCommand() *cobra.Command {
	return onlineFor(oneTopic, &cobra.Command{
		Use:   "status [TOPIC]",
		Short: "Show the store, the upload lag and the newest backup",
		Long: "Show the store, the newest backup, and each broker's upload lag and requests. With TOPIC, show where its records are:\n" +
			"the store has the offsets from START up to TIERED-END, and the leader's disk those from LOCAL-START up to END.\n\n" +
			"The exit status is 1 if there is a problem.",
		Example: "  millrace tier status\n  millrace tier status orders",
		Args:    arguments(0, 1),
	}, func(s *session, args []string) error {
		if len(args) == 1 {
			return showTopicTier(s, args[0])
		}
		status, err := request(s, tiering.Status, tiers.Query{})
		if err != nil {
			return err
		}
		return s.showWithProblems(status, tiering.Problems(status), func() { s.printTierStatus(status) })
	})
}

// showWithProblems is show for a result that has the exit status 1 if there are problems.
func (s *session) showWithProblems(value any, problems []string, text func()) error {
	return s.showChecked(value, len(problems) == 0, func() {
		text()
		s.printList("Problems:", problems)
	})
}

func (s *session) printTierStatus(status tiers.Status) {
	if !tiering.HasStore(status) {
		s.printf("The cluster has no store. For tiered storage and backups, set %s on every node.", tierconfig.StoreURL)
		return
	}
	encryption := "off"
	if status.Key != "" {
		encryption = "key " + status.Key
	}
	newest := "none; `millrace backup` makes one"
	if b := tiering.Newest(status); b != nil {
		newest = fmt.Sprintf("number %d, with the recovery point %s", b.Number, localTimeMs(b.RecoveryMs))
	}
	t := s.table()
	t.row("Store:", status.URL)
	t.row("Directory:", cmp.Or(status.Directory, "none yet"))
	t.row("Encryption:", encryption)
	t.row("Records:", fmt.Sprintf("%s in %s", size(status.Bytes), plural(status.Objects, "object")))
	t.row("Newest backup:", newest)
	t.flush()
	s.printf("\n%s\n", tiering.Schedule(status))
	for t, n := range tableOf(s, status.Nodes, "BROKER", "UPLOAD-LAG", "WAITED", "FAILING-PARTITIONS", "REQUESTS", "FAILED-REQUESTS") {
		t.row(n.ID, size(n.LagBytes), display.Duration(n.LagMs), n.Failing, n.Requests, n.Failures)
	}
	var keys []string
	for _, n := range status.Nodes {
		if len(n.Keys) > 0 {
			keys = append(keys, fmt.Sprintf("Broker %d: %s", n.ID, strings.Join(n.Keys, ", ")))
		}
	}
	s.printList("Key IDs, in the order of the key file:", keys)
	s.printList("In progress:", tiering.Activities(status))
	s.printList("Warnings:", append(tiering.Warnings(status), tiering.KeyWarningLines(status)...))
}

func showTopicTier(s *session, name string) error {
	topic, err := s.topic(name) // it suggests a name
	if err != nil {
		return err
	}
	described, err := request(s, tiering.Topic, name)
	if err != nil {
		return err
	}
	var problems []string
	for _, p := range described.Partitions {
		if p.Problem != "" {
			problems = append(problems, fmt.Sprintf("Partition %d: %s", p.Index, p.Problem))
		}
	}
	if missing := len(topic.Partitions) - len(described.Partitions); described.Tiered && missing > 0 {
		problems = append(problems, fmt.Sprintf("No leader has answered for %s; see `millrace cluster status`.", plural(missing, "partition")))
	}
	return s.showWithProblems(described, problems, func() { s.printTopicTier(name, described) })
}

func (s *session) printTopicTier(name string, described tiers.Topic) {
	total := tiering.Total(described)
	if !described.Tiered {
		s.printf("Topic %s is not tiered.", name)
		if total.RemoteBytes > 0 {
			s.printf("The store has %s of it for backups.", size(total.RemoteBytes))
		}
		return
	}
	s.printf("Topic %s has %s on its leaders' disks and %s in the store.\n", name, size(total.LocalBytes), size(total.RemoteBytes))
	for t, p := range tableOf(s, described.Partitions,
		"PARTITION", "START", "TIERED-END", "LOCAL-START", "END", "LOCAL-SIZE", "REMOTE-SIZE", "UPLOAD-LAG", "WAITED") {
		t.row(p.Index, p.LogStart, p.TieredEnd, p.LocalStart, p.LogEnd, size(p.LocalBytes), size(p.RemoteBytes), size(p.LagBytes), display.Duration(p.LagMs))
	}
}
