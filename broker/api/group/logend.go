package group

// A topic with retention.consumed.groups, such as a queue, deletes its records once the groups named in that config have
// consumed them. This file protects such a topic from a commit beyond the log end.
//
// If a named group commits offset 500 in a log that ends at 100, the records 100 to 499 count as consumed as soon as they
// arrive, and are deleted unread. The partition's leader looks for such offsets too, but by its next check the log may have grown
// past 500. The coordinator therefore compares each commit of a named group with the log before it stores the commit.
//
// The log end here is the high watermark. No consumer has read further, and a failover can replace the records above it.

import (
	"context"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/broker/meta"
)

// leaderQueryTimeout bounds the wait for the answer of a partition's leader. It is short, because a client's heartbeats wait
// behind its commits on the same connection.
const leaderQueryTimeout = time.Second

// placement is the result of comparing an offset with the end of its log.
type placement int8

const (
	notCompared placement = iota
	withinLog
	beyondLog
)

// compareWithLogEnds sets the placement of each offset of c whose topic names the group in retention.consumed.groups. An
// offset stays notCompared if the partition's leader has to be asked and does not answer. The placement takes effect when
// the commit is stored (setLineages in truncation.go):
//
//   - An offset that is beyondLog is stored with a mark, NoLogEpoch, so that the topic does not count it as progress.
//   - An offset that is notCompared gets an error that clients retry, unless the log end does not matter for it, as when
//     it is committed again unchanged.
//
// compareWithLogEnds blocks while it asks leaders. Waiting on the caller's goroutine keeps the requests of a connection in
// order.
func (s *Service) compareWithLogEnds(c *commit) {
	// Two kinds of commits come from brokers, and have only offsets within the log: those with which the leader of a queue
	// moves a group, and those that a mirror has copied from another cluster.
	fromMirror := c.copy != nil
	if c.fromQueueLeader || fromMirror {
		return
	}

	// Compare with the high watermark of this broker's replica first. An offset up to that watermark is within the log. A
	// higher offset may be within the log too: the watermark can lag, and is 0 if the broker has no replica in sync. For a
	// higher offset, the partition's leader is therefore asked.
	im := s.opts.Image()
	requests := coordinator.OffsetQueries{}
	asked := map[topicPartition]bool{}
	for i := range c.offsets {
		o := &c.offsets[i]
		t := im.TopicByID(o.topicID)
		if !t.KeepsFor(c.req.Group) || t.Partition(o.partition) == nil { // the topic does not name the group, or has no such partition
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

	// Ask all leaders at once. The end is -1 for a partition that was not asked for, or whose leader has not answered.
	ctx, cancel := context.WithTimeout(context.Background(), leaderQueryTimeout)
	defer cancel()
	ends := requests.Ask(ctx, s.opts.Call)
	for i := range c.offsets {
		o := &c.offsets[i]
		end := ends.Offset(meta.TopicPartition{Topic: o.topicPartition.topic, Partition: o.partition})
		switch {
		case end < 0: // the placement stays as it is
		case o.offset.offset > end:
			o.placement = beyondLog
		default:
			o.placement = withinLog
		}
	}
}
