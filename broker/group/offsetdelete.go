package group

import (
	"maps"
	"slices"

	"millrace/broker/coordinator"
	"millrace/net/server"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetDelete (key 47, version 0). reply is called once, when the offsets are
// gone from the disk. Offsets of topics that members consume stay.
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
	sh, g, err := s.existing(req.Group)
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
		err = kerr.NonEmptyGroup // what its members consume cannot be known
	}
	if err != nil {
		sh.after(func() { refuse(err) })
		return
	}
	gone := g.fillOffsetDelete(resp, req)
	g.deleteOffsets(gone, func(err *kerr.Error) {
		if err != nil {
			sh.after(func() { refuse(err) })
			return
		}
		sh.after(func() { reply(resp) })
	})
}

// fillOffsetDelete lays out the response and says which offsets are to go.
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

// deleteOffsets writes tombstones for offsets, takes the offsets away when they
// are written, then calls done. All under the lock; done always later.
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

// TopicsDeleted says that topics are gone: so are the offsets committed for them. It
// does not wait for that to be written. One pass over the groups serves all topics.
func (s *Service) TopicsDeleted(names ...string) {
	s.deletions.Add(1)
	if slices.Contains(names, OffsetsTopic) { // with all groups; the next client that looks for its coordinator has it made anew
		if all := s.shards.Swap(nil); all != nil {
			for _, sh := range *all {
				sh.giveUp()
			}
		}
		return
	}
	deleted := make(map[string]struct{}, len(names))
	for _, name := range names {
		deleted[name] = struct{}{}
	}
	for _, sh := range s.all() {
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

// dropOrphans removes, once the group is loaded, the offsets of topics that are gone: deleted meanwhile, or right before the
// process ended. A topic that is made anew under the name would be read from there.
func (g *group) dropOrphans() {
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
