package group

import (
	"maps"
	"slices"

	"millrace/broker/coordinator"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetDelete handles the OffsetDelete request (key 47, version 0). It calls reply once, when the tombstones are
// written. Offsets of topics that members subscribe to are not deleted.
func (s *Service) OffsetDelete(_ server.Client, req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse)) {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	refuse := func(err *kerr.Error) {
		resp.ErrorCode = err.Code
		reply(resp)
	}
	if req.Group == "" {
		refuse(kerr.InvalidGroupID)
		return
	}
	sh, g, err := s.lockGroup(req.Group)
	if err != nil {
		refuse(err)
		return
	}
	defer sh.unlock()
	switch {
	case g == nil:
		err = kerr.GroupIDNotFound
	case g.deleting:
		err = kerr.CoordinatorNotAvailable
	case g.state != Empty && g.protocolType != consumerProtocol:
		err = kerr.NonEmptyGroup // the subscriptions of its members are unknown
	}
	if err != nil {
		sh.afterUnlock(func() { refuse(err) })
		return
	}
	gone := g.fillOffsetDelete(resp, req)
	g.deleteOffsets(gone, func(err *kerr.Error) {
		if err != nil {
			sh.afterUnlock(func() { refuse(err) })
			return
		}
		sh.afterUnlock(func() { reply(resp) })
	})
}

// fillOffsetDelete builds the response and returns the offsets to delete.
func (g *group) fillOffsetDelete(resp *kmsg.OffsetDeleteResponse, req *kmsg.OffsetDeleteRequest) []topicPartition {
	var gone []topicPartition
	for _, t := range req.Topics {
		rt := kmsg.NewOffsetDeleteResponseTopic()
		rt.Topic = t.Topic
		count, _ := g.sh.svc.opts.Topics.PartitionCount(t.Topic)
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetDeleteResponseTopicPartition()
			rp.Partition = p.Partition
			_, committed := g.offsets[t.Topic][p.Partition]
			switch {
			case p.Partition < 0 || p.Partition >= count:
				rp.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case g.subscribes(t.Topic):
				rp.ErrorCode = kerr.GroupSubscribedToTopic.Code
			case committed || g.committing > 0:
				gone = append(gone, topicPartition{t.Topic, p.Partition})
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return gone
}

// deleteOffsets writes tombstones for offsets. Once they are written, it removes the offsets from memory and calls
// done. The caller must hold the lock. done runs later, also under the lock.
func (g *group) deleteOffsets(gone []topicPartition, done func(*kerr.Error)) {
	records := make([]coordinator.Record, len(gone))
	for i, tp := range gone {
		records[i] = offsetTombstone(g.id, tp.topic, tp.partition)
	}
	g.sh.append(records, func(err *kerr.Error) {
		if err == nil {
			for _, tp := range gone {
				g.dropOffset(tp.topic, tp.partition)
			}
		}
		done(err)
	})
}

// TopicsDeleted deletes the offsets committed for topics that were deleted. It does not wait for the tombstones to be
// written. It makes one pass over the groups for all topics.
func (s *Service) TopicsDeleted(names ...string) {
	s.deletions.Add(1)
	if slices.Contains(names, OffsetsTopic) { // all groups are gone; the next FindCoordinator recreates the topic
		if all := s.shards.Swap(nil); all != nil {
			for _, sh := range *all {
				sh.resign()
			}
		}
		return
	}
	deleted := make(map[string]struct{}, len(names))
	for _, name := range names {
		deleted[name] = struct{}{}
	}
	for _, sh := range s.allShards() {
		sh.lock()
		switch sh.state {
		case active:
			for _, g := range sh.groups {
				g.topicsDeleted(func(topic string) bool {
					_, ok := deleted[topic]
					return ok
				})
			}
		case loading, loaded, failed:
			maps.Copy(sh.deleted, deleted)
		}
		sh.unlock()
	}
}

// deleteOrphanedOffsets deletes a loaded group's offsets for topics that were deleted during the load, or just before
// the previous process ended. Otherwise a new topic of the same name would be consumed from those offsets.
func (g *group) deleteOrphanedOffsets() {
	g.topicsDeleted(func(topic string) bool {
		_, there := g.sh.svc.opts.Topics.PartitionCount(topic)
		_, deleted := g.sh.deleted[topic]
		return deleted || !there
	})
}

func (g *group) topicsDeleted(deleted func(topic string) bool) {
	var gone []topicPartition
	for topic, partitions := range g.offsets {
		if !deleted(topic) {
			continue
		}
		for p := range partitions {
			gone = append(gone, topicPartition{topic, p})
		}
	}
	if len(gone) > 0 && !g.deleting {
		g.deleteOffsets(gone, func(*kerr.Error) {})
	}
}
