package cli

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

type groupCopyOffsets struct {
	topics []string
	share  bool
}

func groupCopyOffsetsCommand() *cobra.Command {
	var v groupCopyOffsets
	cmd := &cobra.Command{
		Use:   "copy-offsets GROUP TARGET",
		Short: "Give another group the offsets of a group",
		Long: "Give the group TARGET the offsets of GROUP, so that it goes on from there. TARGET must have no members, and is created\n" +
			"if it does not exist. Of a share group, only the start offsets are copied: TARGET gets every record after the oldest\n" +
			"unfinished one. An offset in records that an unclean election has lost goes back to the first reused offset, if it has a\n" +
			"leader epoch. Another offset outside the log becomes the log's start or, if you confirm it, its end.",
		Example: "  millrace group copy-offsets billing billing-v2\n  millrace group copy-offsets billing workers --topic orders --share",
	}
	cmd.Flags().StringSliceVarP(&v.topics, "topic", "t", nil, "only these comma-separated `TOPICS` (default: all that the group has offsets for)")
	cmd.Flags().BoolVar(&v.share, "share", false, "create a share group, even if GROUP is none")
	addConfirmFlags(cmd)
	completeFlag(cmd, "topic", (*session).topicNames)
	return onlineFor(twoGroups, cmd, v.run)
}

func (v *groupCopyOffsets) run(s *session, args []string) error {
	if args[0] == args[1] {
		return errors.New("name two different groups")
	}
	source, err := s.group(args[0])
	if err == nil && len(source.Members) == 0 && source.Type != admin.ShareGroup {
		source, err = s.settledGroup(source, v.topics)
	}
	if err != nil {
		return err
	}
	topics, err := topicsWithOffsets(source, v.topics)
	if err != nil {
		return err
	}
	target, exists, err := s.manage.Group(s.ctx, args[1])
	switch {
	case err != nil:
	case exists && v.share && target.Type != admin.ShareGroup:
		err = fmt.Errorf("group %s is a %s group; leave out --share", target.Group, target.Type)
	case exists:
		if err = requireNoMembers(target); err == nil {
			_, err = s.manage.GroupOffsets(s.ctx, target, topics, true) // a transaction that ends later would overwrite the copy
		}
	case v.share || source.Type == admin.ShareGroup:
		target.Type = admin.ShareGroup
	}
	if err != nil {
		return err
	}
	copied, err := s.manage.GroupOffsets(s.ctx, source, topics, len(source.Members) == 0)
	if err != nil {
		return err
	}
	moves, question, err := planCopy(s, target, copied)
	if err != nil {
		return err
	}
	s.printOffsetMoves(moves)
	s.printf("")
	if len(source.Members) > 0 {
		s.notef("Group %s has %s, so it may already be further.", source.Group, plural(len(source.Members), "member"))
	}
	if source.Type == admin.ShareGroup {
		s.notef("Group %s gets the records after these offsets even if %s has acknowledged them.", target.Group, source.Group)
	}
	if question != "" && !s.dryRun {
		if err := s.confirm(question); err != nil {
			return err
		}
	}
	if !s.dryRun {
		if err := s.manage.Retry(s.ctx, func() error { return target.SetOffsets(s.ctx, s.client, copied) }); err != nil {
			return fmt.Errorf("set the offsets of group %s: %w", target.Group, err)
		}
	}
	return s.showLine(movedGroup{target.Group, moves, !s.dryRun},
		"%s %s to group %s.", s.tense("Copied", "copy"), plural(len(moves), "offset"), target.Group)
}

// settledGroup describes a group again once no transaction has its offsets in the topics, or in any if none is named. Until then
// a description lacks the topics whose only offsets are pending.
func (s *session) settledGroup(g *admin.Group, topics []string) (*admin.Group, error) {
	if len(topics) == 0 {
		all, err := admin.Topics(s.ctx, s.client)
		if err != nil {
			return nil, err
		}
		topics = admin.TopicNames(slices.DeleteFunc(all, func(t admin.Topic) bool { return t.Internal }))
	}
	if _, err := s.manage.GroupOffsets(s.ctx, g, topics, true); err != nil {
		return nil, err
	}
	return s.group(g.Group)
}

// planCopy moves the copied offsets into their logs. It also returns what the user must confirm, if the target loses offsets, may
// skip records, or makes a topic delete records.
func planCopy(s *session, target *admin.Group, copied kadm.Offsets) (moves []admin.OffsetMove, question string, _ error) {
	topics := slices.Sorted(maps.Keys(copied))
	settings, err := queues.DescribeTopics(s.ctx, s.client, topics...)
	if err != nil {
		return nil, "", err
	}
	var replaced, skipped, beyond int64
	for _, topic := range topics {
		logs, clamped, err := clampOffsets(s, topic, copied[topic])
		if err != nil {
			return nil, "", err
		}
		beyond += clamped
		next := offsets{}
		for partition, o := range copied[topic] {
			next[partition] = o.At
		}
		if settings[topic].NamesGroups() && !settings[topic].KeepsRecordsFor(target.Group) {
			s.notef("Topic %s deletes records without waiting for group %s, which is not in its retention.consumed.groups.", topic, target.Group)
		}
		for _, m := range target.Plan(topic, next, logs) {
			if m.Old != none && (int64(m.Old) != m.New || target.Type == admin.ShareGroup) {
				replaced, skipped = replaced+1, skipped+m.Skipped
			}
			moves = append(moves, m)
		}
	}
	deleted, err := queues.CheckSeek(s.ctx, s.client, target, moves)
	if err != nil {
		return nil, "", err
	}
	admin.CountLag(s.ctx, s.client, moves)
	if deleted > 0 {
		question = fmt.Sprintf("let up to %s be deleted that group %s has not finished", plural(deleted, "record"), target.Group)
	} else if replaced > 0 {
		question = fmt.Sprintf("replace %s of group %s, which then skips %s", plural(replaced, "offset"), target.Group, plural(skipped, "record"))
	}
	if beyond > 0 {
		skip := fmt.Sprintf("copy %s beyond the end of a log as that end, so that group %s skips any records that have replaced lost ones",
			plural(beyond, "offset"), target.Group)
		question = strings.TrimSuffix(skip+", and "+question, ", and ")
	}
	return moves, question, nil
}

// clampOffsets moves each offset that is outside its log to the nearer end. It returns the range of the partitions that are online,
// and the number of offsets beyond the end that no leader epoch explains.
func clampOffsets(s *session, topic string, copied map[int32]kadm.Offset) (logs records.Range, beyond int64, _ error) {
	t, partitions, err := s.partitionsOf(topic, slices.Collect(maps.Keys(copied)))
	if err != nil {
		return logs, 0, err
	}
	online, offline := splitByLeader(t, partitions)
	if len(offline) > 0 {
		s.notef("Offsets are copied unchecked where topic %s is offline: %s.", topic, namedIDs("partition", offline))
	}
	if err := rewindLostOffsets(s, topic, online, copied); err != nil {
		return logs, 0, err
	}
	if logs, err = request(s, records.ListRange, records.OffsetQuery{Topic: topic, Partitions: online}); err != nil {
		return logs, 0, err
	}
	for _, p := range online {
		o := copied[p]
		if o.At > logs.Ends[p] {
			beyond++
		}
		if within := max(logs.Starts[p], min(o.At, logs.Ends[p])); within != o.At {
			s.notef("Offset %d is outside the log of %s-%d, so the copy is %d.", o.At, topic, p, within)
			o.At, o.LeaderEpoch = within, -1
			copied[p] = o
		}
	}
	return logs, beyond, nil
}

// rewindLostOffsets moves each offset that is beyond the end of its leader epoch back to that end (KIP-320). The log may have grown
// past such an offset again, and the target may be a share group or have a client that checks no epochs.
func rewindLostOffsets(s *session, topic string, partitions []int32, copied map[int32]kadm.Offset) error {
	epochs := map[int32]int32{}
	for _, p := range partitions {
		if epoch := copied[p].LeaderEpoch; epoch >= 0 {
			epochs[p] = epoch
		}
	}
	var ends map[int32]kadm.OffsetForLeaderEpoch
	err := s.manage.Retry(s.ctx, func() (err error) {
		ends, err = records.EpochEnds(s.ctx, s.client, topic, epochs)
		return err
	})
	if err != nil {
		return fmt.Errorf("check the leader epochs of the offsets in topic %s: %w", topic, err)
	}
	for _, p := range slices.Sorted(maps.Keys(ends)) {
		if o, end := copied[p], ends[p]; 0 <= end.EndOffset && end.EndOffset < o.At {
			s.notef("Offset %d of %s-%d follows records that the log has lost, so the copy is %d, where new records begin.", o.At, topic, p, end.EndOffset)
			o.At, o.LeaderEpoch, o.Metadata = end.EndOffset, end.LeaderEpoch, "" // the metadata may describe the lost records
			copied[p] = o
		}
	}
	return nil
}

// topicsWithOffsets returns the wanted topics, or all in which the group has offsets if none is wanted.
func topicsWithOffsets(g *admin.Group, wanted []string) ([]string, error) {
	topics := slices.DeleteFunc(g.Topics(), func(topic string) bool { return !g.HasOffsets(topic) })
	for _, topic := range wanted {
		if !slices.Contains(topics, topic) {
			return nil, fmt.Errorf("group %s has no offsets in topic %s; see `millrace group describe %[1]s`", g.Group, topic)
		}
	}
	if len(topics) == 0 {
		return nil, fmt.Errorf("group %s has no offsets, because it has never committed or they have expired", g.Group)
	}
	if len(wanted) > 0 {
		topics = slices.Compact(slices.Sorted(slices.Values(wanted)))
	}
	return topics, nil
}
