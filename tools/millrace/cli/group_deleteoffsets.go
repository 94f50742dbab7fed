package cli

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

type deletedOffsets struct {
	Group   string                 `json:"group"`
	Offsets []admin.GroupPartition `json:"offsets"`
	Deleted bool                   `json:"deleted"`
}

func groupDeleteOffsetsCommand() *cobra.Command {
	var topics []string
	cmd := &cobra.Command{
		Use:   "delete-offsets GROUP --topic TOPIC",
		Short: "Delete a group's offsets in a topic that it no longer reads",
		Long: "Delete a group's offsets in some topics, so that those no longer count as its lag. No member may read these topics, and\n" +
			"a share group must have no members. If the group reads them again, it starts where its reset policy says.",
		Example: "  millrace group delete-offsets billing --topic orders",
	}
	cmd.Flags().StringSliceVarP(&topics, "topic", "t", nil, "the comma-separated `TOPICS`")
	addConfirmFlags(cmd)
	completeFlag(cmd, "topic", (*session).topicNames)
	return onlineFor(oneGroup, cmd, func(s *session, args []string) error { return deleteOffsets(s, args[0], topics) })
}

func deleteOffsets(s *session, name string, topics []string) error {
	if len(topics) == 0 {
		return errors.New("--topic is missing; `millrace group delete` deletes all offsets")
	}
	g, err := s.group(name)
	if err != nil {
		return err
	}
	if topics, err = topicsWithOffsets(g, topics); err != nil {
		return err
	}
	result := deletedOffsets{Group: name, Deleted: !s.dryRun}
	result.Offsets = slices.DeleteFunc(slices.Clone(g.Partitions), func(p admin.GroupPartition) bool { return !slices.Contains(topics, p.Topic) })
	reading := fmt.Errorf("group %s still reads %s; stop those consumers first (`millrace group describe %[1]s` lists them). %[3]s",
		name, named("topic", topics), killedMembers)
	if slices.ContainsFunc(result.Offsets, func(p admin.GroupPartition) bool { return len(p.Members) > 0 }) {
		return reading
	}
	if err := checkOffsetsUnneeded(s, g, topics); err != nil {
		return err
	}
	result.Offsets = slices.DeleteFunc(result.Offsets, func(p admin.GroupPartition) bool { return p.Committed == none })
	for t, p := range tableOf(s, result.Offsets, "TOPIC", "PARTITION", "OFFSET", "LAG") {
		t.row(p.Topic, p.Partition, p.Committed, p.Lag)
	}
	s.printf("")
	what := fmt.Sprintf("%s of group %s", plural(len(result.Offsets), "offset"), name)
	return s.confirmAndDelete(result, what, "", func() error {
		if err := g.DeleteOffsets(s.ctx, s.client, topics); errors.Is(err, kerr.GroupSubscribedToTopic) {
			return reading
		} else if err != nil {
			return fmt.Errorf("delete %s: %w", what, err)
		}
		return nil
	})
}

// checkOffsetsUnneeded refuses offsets that the workers of a share group, the deletion of records or a transaction depend on.
func checkOffsetsUnneeded(s *session, g *admin.Group, topics []string) error {
	if err := requireNoMembers(g); err != nil && g.Type == admin.ShareGroup {
		return err
	}
	settings, err := queues.DescribeTopics(s.ctx, s.client, topics...)
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if settings[topic].KeepsRecordsFor(g.Group) {
			return fmt.Errorf("topic %s deletes records by the offsets of group %s; move them with `millrace group seek`, "+
				"or first remove the group from the topic's retention.consumed.groups", topic, g.Group)
		}
	}
	_, err = s.manage.GroupOffsets(s.ctx, g, topics, true)
	return err
}
