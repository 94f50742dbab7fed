package cli

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"millrace/tools/client/admin"
	"millrace/tools/client/records"
)

// hasRecords reports whether a partition has a record at or after offset and before end that c would print.
func (c *consumer) hasRecords(s *session, t admin.Topic, partition int32, offset, end int64) (bool, error) {
	for offset < end {
		fetched, err := c.fetchOnce(s, t, partition, offset)
		if err != nil {
			return false, c.s.readError(t.Name, partition, offset, err)
		}
		p, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
			Topic: t.Name, Partition: partition, Offset: offset, IsolationLevel: c.isolation(),
		}, fetched, kgo.DefaultDecompressor(), nil)
		switch {
		case errors.Is(p.Err, kerr.OffsetOutOfRange):
			starts, err := records.ListOffsets(s.ctx, s.client, records.OffsetQuery{Topic: t.Name, Partitions: []int32{partition}}, records.Earliest)
			if next = starts[partition]; err != nil || next <= offset {
				return false, cmp.Or(err, p.Err)
			}
			noteDeleted(s, t.Name, partition, offset, next)
		case p.Err != nil:
			return false, c.s.readError(t.Name, partition, offset, p.Err)
		case offset < p.LogStartOffset: // a queue does not answer OFFSET_OUT_OF_RANGE
			next = p.LogStartOffset
			noteDeleted(s, t.Name, partition, offset, next)
		case len(p.Records) > 0:
			return p.Records[0].Offset < end, nil
		case next <= offset:
			if err := c.s.remoteReadError(t.Name, partition, offset); err != nil { // a failing store causes empty responses
				return false, err
			}
			// A new leader's high watermark has yet to catch up, or the leader is still searching for a visible record.
			return p.HighWatermark < end || offset < p.LastStableOffset, nil
		}
		offset = next
	}
	return false, nil
}

// fetchOnce returns the batch at an offset, from the partition's leader.
func (c *consumer) fetchOnce(s *session, t admin.Topic, partition int32, offset int64) (*records.Fetched, error) {
	if int(partition) >= len(t.Partitions) || t.Partitions[partition].Leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	leader := s.client.Broker(int(t.Partitions[partition].Leader))
	replica := records.Replica{Broker: leader, Topic: t.Name, TopicID: t.ID, Partition: partition, AsConsumer: true}
	return replica.Fetch(s.ctx, offset, 1, !c.uncommitted, idleInterval)
}

func noteDeleted(s *session, topic string, partition int32, from, before int64) {
	s.notef("Offsets %d to %d of %s-%d were deleted before they were read.", from, before-1, topic, partition)
}
