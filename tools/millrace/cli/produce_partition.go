package cli

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/broker/feature/mirror/mirrors"
)

// partitioner leaves a record in the partition that it names, and chooses one for a record with -1.
type partitioner struct{ kgo.TopicBackupPartitioner }

func (partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	byKey := kgo.UniformBytesPartitioner(stickyBytes, true, true, nil) // hashes keys with murmur2, as Java does
	return partitioner{byKey.ForTopic(topic).(kgo.TopicBackupPartitioner)}
}

func (p partitioner) RequiresConsistency(r *kgo.Record) bool {
	return r.Partition >= 0 || p.TopicBackupPartitioner.RequiresConsistency(r)
}

func (p partitioner) PartitionByBackup(r *kgo.Record, n int, backup kgo.TopicBackupIter) int {
	if r.Partition >= 0 {
		return int(r.Partition)
	}
	return p.TopicBackupPartitioner.PartitionByBackup(r, n, backup)
}

// returnToPartition sends a record that a failback has saved to the partition that it was cut from, because its producer may hash
// keys in another way. It removes the header, which would otherwise also direct later copies of the record.
func returnToPartition(r *kgo.Record, partitions int) error {
	names := func(h kgo.RecordHeader) bool { return h.Key == mirrors.CutPartitionHeader }
	for _, h := range slices.Backward(r.Headers) { // the failback's is the last
		if r.Partition >= 0 || !names(h) {
			continue
		}
		n, err := strconv.Atoi(string(h.Value))
		if err != nil || n < 0 || n >= partitions {
			return fmt.Errorf("it was cut from partition %.20q, which the topic lacks; add partitions, or give --partition", h.Value)
		}
		r.Partition, r.Headers = int32(n), slices.DeleteFunc(r.Headers, names)
		break
	}
	return nil
}
