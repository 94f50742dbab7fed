package config

import "time"

var shareStateTable = []Option{
	{Name: "share.coordinator.state.topic.num.partitions", Type: Int, Default: "50", Bounds: AtLeast(1),
		Doc: "The number of partitions with which __share_group_state is created."},
	{Name: "share.coordinator.state.topic.replication.factor", Type: Short, Default: "3", Bounds: AtLeast(1),
		Doc: "The replication factor of __share_group_state. It is 1 on a single node. If it is not set, and there are " +
			"fewer than three voters, it is limited to the number of brokers."},
	{Name: "share.coordinator.state.topic.min.isr", Type: Short, Default: "2", Bounds: AtLeast(1),
		Doc: "The min.insync.replicas with which __share_group_state is created. If it is not set, the topic follows the " +
			"cluster's min.insync.replicas."},
	{Name: "share.coordinator.state.topic.segment.bytes", Type: Int, Default: "104857600", Bounds: AtLeast(1),
		Doc: "The segment size of __share_group_state."},
	{Name: "share.coordinator.snapshot.update.records.per.snapshot", Type: Int, Default: "500", Bounds: Between(0, 500),
		Doc: "The number of updates of a share partition's state after which the whole state is written."},
	{Name: "share.coordinator.write.timeout.ms", Type: Int, Default: "5000", Bounds: AtLeast(1),
		Doc: "How long a share coordinator waits for its followers to confirm it before it reports a start offset."},
	{Name: "share.coordinator.state.topic.prune.interval.ms", Type: Int, Default: "300000", Bounds: AtLeast(1), Unlisted: true,
		Doc: "The interval between deletions of the records of __share_group_state that snapshots have replaced."},
	{Name: "share.coordinator.cold.partition.snapshot.interval.ms", Type: Int, Default: "300000", Bounds: AtLeast(1), Unlisted: true, Unused: true,
		Doc: "The age at which Kafka writes the state of an idle share partition again. Millrace does so whenever it prunes."},
	{Name: "share.coordinator.state.max.bytes", Type: Long, Default: "268435456", Bounds: AtLeast(1),
		Doc: "The memory for share state on one broker. It is at most 1/32 of the process's memory limit. One user gets three quarters " +
			"of what the others leave. Beyond it, share groups are not assigned partitions that are new to them, and scattered " +
			"acknowledgements fail. Millrace only."},
}

// ShareState holds the configs of the share state coordinator.
type ShareState struct {
	TopicPartitions int32

	UpdatesPerSnapshot          int32
	WriteTimeout, PruneInterval time.Duration
	MaxBytes                    int64
}

// TopicOverrides returns the topic configs with which __share_group_state is created. The topic is not compacted,
// because all updates of a share partition have the same key. The coordinator deletes old records instead.
func (s *ShareState) TopicOverrides() map[string]string {
	return map[string]string{
		"cleanup.policy":   "delete",
		"compression.type": "producer",
		"retention.ms":     "-1",
	}
}

func (b *Broker) fillShareState() {
	b.ShareState = ShareState{
		TopicPartitions:    int32(b.num("share.coordinator.state.topic.num.partitions")),
		UpdatesPerSnapshot: int32(b.num("share.coordinator.snapshot.update.records.per.snapshot")),
		WriteTimeout:       b.duration("share.coordinator.write.timeout.ms", time.Millisecond),
		PruneInterval:      b.duration("share.coordinator.state.topic.prune.interval.ms", time.Millisecond),
		MaxBytes:           b.num("share.coordinator.state.max.bytes"),
	}
}
