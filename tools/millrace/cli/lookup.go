package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
	"millrace/tools/client/registry"
)

// retryInterval is the pause before a verb repeats a request.
const retryInterval = 50 * time.Millisecond

// topic returns the metadata of an existing topic.
func (s *session) topic(name string) (admin.Topic, error) { return s.topicAs("topic", name) }

// topicAs is topic for a verb that calls the topic by another noun, which must have the verbs list and create.
func (s *session) topicAs(noun, name string) (admin.Topic, error) {
	var t admin.Topic
	unanswered := func(err error) bool { return records.IsTemporary(err) && !admin.IsMissingTopic(err) }
	err := records.RetryWhile(s.ctx, s.timeout, unanswered, func() (err error) {
		t, err = admin.FindTopic(s.ctx, s.client, name)
		return err
	})
	if admin.IsMissingTopic(err) {
		advice := fmt.Sprintf("list the %ss with `millrace %[1]s list`, or create it with `millrace %[1]s create %s`", noun, name)
		return t, unknown(noun, name, s.topicNames(), advice)
	}
	if slices.ContainsFunc(t.Partitions, func(p admin.Partition) bool { return p.Leader < 0 }) {
		s.noteOffline()
	}
	return t, err
}

// userTopics returns the names that `topic list` shows.
func (s *session) userTopics() ([]string, error) {
	topics, err := admin.Topics(s.ctx, s.client)
	registry.MarkStorage(s.ctx, s.client, topics)
	return admin.TopicNames(slices.DeleteFunc(topics, func(t admin.Topic) bool { return t.Internal })), err
}

// topicNames is for suggestions, so it returns nothing after an error.
func (s *session) topicNames() []string {
	names, _ := s.userTopics()
	return names
}

// groupNames is for suggestions, so it returns nothing after an error.
func (s *session) groupNames() []string {
	groups, _ := admin.ListGroups(s.ctx, s.client)
	return admin.GroupNames(groups)
}

func addPartitionFlag(cmd *cobra.Command, partitions *[]int32) {
	cmd.Flags().Int32SliceVarP(partitions, "partition", "p", nil, "only these comma-separated `PARTITIONS`")
	cmd.Flags().Lookup("partition").DefValue = "all"
}

// partitionsOf looks up a topic, and returns its wanted partitions in ascending order, or all if none is wanted.
func (s *session) partitionsOf(topic string, wanted []int32) (admin.Topic, []int32, error) {
	t, err := s.topic(topic)
	if err != nil {
		return t, nil, err
	}
	if len(wanted) == 0 {
		return t, t.Indexes(), nil
	}
	for _, p := range wanted {
		if p < 0 || int(p) >= len(t.Partitions) {
			return t, nil, fmt.Errorf("topic %s has no partition %d; use 0 to %d", t.Name, p, len(t.Partitions)-1)
		}
	}
	return t, slices.Compact(slices.Sorted(slices.Values(wanted))), nil
}
