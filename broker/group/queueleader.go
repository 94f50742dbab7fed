package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wire"
)

// nodeTag is the tagged field that marks the requests of a queue's leader to a group coordinator.
const nodeTag = 10100

// nodeField returns the value of nodeTag, or nil if the request has none or does not come from a node.
func nodeField(c server.Client, tags *kmsg.Tags) []byte {
	if tags.Len() == 0 || c.User() != fair.Node {
		return nil
	}
	return wire.TaggedField(tags, nodeTag)
}

// NewRaiseRequest returns a commit that moves a group's existing offset forward, even if the group has members. It needs
// meta.QueueLevel. It fails with UNSTABLE_OFFSET_COMMIT if the group's own commit is, or may be, at least as high.
func NewRaiseRequest(group string, topic meta.ID, partition int32, offset int64, leaderEpoch int32) *kmsg.OffsetCommitRequest {
	req := &kmsg.OffsetCommitRequest{Version: 10, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		TopicID: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: leaderEpoch}},
	}}}
	req.UnknownTags.Set(nodeTag, []byte{1})
	return req
}

// checkRaise is checkCommit for NewRaiseRequest and NewRewindRequest. The offsets keep their metadata and lineage. g may be nil.
// The later record in the log wins, so a raise must not follow a commit that is being written or is part of a transaction.
func (g *group) checkRaise(c *commit) *kerr.Error {
	if g == nil {
		return kerr.GroupIDNotFound
	}
	rewind, rewinds := rewindOf(c.req)
	for i := range c.offsets {
		o := &c.offsets[i]
		stored := g.offsets[o.topicPartition.topic][o.partition]
		if stored == nil || g.pendingOffsets.has(o.topicPartition) || g.isWriting(o.topicPartition) || !rewinds && stored.offset >= o.offset.offset {
			return kerr.UnstableOffsetCommit
		}
		o.metadata, o.lineage = stored.metadata, stored.lineage
		if !rewinds {
			continue
		}
		if err := g.checkRewind(rewind, o, stored); err != nil {
			return err
		}
	}
	c.user = g.usage.bytes.User
	return nil
}

func (g *group) isWriting(tp topicPartition) bool {
	return slices.ContainsFunc(g.writing, func(c *commit) bool {
		return slices.ContainsFunc(c.offsets, func(o commitOffset) bool { return o.topicPartition == tp })
	})
}

// NewStartRequest returns a request that gives a share group state in the partitions of a topic that have none, as a first
// member would. It needs meta.QueueLevel. It fails with GROUP_ID_NOT_FOUND if the group has another type, or does not
// exist and create is false.
func NewStartRequest(group, topic string, create bool) *kmsg.AlterShareGroupOffsetsRequest {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	req.UnknownTags.Set(nodeTag, append(kbin.AppendBool(nil, create), topic...))
	return req
}

// startShareGroup serves NewStartRequest, given its tagged field.
func (s *Service) startShareGroup(id string, field []byte, done func(*kerr.Error)) {
	create, topic := field[0] != 0, string(field[1:])
	if s.checkShareGroups() != nil {
		done(kerr.GroupIDNotFound)
		return
	}
	sh, base, err := s.lockGroup(id)
	if err != nil {
		done(err)
		return
	}
	defer sh.Unlock()
	answer := func(err *kerr.Error) { sh.AfterUnlock(func() { done(err) }) }
	if base == nil && create {
		var r *refusal
		if base, r = sh.admitGroup(fair.Node, id); r != nil {
			answer(r.err)
			return
		}
		defer base.removeIfUnused()
		base.convert(newShareGroup(base))
	}
	g, r := membershipAs[*shareGroup](base, id, ShareType)
	if r != nil {
		answer(r.err)
		return
	}
	g.start(topic, answer)
}

func (g *shareGroup) start(topic string, done func(*kerr.Error)) {
	if g.deleting || g.operation != noOperation || !g.isNamedBy(topic) {
		done(kerr.CoordinatorLoadInProgress)
		return
	}
	topics := g.uninitialized(slices.Values([]string{topic}))
	if len(topics) == 0 {
		done(nil)
		return
	}
	g.mark(groupPart | assignmentPart) // the group may be new
	g.operation = initializing
	g.setState(topics, func(err *kerr.Error) {
		g.initialized(topics, err)
		done(cmp.Or(err, topics[0].err()))
	})
}
