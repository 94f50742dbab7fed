package txn

import (
	"slices"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
)

// maxPartitionBytes bounds the partitions of one transaction, so that its record always fits in a batch. That is room
// for about 250,000 partitions, or 3,900 topics with names of the maximum length.
const maxPartitionBytes = coordinator.DefaultMaxBatchBytes - maxIDBytes - 1024

// partitionSet is a sorted list of distinct partitions. It is immutable, so states can share it.
type partitionSet []meta.TopicPartition

// newPartitionSet takes ownership of partitions.
func newPartitionSet(partitions []meta.TopicPartition) partitionSet {
	slices.SortFunc(partitions, meta.TopicPartition.Compare)
	return slices.Compact(partitions)
}

func appendPartitions(to []meta.TopicPartition, topic string, partitions []int32) []meta.TopicPartition {
	for _, p := range partitions {
		to = append(to, meta.TopicPartition{Topic: topic, Partition: p})
	}
	return to
}

func (s partitionSet) contains(p meta.TopicPartition) bool {
	_, found := slices.BinarySearchFunc(s, p, meta.TopicPartition.Compare)
	return found
}

func (s partitionSet) containsAll(other partitionSet) bool {
	return !slices.ContainsFunc(other, func(p meta.TopicPartition) bool { return !s.contains(p) })
}

func (s partitionSet) union(other partitionSet) partitionSet {
	all := make(partitionSet, 0, len(s)+len(other))
	for _, p := range other {
		i, found := slices.BinarySearchFunc(s, p, meta.TopicPartition.Compare)
		all, s = append(all, s[:i]...), s[i:]
		if !found {
			all = append(all, p)
		}
	}
	return append(all, s...)
}

// byTopic yields each topic with a new slice of its partitions.
func (s partitionSet) byTopic(yield func(string, []int32) bool) {
	var partitions []int32
	for i, p := range s {
		partitions = append(partitions, p.Partition)
		if i+1 < len(s) && s[i+1].Topic == p.Topic {
			continue
		}
		if !yield(p.Topic, partitions) {
			return
		}
		partitions = nil
	}
}

// encodedBytes returns an upper bound on the bytes that s takes in a record.
func (s partitionSet) encodedBytes() int {
	const topicOverhead = 6 // the lengths of the name and of the list
	n := 4 * len(s)
	for i, p := range s {
		if i == 0 || s[i-1].Topic != p.Topic {
			n += topicOverhead + len(p.Topic)
		}
	}
	return n
}
