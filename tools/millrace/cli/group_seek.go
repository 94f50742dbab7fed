package cli

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

// maxSkipNotes is the number of partitions whose skipped records get a line of their own.
const maxSkipNotes = 10

type groupSeek struct {
	to         position
	topics     []string
	partitions []int32
	share      bool
}

type movedGroup struct {
	Group     string             `json:"group"`
	Offsets   []admin.OffsetMove `json:"offsets"`
	Committed bool               `json:"committed"`
}

func groupSeekCommand() *cobra.Command {
	var v groupSeek
	cmd := &cobra.Command{
		Use:   "seek GROUP --to POSITION",
		Short: "Move a group's offsets",
		Long: "Move a group's offsets, so that it reads records again or skips them. The group must have no members. With\n" +
			"--topic, a group that does not exist is created. A share group forgets its acknowledgements and delivery counts.\n" +
			"If records would be skipped, the command says how many and how to save them, and asks. In a partition without a committed\n" +
			"offset, it counts from the oldest record. It does not skip the jobs or the dead letters of a queue, which would\n" +
			"delete them.\n\n" + positionHelp,
		Example: "  millrace group seek billing --to \"1h ago\" --dry-run\n  millrace group seek billing --to 1500 --topic orders --partition 2",
	}
	cmd.Flags().Var(&v.to, "to", "the next record to read")
	cmd.Flags().StringSliceVarP(&v.topics, "topic", "t", nil, "only these comma-separated `TOPICS` (default: all that the group has offsets for)")
	cmd.Flags().BoolVar(&v.share, "share", false, "create a share group, if the group does not exist")
	addPartitionFlag(cmd, &v.partitions)
	addConfirmFlags(cmd)
	completeFlag(cmd, "topic", (*session).topicNames)
	return onlineFor(oneGroup, cmd, v.run)
}

func (v *groupSeek) run(s *session, args []string) error {
	if v.to.Kind == records.NoPosition {
		return errors.New(`--to is missing; for example, --to start or --to "1h ago"`)
	}
	name := args[0]
	g, exists, err := s.manage.Group(s.ctx, name)
	if err != nil {
		return err
	}
	if err := requireNoMembers(g); err != nil {
		return err
	}
	if v.share && exists && g.Type != admin.ShareGroup {
		return fmt.Errorf("group %s is a %s group; leave out --share", name, g.Type)
	}
	if len(v.topics) == 0 {
		if !exists {
			return unknown("group", name, s.groupNames(), "list the groups with `millrace group list`, or add --topic to create it")
		}
		if v.topics = g.Topics(); len(v.topics) == 0 {
			return fmt.Errorf("group %s has no offsets; name a topic with --topic", name)
		}
	}
	result := movedGroup{Group: name, Committed: !s.dryRun}
	if result.Offsets, err = v.plan(s, g); err != nil {
		return err
	}
	if v.share {
		g.Type = admin.ShareGroup
	}
	deleted, err := queues.CheckSeek(s.ctx, s.client, g, result.Offsets)
	if err != nil {
		return err
	}
	skipped := noteSkipped(s, result.Offsets)
	if deleted > 0 {
		s.notef("LOSS: deletes up to %s for good, because retention.consumed.groups lists the group.", plural(deleted, "record"))
	}
	if skipped > 0 && !s.dryRun {
		if err := s.confirm(fmt.Sprintf("make group %s skip up to %s", name, plural(skipped, "record"))); err != nil {
			return err
		}
	}
	if !s.dryRun {
		if err := s.manage.Retry(s.ctx, func() error { return g.Seek(s.ctx, s.client, result.Offsets) }); err != nil {
			return fmt.Errorf("move the offsets of group %s: %w", name, err)
		}
	}
	return s.show(result, func() {
		s.printOffsetMoves(result.Offsets)
		if exists {
			s.printf("\n%s %s of group %s.", s.tense("Moved", "move"), plural(len(result.Offsets), "offset"), name)
		} else {
			s.printf("\n%s group %s.", s.tense("Created", "create"), name)
		}
	})
}

func (s *session) printOffsetMoves(moves []admin.OffsetMove) {
	for t, m := range tableOf(s, moves, "TOPIC", "PARTITION", "OLD", "NEW", "LAG") {
		t.row(m.Topic, m.Partition, m.Old, m.New, m.Lag)
	}
}

// noteSkipped says which records the moves skip, and returns their number.
func noteSkipped(s *session, moves []admin.OffsetMove) (total int64) {
	partitions := 0
	for _, m := range moves {
		if m.Skipped == 0 {
			continue
		}
		if total, partitions = total+m.Skipped, partitions+1; partitions <= maxSkipNotes {
			s.notef("LOSS: skips up to %s of %s-%d. To save them: millrace consume %[2]s --partition %[3]d --from %d --until %d --json",
				plural(m.Skipped, "record"), m.Topic, m.Partition, m.New-m.Skipped, m.New)
		}
	}
	if partitions > maxSkipNotes {
		s.notef("LOSS: skips up to %s of %s in all. --dry-run --json lists them.", plural(total, "record"), plural(partitions, "partition"))
	}
	return total
}

func (v *groupSeek) plan(s *session, g *admin.Group) (moves []admin.OffsetMove, err error) {
	for _, topic := range v.topics {
		r, err := s.logRangeOf(topic, v.partitions)
		if err != nil {
			return nil, err
		}
		targets, err := request(s, r.Resolve, v.to.Position)
		if err != nil {
			return nil, err
		}
		moves = append(moves, g.Plan(topic, targets, r)...)
	}
	admin.CountLag(s.ctx, s.client, moves)
	return moves, nil
}
