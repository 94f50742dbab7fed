package group

// An offset beyond the log end looks plausible once the log has grown past it, so the leader's next check may come too late. A commit
// for a topic that keeps its records for the group is therefore compared with the log before it is stored.
//
// The end is the high watermark. No consumer has read further, and a failover can replace the records above it.

import (
	"context"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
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
	if c.raises || c.copy != nil { // leaders and copiers choose offsets in the log
		return
	}
	im := s.opts.Image()
	requests, asked := coordinator.OffsetQueries{}, map[topicPartition]bool{}
	for i := range c.offsets {
		o := &c.offsets[i]
		t := im.TopicByID(o.topicID)
		if !t.KeepsFor(c.req.Group) || t.Partition(o.partition) == nil {
			continue
		}
		switch p := &t.Partitions[o.partition]; {
		case o.offset.offset <= s.opts.HighWatermark(t, o.partition):
			o.placement = withinLog
		case p.Leader >= 0 && !asked[o.topicPartition]:
			asked[o.topicPartition] = true
			requests.Add(meta.TopicPartition{Topic: t.Name, Partition: o.partition}, p.Leader, p.LeaderEpoch, coordinator.LatestTimestamp)
		}
	}
	if len(requests) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), logEndWait)
	defer cancel()
	ends := requests.Ask(ctx, s.opts.Call)
	for i := range c.offsets {
		o := &c.offsets[i]
		end := ends.Offset(meta.TopicPartition{Topic: o.topicPartition.topic, Partition: o.partition})
		if known := end >= 0; known && o.offset.offset > end {
			o.placement = beyondLog
		} else if known {
			o.placement = withinLog
		}
	}
}
