package cli

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/broker/base/naming"
	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

// deletion is the result of a verb that deletes topics or groups.
type deletion struct {
	Names   []string `json:"names"`
	Deleted bool     `json:"deleted"`
}

func topicDeleteCommand() *cobra.Command {
	var byID bool
	cmd := &cobra.Command{
		Use:     "delete TOPIC...",
		Short:   "Delete topics and their records",
		Example: "  millrace topic delete orders\n  millrace topic delete test-1 test-2 --yes",
	}
	addConfirmFlags(cmd)
	cmd.Flags().BoolVar(&byID, "by-id", false, "take topic IDs, as for the views that keep a topic from being deleted")
	return onlineFor(manyTopics, cmd, func(s *session, args []string) error {
		names := slices.Compact(slices.Sorted(slices.Values(args)))
		remove, known := s.manage.DeleteTopics, names
		var err error
		if byID {
			remove = s.manage.DeleteTopicsByID
			known, err = s.topicsWithIDs(names)
		}
		if err == nil && len(known) > 0 {
			err = s.reviewDeletion(known)
		}
		if err != nil {
			return err
		}
		return s.confirmAndDelete(deletion{names, !s.dryRun}, named("topic", names), " with all records", func() error {
			return remove(s.ctx, names...)
		})
	})
}

// topicsWithIDs returns the names of the topics that have one of the IDs, and that the caller may describe.
func (s *session) topicsWithIDs(ids []string) (names []string, err error) {
	topics, err := admin.Topics(s.ctx, admin.RetryingSeed(s.client))
	return admin.TopicNames(slices.DeleteFunc(topics, func(t admin.Topic) bool {
		return !slices.ContainsFunc(ids, func(text string) bool {
			id, ok := naming.ParseID(text)
			return ok && id == t.ID
		})
	})), err
}

// reviewDeletion refuses internal topics, and warns of those that queues need.
func (s *session) reviewDeletion(names []string) error {
	for _, name := range names {
		t, err := s.topic(name)
		if err != nil {
			return err
		}
		if t.Internal {
			return fmt.Errorf("topic %s is internal, and the brokers need it; see `millrace group` and `millrace txn` to change what it holds", name)
		}
	}
	settings := s.queueSettings(names)
	for _, name := range names {
		if settings[name].Queue {
			s.notef("Topic %s is a queue. `millrace queue delete %[1]s` also deletes its group and its dead letters.", name)
		}
	}
	s.warnOfLetterUsers(names)
	return nil
}

// warnOfLetterUsers names the groups that would lose their dead-letter topic.
func (s *session) warnOfLetterUsers(topics []string) {
	s, cancel := s.briefly()
	defer cancel()
	users, err := queues.LetterUsers(s.ctx, s.client)
	for _, topic := range topics {
		if groups := users[topic]; len(groups) > 0 {
			s.notef("WARNING: topic %s takes the dead letters of %s. Until you create it again or unset errors.deadletterqueue.topic.name there, "+
				"failed jobs cannot become dead letters, and `millrace export` leaves out the group.", topic, named("group", slices.Sorted(slices.Values(groups))))
		} else if err != nil && s.settingsOf(topic).DeadLetters {
			s.notef("WARNING: topic %s takes dead letters, and a group may still use it. That could not be checked: %v", topic, admin.Concise(err))
		}
	}
}

// named returns "topic a" or "topics a, b".
func named(kind string, names []string) string {
	if len(names) > 1 {
		kind += "s"
	}
	return kind + " " + strings.Join(names, ", ")
}
