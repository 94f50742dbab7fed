package cli

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"millrace/tools/client/admin"
	"millrace/tools/client/registry"
)

type listedTopic struct {
	Topic      string `json:"topic"`
	Partitions int    `json:"partitions"`
	Replicas   int    `json:"replicas"`
	Size       size   `json:"size_bytes"`
	Internal   bool   `json:"internal"`
	topicQueue
}

func (l listedTopic) features() []string {
	if l.Tiered {
		return append(slices.Clip(l.Features), "tiered")
	}
	return l.Features
}

func topicListCommand() *cobra.Command {
	var all bool
	cmd := &cobra.Command{
		Use:   "list [TOPIC...]",
		Short: "List the topics",
		Long: "List the topics. SIZE counts one replica of each partition, on the local disks; `millrace topic describe` adds what\n" +
			"a tiered topic has in the store. If any topic has queue features, is tiered or is a view, further columns show that, and\n" +
			"how many messages wait. The same holds for read-only topics and the copies of mirrors.\n\n" + patternHelp,
		Example: "  millrace topic list\n  millrace topic list 'orders*'\n  millrace topic list --json | jq -r '.[].topic'",
		Args:    arguments(0, unlimited),
	}
	cmd.Flags().BoolVarP(&all, "all", "a", false, "include internal topics")
	return onlineFor(operands{count: 1, resource: topicResource, topics: allArguments}, cmd, func(s *session, args []string) error {
		return listTopics(s, all, args)
	})
}

func listTopics(s *session, all bool, patterns []string) error {
	topics, err := admin.Topics(s.ctx, s.client)
	if err != nil {
		return err
	}
	registry.MarkStorage(s.ctx, s.client, topics)
	matches := matcher(patterns...)
	topics = slices.DeleteFunc(topics, func(t admin.Topic) bool { return !matches(t.Name) || t.Internal && !all })
	sizes, listed := s.partitionSizes(nil), []listedTopic{}
	settings := s.queueSettings(admin.TopicNames(topics))
	brief, cancel := s.briefly()
	defer cancel()
	for _, t := range topics {
		l := listedTopic{Topic: t.Name, Partitions: len(t.Partitions), Replicas: t.Replicas(), Internal: t.Internal}
		l.Size, l.topicQueue = sizeOf(sizes, t.Name, t.Indexes()...), brief.topicQueue(t.Name, settings[t.Name])
		if l.ViewOf != "" {
			l.Size = 0 // its records are those of its source
		}
		listed = append(listed, l)
	}
	return s.show(listed, func() {
		headings := []any{"TOPIC", "PARTITIONS", "REPLICAS", "SIZE"}
		hasFeatures := slices.ContainsFunc(listed, func(l listedTopic) bool { return len(l.features()) > 0 || l.Waiting != nil || l.ViewOf != "" })
		if hasFeatures {
			headings = append(headings, "FEATURES", "WAITING", "VIEW-OF")
		}
		if slices.ContainsFunc(listed, func(l listedTopic) bool { return l.WriteRefusal() != "" }) {
			headings = append(headings, "READ-ONLY", "MIRROR")
		}
		for t, l := range tableOf(s, listed, headings...) {
			row := []any{l.Topic, l.Partitions, l.Replicas, l.Size}
			if hasFeatures {
				row = append(row, strings.Join(l.features(), ","), *cmp.Or(l.Waiting, new(none)), l.ViewOf)
			}
			row = append(row, l.WriteRefusal() != "" || l.ViewOf != "", l.Mirror)
			t.row(row[:len(headings)]...)
		}
	})
}
