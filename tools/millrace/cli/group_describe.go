package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

func groupDescribeCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:               "describe GROUP",
		Short:             "Show a group's members, offsets and lag",
		Example:           "  millrace group describe billing",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).groupNames),
	}, describeGroup)
}

func describeGroup(s *session, args []string) error {
	g, err := s.group(args[0])
	if err != nil {
		return err
	}
	waiting := queues.FindWaitingDeadLetters(s.ctx, s.client, g)
	return s.show(struct {
		*admin.Group
		Waiting []queues.WaitingDeadLetters `json:"waiting_dead_letters,omitempty"`
	}{g, waiting}, func() { printGroup(s, g, waiting) })
}

func printGroup(s *session, g *admin.Group, waiting []queues.WaitingDeadLetters) {
	t := s.table("GROUP", "TYPE", "STATE", "COORDINATOR", "MEMBERS", "LAG")
	t.row(g.Group, g.Type, g.State, g.Coordinator, len(g.Members), g.Lag)
	t.flush()
	if g.Delayed > 0 {
		s.printf("Delayed messages that are not due yet, and do not count as lag: %d", g.Delayed)
	}
	for _, w := range waiting {
		s.printf("Records of %s that wait for their dead letters: %d (%s)", w.Topic, w.Records, w.Reason)
	}
	if len(g.Members) > 0 {
		s.printf("")
		t = s.table("MEMBER", "CLIENT", "HOST")
		for _, m := range g.Members {
			t.row(m.ID, m.Client, m.Host)
		}
		t.flush()
	}
	if len(g.Partitions) > 0 {
		s.printf("")
		position, member := "COMMITTED", "MEMBER"
		if g.Type == admin.ShareGroup {
			position, member = "START", "MEMBERS"
		}
		t = s.table("TOPIC", "PARTITION", position, "END", "LAG", member)
		for _, p := range g.Partitions {
			t.row(p.Topic, p.Partition, p.Committed, p.End, p.Lag, strings.Join(p.Members, ","))
		}
		t.flush()
	}
}
