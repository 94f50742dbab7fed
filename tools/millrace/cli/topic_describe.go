package cli

import (
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"millrace/tools/client/admin"
	"millrace/tools/client/queues"
	"millrace/tools/client/records"
)

type describedTopic struct {
	Topic      string               `json:"topic"`
	Replicas   int                  `json:"replicas"`
	Size       size                 `json:"size_bytes"`
	Partitions []describedPartition `json:"partitions"`
	Configs    []admin.Config       `json:"configs"`
	topicQueue
	Views []string `json:"views,omitempty"`
}

type describedPartition struct {
	Partition int32    `json:"partition"`
	Leader    optional `json:"leader"`
	Replicas  []int32  `json:"replicas"`
	InSync    []int32  `json:"in_sync"`
	Start     optional `json:"start_offset"`
	End       optional `json:"end_offset"`
	Size      size     `json:"size_bytes"`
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
	d.sumSizes()
	return s.show(d, func() {
		total := d.Size.String()
		if d.Size < 0 {
			total = "an unknown size"
		}
		s.printf("Topic %s has %s, %s and %s.", d.Topic, plural(len(d.Partitions), "partition"), plural(d.Replicas, "replica"), total)
		d.print(s, d.Views)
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
	q := records.OffsetQuery{Topic: t.Topic}
	for _, p := range t.Partitions {
		if p.Leader >= 0 {
			q.Partitions = append(q.Partitions, p.Partition)
		}
	}
	list := func(timestamp int64) offsets {
		brief, cancel := s.briefly()
		defer cancel()
		found, _ := brief.listOffsets(q, timestamp) // a missing offset is shown as unknown
		return found
	}
	starts := list(records.Earliest)
	q.Partitions = starts.Partitions()
	var sizes admin.Sizes
	if len(q.Partitions) > 0 {
		sizes = s.partitionSizes(kadm.TopicsList{{Topic: t.Topic, Partitions: q.Partitions}}.IntoSet())
	}
	ends := list(records.Latest)
	for _, p := range t.Partitions.Sorted() {
		described = append(described, describedPartition{
			Partition: p.Partition, Leader: optional(p.Leader), Replicas: p.Replicas, InSync: sortedIDs(p.ISR),
			Start: offsetOf(starts, p.Partition), End: offsetOf(ends, p.Partition), Size: sizeOf(sizes, t.Topic, p.Partition),
		})
	}
	return described
}
