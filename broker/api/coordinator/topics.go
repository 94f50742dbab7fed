package coordinator

import "millrace/segment/batch"

// Partition is this broker's leadership of one partition of an internal topic in one leader epoch. Once that
// leadership has ended, the Partition is useless for good, even if the broker leads again in a later epoch.
//
// Values must be comparable, and equal exactly if they stand for the same leadership.
type Partition interface {
	// Append appends one batch without blocking, and retains b until it calls done. It calls done on another goroutine
	// when the batch is below the high watermark, has failed or has timed out. done must not block. If the batch may
	// be in the log, the error wraps ErrOutcomeUnknown. Batches reach the log in the order of the calls, which must
	// not overlap. Their callbacks may run in any order.
	Append(b batch.Batch, done func(baseOffset int64, err error))
	// AppendMarker is Append for a marker. With bumpsEpoch, the marker must have a higher producer epoch than the
	// transaction that it ends (KIP-1228).
	AppendMarker(b batch.Batch, bumpsEpoch bool, done func(baseOffset int64, err error))
	// AwaitCommitted calls done once the high watermark has reached the present log end offset, or with an error when
	// the leadership has ended. It does not block, and may call done before it returns.
	AwaitCommitted(done func(error))
	// ReadAll calls f with each batch from the log start offset to the high watermark, in order. It skips corrupt
	// batches, and may start over from the log start offset to do so. It blocks.
	ReadAll(f func(b batch.Batch) error) error
	// LeaderEpoch returns the epoch of the leadership.
	LeaderEpoch() int32
	// CheckLeader returns an error if the broker knows or suspects that the leadership has ended.
	CheckLeader() error
}

// Node is a broker with its address on one listener.
type Node struct {
	ID   int32
	Host string
	Port int32
	// LeaderEpoch is the epoch in which the broker leads the partition that was looked up.
	LeaderEpoch int32
}

// Topics looks up and creates internal topics, and looks up the topics that offsets are committed for. Only
// EnsureInternal blocks.
type Topics interface {
	// Partition returns the current leadership, or nil if this broker does not lead the partition.
	Partition(topic string, partition int32) Partition
	// Leader returns the partition's leader according to the metadata. It reports false if there is none, or if the
	// leader is another broker that lacks the listener.
	Leader(topic string, partition int32, listener string) (Node, bool)
	// IsOnlyReplica reports whether the partition has a replica on this broker and on no other.
	IsOnlyReplica(topic string, partition int32) bool
	// EnsureInternal creates the internal topic if it is missing and returns its partition count. It blocks.
	EnsureInternal(topic string, partitions int32, overrides map[string]string) (int32, error)
	// TopicID returns the id of a topic that exists.
	TopicID(topic string) (id [16]byte, ok bool)
	// TopicName returns the name of the topic with this id.
	TopicName(id [16]byte) (name string, ok bool)
	// PartitionCount returns the number of partitions of a topic that exists.
	PartitionCount(topic string) (int32, bool)
}
