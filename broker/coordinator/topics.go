package coordinator

import "millrace/segment/batch"

// Partition is one partition of an internal topic as its coordinator sees it.
type Partition interface {
	// Append appends one batch without blocking, and retains b until it calls done. It calls done on another goroutine
	// when the batch is acknowledged or has failed. done must not block.
	Append(b batch.Batch, done func(baseOffset int64, err error))
	// ReadAll calls f with each batch from the log start offset to the high watermark, in order. It skips corrupt
	// batches, and may start over from the log start offset to do so. It blocks.
	ReadAll(f func(b batch.Batch) error) error
	// Sync blocks until every acknowledged batch is on disk, whatever the topic's durability.
	Sync() error
	// LeaderEpoch returns the epoch in which this broker leads the partition.
	LeaderEpoch() int32
}

// Topics looks up and creates internal topics, and looks up the topics that offsets are committed for. Only
// EnsureInternal blocks.
type Topics interface {
	// Partition returns the partition, or nil if it does not exist or this broker does not lead it.
	Partition(topic string, partition int32) Partition
	// EnsureInternal creates the internal topic if it is missing and returns its partition count. It blocks.
	EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error)
	// TopicID returns the id of a topic that exists.
	TopicID(topic string) (id [16]byte, ok bool)
	// TopicName returns the name of the topic with this id.
	TopicName(id [16]byte) (name string, ok bool)
	// PartitionCount returns the number of partitions of a topic that exists.
	PartitionCount(topic string) (int32, bool)
}
