package meta

import (
	"cmp"
	"strconv"
	"strings"
)

// TopicPartition names a partition by the name of its topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// String returns the name of the partition's directory.
func (p TopicPartition) String() string { return p.Topic + "-" + strconv.Itoa(int(p.Partition)) }

// Compare orders by topic, and then by partition.
func (p TopicPartition) Compare(q TopicPartition) int {
	return cmp.Or(strings.Compare(p.Topic, q.Topic), cmp.Compare(p.Partition, q.Partition))
}
