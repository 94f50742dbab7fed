package group

import (
	"maps"
	"slices"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file deletes committed offsets, on an OffsetDelete request and when their topic has been deleted. In both cases it
// writes tombstones, and removes the offsets from memory once the tombstones are written.

// OffsetDelete handles the OffsetDelete request (key 47, version 0). It calls reply once, when the tombstones are
// written. Offsets of topics that members subscribe to are not deleted.
func (s *Service) OffsetDelete(c server.Client, req *kmsg.OffsetDeleteRequest, reply func(*kmsg.OffsetDeleteResponse)) {
	resp := req.ResponseKind().(*kmsg.OffsetDeleteResponse)
	answer := func(err *kerr.Error) {
		resp.ErrorCode = codeOf(err)
		reply(resp)
	}
	if req.Group == "" {
		answer(kerr.InvalidGroupID)
		return
	}
	sh, g, err := s.lockGroup(req.Group)
	if err != nil {
		answer(err)
		return
	}
	defer sh.Unlock()
	err = s.checkDeletion(g) // fails if g is nil, that is, if the group does not exist
	if err == nil {
		err = g.membership.checkOffsetDelete()
	}
	if err != nil {
		sh.AfterUnlock(func() { answer(err) })
		return
	}
	toDelete := g.fillOffsetDelete(resp, req)
	// The tombstones count against the user's share of the write queue until they are written.
	var tombstoneBytes int64
	for _, tp := range toDelete {
		tombstoneBytes += offsetRecordBytes(g.id, tp.topic)
	}
	var writeQueueShare fair.Holding
	err = s.reserveWriteQueue(&writeQueueShare, c.User(), tombstoneBytes)
	if err != nil {
		sh.AfterUnlock(func() { answer(err) })
		return
	}
	g.deleteOffsets(toDelete, func(err *kerr.Error) {
		s.writeQueueLedger.Release(&writeQueueShare)
		sh.AfterUnlock(func() { answer(err) })
	})
}

// fillOffsetDelete builds the response and returns the partitions that need a tombstone. A partition without an offset is
// not an error, and usually needs none. While any commit of the group is being written, however, it gets a tombstone too,
// because that commit may be about to store an offset for it.
func (g *group) fillOffsetDelete(resp *kmsg.OffsetDeleteResponse, req *kmsg.OffsetDeleteRequest) []topicPartition {
	var toDelete []topicPartition
	for _, t := range req.Topics {
		rt := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
		count, _ := g.sh.svc.opts.Topics.PartitionCount(t.Topic) // 0 for an unknown topic
		for _, p := range t.Partitions {
			rp := kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition}
			tp := topicPartition{t.Topic, p.Partition}
			_, committed := g.offsets[t.Topic][p.Partition]
			commitInFlight := len(g.commitsInFlight) > 0
			switch {
			case p.Partition < 0 || p.Partition >= count:
				rp.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case g.membership.subscribes(t.Topic):
				rp.ErrorCode = kerr.GroupSubscribedToTopic.Code
			case committed || g.pendingOffsets.has(tp) || commitInFlight:
				toDelete = append(toDelete, tp)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		if len(rt.Partitions) > 0 {
			resp.Topics = append(resp.Topics, rt)
		}
	}
	return toDelete
}

// deleteOffsets writes tombstones for the offsets of the given partitions. Once they are written, it removes the offsets
// from memory and calls done. The caller must hold the lock. done runs later, also under the lock.
func (g *group) deleteOffsets(toDelete []topicPartition, done func(*kerr.Error)) {
	g.sh.Append(g.offsetTombstones(toDelete), func(err *kerr.Error) {
		if err == nil {
			for _, tp := range toDelete {
				g.dropOffset(tp.topic, tp.partition)
			}
		}
		done(err)
	})
}

func (g *group) offsetTombstones(toDelete []topicPartition) (records []coordinator.Record) {
	for _, tp := range toDelete {
		records = append(records, offsetTombstone(g.id, tp.topic, tp.partition))
	}
	return records
}

// TopicsDeleted deletes the offsets committed for topics that were deleted. It does not wait for the tombstones to be
// written. It makes one pass over the groups for all topics.
func (s *Service) TopicsDeleted(names ...string) {
	s.topicDeletionCount.Add(1) // tells the commits in progress to look their topics up again
	if slices.Contains(names, OffsetsTopic) {
		// All groups are gone with __consumer_offsets, so unload the shards. The next FindCoordinator recreates the topic.
		s.Refresh()
	}
	deleted := make(map[string]struct{}, len(names))
	for _, name := range names {
		deleted[name] = struct{}{}
	}
	for sh := range s.EachLocked {
		switch sh.State() {
		case coordinator.NotLeader: // the broker that loads the partition next looks for orphaned offsets
		case coordinator.Active:
			for _, g := range sh.groups {
				g.deleteOrphanedOffsets(deleted)
			}
		default: // the groups are not loaded yet; shard.Activated deletes the offsets
			maps.Copy(sh.deletedTopicNames, deleted)
		}
	}
}

// deleteOrphanedOffsets deletes the group's offsets of topics that no longer exist. Otherwise a new topic of the same
// name could be consumed from those offsets. deleted names the topics that are known to have been deleted lately.
func (g *group) deleteOrphanedOffsets(deleted map[string]struct{}) {
	remove := func(toDelete []topicPartition) {
		if len(toDelete) > 0 && !g.deleting && !g.dead {
			g.deleteOffsets(toDelete, func(*kerr.Error) {}) // after a failure, the next load finds the offsets again
		}
	}
	// For the partitions in missing, no topic has the name now. For those in replaced, a new topic has taken the name.
	missing, replaced := g.orphanedOffsets(deleted)
	remove(missing)
	if len(replaced) > 0 {
		// A tombstone would also delete a commit for the new topic that is being written. Wait until the group has no
		// commit in flight, and then look again.
		g.whenIdle(func() {
			_, replaced := g.orphanedOffsets(deleted)
			remove(replaced)
		})
	}
}

// orphanedOffsets returns the partitions whose offsets belong to a deleted topic, in two lists:
//   - missing: no topic has the name now.
//   - replaced: a new topic has taken the name.
//
// An offset usually stores its topic's ID, which shows whether the topic was replaced. An offset without a topic ID counts
// as replaced if its topic's name is in deleted. That test is less reliable, because a deletion can be reported after the
// group has committed offsets for the new topic.
//
// A tombstone deletes both the committed and the pending offsets of a partition. A partition therefore counts as replaced
// only if none of those offsets is for the current topic.
func (g *group) orphanedOffsets(deleted map[string]struct{}) (missing, replaced []topicPartition) {
	for tp := range g.storedPartitions {
		id, exists := g.sh.svc.opts.Topics.TopicID(tp.topic)
		if !exists {
			missing = append(missing, tp)
			continue
		}
		_, wasDeleted := deleted[tp.topic]
		isForCurrentTopic := func(o offset) bool {
			assumedCurrent := o.topicID == [16]byte{} && !wasDeleted
			return o.topicID == id || assumedCurrent
		}
		if o, ok := g.offsets[tp.topic][tp.partition]; ok && isForCurrentTopic(*o) {
			continue
		}
		if slices.ContainsFunc(g.pendingOffsets[tp], func(p pendingOffset) bool { return isForCurrentTopic(p.offset) }) {
			continue
		}
		replaced = append(replaced, tp)
	}
	return missing, replaced
}
