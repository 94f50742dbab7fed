package data

import (
	"time"

	"millrace/net/server"
	"millrace/replication"
	"millrace/segment"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Special timestamps of ListOffsets, with the version each came in.
const (
	latestTimestamp        = -1
	earliestTimestamp      = -2
	maxTimestamp           = -3 // v7, KIP-734
	earliestLocalTimestamp = -4 // v8, KIP-405
	latestTieredTimestamp  = -5 // v9, KIP-1005
	earliestPendingUpload  = -6 // v11, KIP-1023
)

var specialSince = map[int64]int16{
	latestTimestamp: 0, earliestTimestamp: 0, maxTimestamp: 7, earliestLocalTimestamp: 8, latestTieredTimestamp: 9, earliestPendingUpload: 11,
}

// ListOffsets answers look-ups by time, at the granularity of records. It may wait
// for the disk.
func (s *Service) ListOffsets(_ server.Client, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	asked := map[topicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			asked[topicPartition{t.Topic, p.Partition}]++
		}
	}
	for _, t := range req.Topics {
		rt := kmsg.NewListOffsetsResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewListOffsetsResponseTopicPartition()
			rp.Partition, rp.Offset, rp.Timestamp = p.Partition, -1, -1
			if asked[topicPartition{t.Topic, p.Partition}] > 1 { // two answers for one partition could not be told apart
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
	if since, special := specialSince[q.Timestamp]; q.Timestamp < 0 && (!special || req.Version < since) {
		return kerr.UnsupportedVersion
	}
	if err := p.CheckLeaderEpoch(q.CurrentLeaderEpoch); err != nil {
		return err
	}
	bound := boundOf(p, req.IsolationLevel)
	found := segment.TimestampOffset{Timestamp: -1, Offset: -1, LeaderEpoch: -1}
	switch q.Timestamp {
	case latestTimestamp:
		found.Offset, found.LeaderEpoch = bound, p.LeaderEpoch()
	case earliestTimestamp, earliestLocalTimestamp:
		found.Offset = p.LogStartOffset()
		found.LeaderEpoch = p.Log().EpochForOffset(found.Offset)
	case latestTieredTimestamp, earliestPendingUpload: // nothing is tiered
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

// boundOf is the offset that readers of the isolation level may not reach.
func boundOf(p *replication.Partition, isolation int8) int64 {
	if replication.Isolation(isolation) == replication.ReadCommitted {
		return p.LastStableOffset()
	}
	return p.HighWatermark()
}

// commitPatience is how long a look-up waits for the disk to take a record that was just appended: milliseconds, unless it
// stalls.
const commitPatience = 5 * time.Second

// awaitHighWatermark waits until the high watermark reaches offset. The newest record is often one that is on its way to
// the disk: without the wait, a partition that is being written would seem to have none.
func awaitHighWatermark(p *replication.Partition, offset int64) error {
	moved := make(signal, 1)
	p.Watch(moved)
	defer p.Unwatch(moved)
	late := time.NewTimer(commitPatience)
	defer late.Stop()
	for p.HighWatermark() < offset {
		if err := p.Err(); err != nil {
			return err
		}
		select {
		case <-moved:
		case <-late.C:
			return kerr.OffsetNotAvailable // clients ask again
		}
	}
	return nil
}

// signal is a channel that holds a value once a partition it watches has moved.
type signal chan struct{}

// Advanced is called when the high watermark moved or the partition failed.
func (s signal) Advanced(*replication.Partition) {
	select {
	case s <- struct{}{}:
	default:
	}
}
