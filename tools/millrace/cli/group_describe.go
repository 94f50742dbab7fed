package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

func groupDescribeCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "describe GROUP...",
		Short: "Show a group's members, offsets and lag",
		Long: "Show a group's members, offsets and lag.\n\n" +
			"BEHIND is how long the oldest unfinished record has waited, and LAST-COMMIT the age of the newest commit. CATCH-UP is when\n" +
			"the lag will be 0 at its present trend. It is STUCK if a running group has made no progress in a partition for 2 minutes.\n\n" +
			patternHelp + " With a pattern, several names or --all, --json prints an array.",
		Example: "  millrace group describe billing\n  millrace group describe --all",
		Args:    arguments(0, unlimited),
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "describe every group")
	return onlineFor(manyGroups, cmd, func(s *session, args []string) error {
		switch {
		case all == (len(args) > 0):
			return errors.New("name one or more groups, or give --all")
		case all:
			args = []string{"*"}
		}
		return s.describeEach("group", args, func() ([]string, error) {
			groups, err := s.listedGroups()
			return admin.GroupNames(groups), err
		}, describeGroup)
	})
}

func describeGroup(s *session, args []string) error {
	g, err := s.group(args[0])
	if err != nil {
		return err
	}
	admin.AddTiming(s.ctx, s.client, slices.Values([]*admin.Group{g}))
	waiting := queues.FindWaitingDeadLetters(s.ctx, s.client, g)
	return s.show(struct {
		*admin.Group
		Waiting []queues.WaitingDeadLetters `json:"waiting_dead_letters,omitempty"`
	}{g, waiting}, func() { printGroup(s, g, waiting) })
}

func printGroup(s *session, g *admin.Group, waiting []queues.WaitingDeadLetters) {
	t := s.table("GROUP", "TYPE", "STATE", "COORDINATOR", "MEMBERS", "LAG", "BEHIND", "LAST-COMMIT", "CATCH-UP")
	behind, lastCommit, catchUp := timingCells(g.Timing)
	t.row(g.Group, g.Type, g.State, g.Coordinator, len(g.Members), g.Lag, behind, lastCommit, catchUp)
	t.flush()
	if note := g.RedriveNote(); note != "" {
		s.printf("%s", note)
	}
	if g.Delayed > 0 {
		s.printf("Delayed messages that are not due yet, and do not count as lag: %d", g.Delayed)
	}
	for _, w := range waiting {
		s.printf("Records of %s that wait for their dead letters: %d (%s)", w.Topic, w.Records, w.Reason)
	}
	for t, m := range sectionOf(s, g.Members, "MEMBER", "CLIENT", "HOST") {
		t.row(m.ID, m.Client, m.Host)
	}
	position, member := "COMMITTED", "MEMBER"
	if g.Type == admin.ShareGroup {
		position, member = "START", "MEMBERS"
	}
	for t, p := range sectionOf(s, g.Partitions, "TOPIC", "PARTITION", position, "END", "LAG", "BEHIND", "LAST-COMMIT", "CATCH-UP", member) {
		behind, lastCommit, catchUp := timingCells(p.Timing)
		t.row(p.Topic, p.Partition, p.Committed, p.End, p.Lag, behind, lastCommit, catchUp, strings.Join(p.Members, ","))
	}
	printStuck(s, g)
	printBeyondEnd(s, g)
}

func printBeyondEnd(s *session, g *admin.Group) {
	if warning := g.BeyondEndWarning(); warning != "" {
		s.printf("\n%s", warning)
	}
}
