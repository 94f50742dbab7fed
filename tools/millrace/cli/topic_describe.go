package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
)

type describedTopic struct {
	Topic      string               `json:"topic"`
	Replicas   int                  `json:"replicas"`
	Size       size                 `json:"size_bytes"`
	Partitions []describedPartition `json:"partitions"`
	Configs    []admin.Config       `json:"configs"`
	topicQueue
	Views        []string             `json:"views,omitempty"`
	AbsentGroups []queues.AbsentGroup `json:"absent_groups,omitempty"`
}

type describedPartition struct {
	admin.PartitionState
	Size size `json:"size_bytes"`
}

func topicDescribeCommand() *cobra.Command {
	return online(&cobra.Command{
		Use:               "describe TOPIC",
		Short:             "Show a topic's partitions, offsets and configs",
		Long:              "Show a topic's partitions, and the configs that are set on it. `millrace config get --topic TOPIC --all` shows the others.",
		Example:           "  millrace topic describe orders",
		Args:              arguments(1, 1),
		ValidArgsFunction: complete(1, (*session).topicNames),
	}, describeTopic)
}

func describeTopic(s *session, args []string) error {
	t, err := s.topic(args[0])
	if err != nil {
		return err
	}
	configs, err := s.configs(admin.Scope{Topic: t.Topic})
	if err != nil {
		return err
	}
	d := describedTopic{Topic: t.Topic, Replicas: t.Partitions.NumReplicas(), Partitions: describePartitions(s, t)}
	d.Configs = slices.DeleteFunc(configs, func(c admin.Config) bool { return c.Source != admin.SourceTopic })
	settings := s.queueSettings(s.topicNames())
	brief, cancel := s.briefly()
	defer cancel()
	d.topicQueue, d.Views = brief.topicQueue(t.Topic, settings[t.Topic]), queues.Views(settings, t.Topic)
	if d.AbsentGroups, err = d.TopicSettings.AbsentGroups(brief.ctx, s.client, t.Topic); err != nil {
		s.notef("The groups in retention.consumed.groups were not checked: %v", admin.Concise(err))
	}
	d.sumSizes()
	return s.show(d, func() {
		total := d.Size.String()
		if d.Size < 0 {
			total = "an unknown size"
		}
		s.printf("Topic %s has %s, %s and %s.", d.Topic, plural(len(d.Partitions), "partition"), plural(d.Replicas, "replica"), total)
		d.print(s, d.Views)
		for _, g := range d.AbsentGroups {
			s.printf("%s", g)
		}
		s.printf("")
		table := s.table("PARTITION", "LEADER", "REPLICAS", "IN-SYNC", "START", "END", "SIZE")
		for _, p := range d.Partitions {
			table.row(p.Partition, p.Leader, p.Replicas, p.InSync, p.Start, p.End, p.Size)
		}
		table.flush()
		if len(d.Configs) > 0 {
			s.printf("")
			printConfigs(s, d.Configs)
		}
	})
}

// sumSizes sets the topic's size, which is unknown if that of a partition is.
func (d *describedTopic) sumSizes() {
	for i := range d.Partitions {
		p := &d.Partitions[i]
		if d.ViewOf != "" {
			p.Size = 0 // its records are those of its source
		}
		if p.Size < 0 {
			d.Size = p.Size
			return
		}
		d.Size += p.Size
	}
}

func describePartitions(s *session, t kadm.TopicDetail) (described []describedPartition) {
	var states []admin.PartitionState
	for _, p := range t.Partitions {
		states = append(states, admin.PartitionState{Partition: p.Partition, Leader: optional(p.Leader), Replicas: p.Replicas, InSync: sortedIDs(p.ISR)})
	}
	s.manage.AddOffsets(s.ctx, t.Topic, states, min(reportTimeout, s.timeout))
	var answering kadm.TopicsSet
	for _, p := range states {
		if p.Start >= 0 {
			answering.Add(t.Topic, p.Partition)
		}
	}
	var sizes admin.Sizes
	if len(answering) > 0 {
		sizes = s.partitionSizes(answering)
	}
	for _, p := range states {
		described = append(described, describedPartition{p, sizeOf(sizes, t.Topic, p.Partition)})
	}
	return described
}
