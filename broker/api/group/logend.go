package group

// An offset beyond the log end looks plausible once the log has grown past it, so the leader's next check may come too late. A commit
// for a topic that keeps its records for the group is therefore compared with the log before it is stored.
//
// The end is the high watermark. No consumer has read further, and a failover can replace the records above it.

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// logEndWait is short, because the heartbeats of a connection wait behind its commits.
const logEndWait = time.Second

// placement is the result of comparing an offset with the end of its log.
type placement int8

const (
	notCompared placement = iota
	withinLog
	beyondLog
)

// compareWithLogEnds sets the placements of c. If a local replica does not have an offset, it blocks until the leader has answered.
// Waiting on the caller's goroutine keeps the requests of a connection in order.
func (s *Service) compareWithLogEnds(c *commit) {
	if c.raises || c.copy != nil || s.opts.Image == nil { // leaders and copiers choose offsets in the log
		return
	}
	const latest = -1
	im := s.opts.Image()
	requests, asked := map[int32]*kmsg.ListOffsetsRequest{}, map[topicPartition]bool{}
	for i := range c.offsets {
		o := &c.offsets[i]
		t := im.TopicByID(o.topicID)
		if !t.KeepsFor(c.req.Group) || !hasPartition(t, o.partition) {
			continue
		}
		switch p := &t.Partitions[o.partition]; {
		case o.offset.offset <= s.opts.HighWatermark(t, o.partition):
			o.placement = withinLog
		case p.Leader >= 0 && !asked[o.topicPartition]:
			asked[o.topicPartition] = true
			requests[p.Leader] = addOffsetQuery(requests[p.Leader], o.topicPartition, p.LeaderEpoch, latest)
		}
	}
	if len(requests) == 0 {
		return
	}
	ends := s.listOffsets(requests)
	for i := range c.offsets {
		o := &c.offsets[i]
		if end, known := ends[o.topicPartition]; known && o.offset.offset > end {
			o.placement = beyondLog
		} else if known {
			o.placement = withinLog
		}
	}
}

// addOffsetQuery adds a partition to req, which may be nil.
func addOffsetQuery(req *kmsg.ListOffsetsRequest, tp topicPartition, leaderEpoch int32, timestamp int64) *kmsg.ListOffsetsRequest {
	if req == nil {
		req = &kmsg.ListOffsetsRequest{Version: 7, ReplicaID: -1}
	}
	partitions := []kmsg.ListOffsetsRequestTopicPartition{{Partition: tp.partition, CurrentLeaderEpoch: leaderEpoch, Timestamp: timestamp}}
	req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.topic, Partitions: partitions})
	return req
}

// listOffsets sends each request to its broker, and returns the offsets that arrive within logEndWait.
func (s *Service) listOffsets(requests map[int32]*kmsg.ListOffsetsRequest) map[topicPartition]int64 {
	answers := make(chan []kmsg.ListOffsetsResponseTopic, len(requests))
	for node, req := range requests {
		s.opts.Call(node, req, func(resp kmsg.Response, err error) {
			if err != nil {
				answers <- nil
				return
			}
			answers <- resp.(*kmsg.ListOffsetsResponse).Topics
		})
	}
	found, timeout := map[topicPartition]int64{}, time.After(logEndWait)
	for range len(requests) {
		var topics []kmsg.ListOffsetsResponseTopic
		select {
		case topics = <-answers:
		case <-timeout:
			return found
		}
		for _, t := range topics {
			for _, p := range t.Partitions {
				if p.ErrorCode == 0 {
					found[topicPartition{t.Topic, p.Partition}] = p.Offset
				}
			}
		}
	}
	return found
}
