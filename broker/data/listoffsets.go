package data

import (
	"time"

	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Special timestamps of ListOffsets.
const (
	latestTimestamp        = -1
	earliestTimestamp      = -2
	maxTimestamp           = -3 // v7, KIP-734
	earliestLocalTimestamp = -4 // v8, KIP-405
	latestTieredTimestamp  = -5 // v9, KIP-1005
	earliestPendingUpload  = -6 // v11, KIP-1023
)

// specialTimestampVersions gives the request version that introduced each special timestamp.
var specialTimestampVersions = map[int64]int16{
	latestTimestamp: 0, earliestTimestamp: 0, maxTimestamp: 7, earliestLocalTimestamp: 8, latestTieredTimestamp: 9, earliestPendingUpload: 11,
}

// ListOffsets finds the offsets of records by timestamp. It may wait for the disk.
func (s *Service) ListOffsets(_ server.Client, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	mentions := map[topicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			mentions[topicPartition{t.Topic, p.Partition}]++
		}
	}
	for _, t := range req.Topics {
		rt := kmsg.NewListOffsetsResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewListOffsetsResponseTopicPartition()
			rp.Partition, rp.Offset, rp.Timestamp = p.Partition, -1, -1
			if mentions[topicPartition{t.Topic, p.Partition}] > 1 { // the client could not tell two results for one partition apart
				rp.ErrorCode = kerr.InvalidRequest.Code
			} else {
				rp.ErrorCode = ErrorCode(s.listOffset(req, t.Topic, p, &rp))
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

func (s *Service) listOffset(req *kmsg.ListOffsetsRequest, name string, q kmsg.ListOffsetsRequestTopicPartition, out *kmsg.ListOffsetsResponseTopicPartition) error {
	p, err := s.replicas.Lookup(name, q.Partition)
	if err != nil {
		return err
	}
	if since, special := specialTimestampVersions[q.Timestamp]; q.Timestamp < 0 && (!special || req.Version < since) {
		return kerr.UnsupportedVersion
	}
	if err := p.CheckLeaderEpoch(q.CurrentLeaderEpoch); err != nil {
		return err
	}
	if needsDisk := q.Timestamp >= 0 || q.Timestamp == maxTimestamp; needsDisk && p.Log().Dir().Stalled() {
		return kerr.RequestTimedOut
	}
	bound := boundOf(p, req.IsolationLevel)
	found := segment.TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	switch q.Timestamp {
	case latestTimestamp:
		found.Offset, found.LeaderEpoch = bound, p.LeaderEpoch()
	case earliestTimestamp, earliestLocalTimestamp:
		found.Offset = p.Offsets().LogStart
		found.LeaderEpoch = p.Log().EpochForOffset(found.Offset)
	case latestTieredTimestamp, earliestPendingUpload: // there is no tiered storage
	case maxTimestamp:
		if found, err = p.Log().MaxTimestamp(); err == nil && found.Offset >= bound {
			err = awaitHighWatermark(p, found.Offset+1)
			bound = boundOf(p, req.IsolationLevel)
		}
	default:
		found, err = p.Log().OffsetForTimestamp(q.Timestamp)
	}
	if err != nil {
		return err
	}
	if q.Timestamp >= 0 || q.Timestamp == maxTimestamp {
		if found.Offset >= bound { // not visible yet
			found = segment.TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
		}
	}
	out.Offset, out.Timestamp, out.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	if out.LeaderEpoch < 0 && found.Offset >= 0 {
		out.LeaderEpoch = p.LeaderEpoch()
	}
	return nil
}

// boundOf returns the first offset that a consumer with the given isolation level may not see.
func boundOf(p *replication.Partition, isolation int8) int64 {
	if replication.Isolation(isolation) == replication.ReadCommitted {
		return p.LastStableOffset()
	}
	return p.HighWatermark()
}

// maxCommitWait is how long ListOffsets waits for a record that has just been appended to be committed. That normally
// takes milliseconds.
const maxCommitWait = 5 * time.Second

// awaitHighWatermark waits until the high watermark reaches offset. The record with the largest timestamp is often
// still being written. Without the wait, a busy partition would appear to have no such record.
func awaitHighWatermark(p *replication.Partition, offset int64) error {
	moved := make(signal, 1)
	p.Watch(moved)
	defer p.Unwatch(moved)
	late := time.NewTimer(maxCommitWait)
	defer late.Stop()
	for p.HighWatermark() < offset {
		if err := p.Err(); err != nil {
			return err
		}
		select {
		case <-moved:
		case <-late.C:
			return kerr.OffsetNotAvailable // clients retry
		}
	}
	return nil
}

// signal is a Watcher that wakes a goroutine.
type signal chan struct{}

// Advanced implements replication.Watcher.
func (s signal) Advanced(*replication.Partition) {
	select {
	case s <- struct{}{}:
	default:
	}
}
