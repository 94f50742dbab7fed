package data

import (
	"context"
	"time"

	"millrace/net/server"
	"millrace/net/wire"
	"millrace/replication"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DeleteRecords advances the log start offsets of partitions. It waits for the disk, and then until the in-sync followers
// have done the same or the request's timeout has passed.
//
// A log can have a hold: an offset at or above which no record may be deleted. Queues, a feature of Millrace, can delay the
// delivery of a message, and use a hold to keep the messages that are not due yet. Deletion stops at a hold, so the low
// watermark in the response can be below the requested offset.
func (s *Service) DeleteRecords(c server.Client, req *kmsg.DeleteRecordsRequest) *kmsg.DeleteRecordsResponse {
	ctx, cancel := context.WithTimeout(s.serving, time.Duration(req.TimeoutMillis)*time.Millisecond)
	defer cancel()
	resp := req.ResponseKind().(*kmsg.DeleteRecordsResponse)
	type entry = kmsg.DeleteRecordsRequestTopicPartition
	// As in Kafka, only the last entry for a partition counts.
	topics := wire.MergeTopics(req.Topics,
		func(t *kmsg.DeleteRecordsRequestTopic) (string, *[]entry) { return t.Topic, &t.Partitions },
		func(p entry) int32 { return p.Partition })
	// First delete on the leader of every partition, and only then wait, so that the followers of all partitions work at
	// the same time. toAwait maps each successful entry of the response to its partition.
	toAwait := map[*kmsg.DeleteRecordsResponseTopicPartition]*replication.Partition{}
	for _, t := range topics {
		rt := kmsg.NewDeleteRecordsResponseTopic()
		rt.Topic, rt.Partitions = t.Topic, make([]kmsg.DeleteRecordsResponseTopicPartition, len(t.Partitions))
		for i, p := range t.Partitions {
			rp := &rt.Partitions[i]
			rp.Default()
			partition, start, err := s.deleteOnLeader(ctx, t.Topic, p.Partition, p.Offset)
			rp.Partition, rp.LowWatermark, rp.ErrorCode = p.Partition, start, ErrorCode(err)
			if err == nil {
				toAwait[rp] = partition
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	// Wait for the followers. If the client disconnects, the wait ends, but the followers still delete.
	stopWatchingClient := context.AfterFunc(c.Context(), cancel)
	defer stopWatchingClient()
	for rp, partition := range toAwait {
		low, err := partition.AwaitLowWatermark(ctx, rp.LowWatermark)
		rp.LowWatermark, rp.ErrorCode = low, ErrorCode(err)
		if err != nil {
			rp.LowWatermark = -1
		}
	}
	return resp
}

// deleteOnLeader advances the log start offset of this broker's replica towards offset. It returns the partition and its
// new log start offset, which is -1 after an error. As in Kafka, the offset -1 stands for the high watermark.
func (s *Service) deleteOnLeader(ctx context.Context, topic string, index int32, offset int64) (p *replication.Partition, start int64, err error) {
	if p, err = s.opts.Replicas.LookupSource(topic, index); err != nil {
		return nil, -1, err
	}
	const anyEpoch = -1 // the request has no leader epoch, so only the role is checked
	if err = p.CheckLeaderEpoch(anyEpoch); err != nil {
		return nil, -1, err
	}
	if err = s.CheckDeletable(topic); err != nil {
		return nil, -1, err
	}
	if p.Log().Dir().Stalled() {
		return nil, -1, kerr.RequestTimedOut // do not wait for a hung disk
	}
	if offset == -1 {
		// In a queue, the call of RaiseHold below may append copies of delayed messages. The copies must not be deleted,
		// so the high watermark is read before that call.
		offset = p.HighWatermark()
	}
	// If the offset is valid and deletes something, raise the hold as close to the offset as is possible without losing a
	// delayed message.
	if s.opts.RaiseHold != nil && offset > p.LogStartOffset() && offset <= p.HighWatermark() {
		if err = s.opts.RaiseHold(ctx, p, offset); err != nil {
			return nil, -1, err
		}
	}
	if start, err = p.DeleteRecords(offset); err != nil {
		return nil, -1, err
	}
	return p, start, nil
}

// CheckDeletable refuses the topics whose records Kafka does not let clients delete: internal topics, and those whose
// cleanup policy is only compaction. It also refuses two kinds of topic whose records belong to another topic: a view,
// which shows the records of a local topic, and a mirrored topic, which is copied from another cluster.
func (s *Service) CheckDeletable(name string) error {
	if m := s.opts.Metadata.Image().Topic(name); m != nil && m.Internal {
		return kerr.InvalidTopicException
	}
	if t := s.opts.Replicas.Topic([]byte(name)); t != nil {
		c := t.Config()
		isView := c.ViewSource != ""
		isMirror := c.CopiedBy != ""
		onlyCompacted := c.Compact && !c.Delete
		switch {
		case isView:
			return kerr.InvalidTopicException
		case onlyCompacted, isMirror:
			return kerr.PolicyViolation
		}
	}
	return nil
}
