package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/base/naming"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wire"
)

// This file has the requests with which the leader of a partition changes a group's position, and the code that serves them
// on the group coordinator. Each is one of Kafka's requests with the tagged field nodeTag.
//
// Most are for queues. A queue is a topic that deletes a record once the groups in its retention.consumed.groups have
// consumed it. Two requests are an OffsetCommit, which checkLeaderCommit checks:
//
//   - NewRaiseRequest moves a group past records of a queue that nobody can receive.
//   - NewRewindRequest (truncation.go) moves a group back after an unclean election.
//
// The other two are an AlterShareGroupOffsets, which startShareGroup serves. They create share state: the position of a share
// group (KIP-932) in one partition. A share coordinator stores that state. The group coordinator only lists the partitions
// that have it, which are called initialized.
//
//   - NewStartRequest gives a share group its first position in a queue.
//   - NewRecreateRequest replaces state that a share coordinator has lost. It applies to any topic.

// nodeTag is the tagged field that marks the requests of a partition's leader to a group coordinator.
const nodeTag = 10100

// nodeField returns the value of a tagged field, or nil if the request has none or does not come from a node.
// A request with such a field bypasses the checks that apply to clients, so the field is ignored if a client sends it.
func nodeField(c server.Client, tags *kmsg.Tags, tag uint32) []byte {
	if tags.Len() == 0 || c.User() != fair.Node {
		return nil
	}
	return wire.TaggedField(tags, tag)
}

// NewRaiseRequest returns a commit that moves a group's existing committed offset forward, even if the group has members.
// The commit fails with UNSTABLE_OFFSET_COMMIT if the group has no committed offset, if that offset is already at least
// as high, or if another commit for the partition is under way.
func NewRaiseRequest(group string, topic meta.ID, partition int32, offset int64, leaderEpoch int32) *kmsg.OffsetCommitRequest {
	req := &kmsg.OffsetCommitRequest{Version: 10, Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		TopicID: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset, LeaderEpoch: leaderEpoch}},
	}}}
	// Only the presence of the tag matters. NewRewindRequest uses the same tag, and is told apart by its longer value.
	req.UnknownTags.Set(nodeTag, []byte{1})
	return req
}

// checkLeaderCommit replaces the usual checks for a raise or a rewind. It returns the error that rejects the commit, or nil.
// g is nil if the group does not exist.
//
// checkLeaderCommit also completes the commit's offsets. Each inherits the metadata and the lineage of the stored offset.
// The lineage says to which leader's log an offset refers (truncation.go). For a rewind, checkRewind may then change both.
func (g *group) checkLeaderCommit(c *commit) *kerr.Error {
	if g == nil {
		return kerr.GroupIDNotFound
	}
	rewind, isRewind := rewindOf(c.req)
	for i := range c.offsets {
		o := &c.offsets[i]
		stored := g.offsets[o.topicPartition.topic][o.partition]
		// The new offset is compared only with the stored one. So refuse it while another commit is being written or is
		// pending in a transaction: it would come later in the log, and would replace even a higher offset of that commit.
		if stored == nil || g.pendingOffsets.has(o.topicPartition) || g.hasCommitInFlight(o.topicPartition) {
			return kerr.UnstableOffsetCommit
		}
		if !isRewind && stored.offset >= o.offset.offset { // a raise must move the offset forward
			return kerr.UnstableOffsetCommit
		}
		o.metadata, o.lineage = stored.metadata, stored.lineage
		if !isRewind {
			continue
		}
		if err := g.checkRewind(rewind, o, stored); err != nil {
			return err
		}
	}
	c.user = g.usage.bytes.User // the group keeps its owner
	return nil
}

// hasCommitInFlight reports whether a commit for the partition is being written.
func (g *group) hasCommitInFlight(tp topicPartition) bool {
	return slices.ContainsFunc(g.commitsInFlight, func(c *commit) bool {
		return slices.ContainsFunc(c.offsets, func(o commitOffset) bool { return o.topicPartition == tp })
	})
}

// NewStartRequest returns a request that creates a share group's state in those partitions of a topic in which it has none,
// as the group's first member would. If create is set, a missing group is created. The request fails with
// GROUP_ID_NOT_FOUND if the group is not a share group, or if it is missing and create is false.
//
// The tagged field holds create in one byte, followed by the topic's name.
func NewStartRequest(group, topic string, create bool) *kmsg.AlterShareGroupOffsetsRequest {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group}
	req.UnknownTags.Set(nodeTag, append(kbin.AppendBool(nil, create), topic...))
	return req
}

// NewRecreateRequest returns a request that creates a share group's state in a partition whose share coordinator has none,
// although the group lists the partition as initialized. It fails with GROUP_ID_NOT_FOUND if the group does not list the
// partition.
//
// The request is a NewStartRequest without a topic name, plus the one partition in Topics. A coordinator running Millrace
// 1.0.0 ignores Topics, and fails the request for lack of a topic name.
func NewRecreateRequest(group, topic string, partition int32, startOffset int64) *kmsg.AlterShareGroupOffsetsRequest {
	const noTopic, create = "", false
	req := NewStartRequest(group, noTopic, create)
	req.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: partition, StartOffset: startOffset}},
	}}
	return req
}

// startShareGroup serves NewStartRequest and NewRecreateRequest. field is the value of nodeTag, and must not be empty.
// done runs without the lock.
func (s *Service) startShareGroup(req *kmsg.AlterShareGroupOffsetsRequest, field []byte, done func(*kerr.Error)) {
	id := req.GroupID
	create := field[0] != 0
	topic := string(field[1:])
	// A redrive group only tracks which dead letters have been sent back or discarded, so it gets no share state.
	if ShareType.checkEnabled(s.opts.Image()) != nil || naming.IsRedriveGroup(id) {
		done(kerr.GroupIDNotFound)
		return
	}
	refused := func(r *refusal) { done(r.err) }
	withShareGroup(s, fair.Node, id, create, refused, func(g *shareGroup) {
		answer := func(err *kerr.Error) { g.sh.AfterUnlock(func() { done(err) }) }
		switch {
		case g.operation != noOperation: // only one operation on the share state may run at a time
			answer(kerr.CoordinatorLoadInProgress)
		case len(req.Topics) == 1 && len(req.Topics[0].Partitions) == 1: // only NewRecreateRequest sets Topics
			g.recreate(g.image().Topic(req.Topics[0].Topic), req.Topics[0].Partitions[0], answer)
		default:
			g.start(topic, answer)
		}
	})
}

// recreate serves NewRecreateRequest: it has the share coordinator initialize a partition that the group already lists.
func (g *shareGroup) recreate(topic *meta.Topic, p kmsg.AlterShareGroupOffsetsRequestTopicPartition, done func(*kerr.Error)) {
	if topic == nil || !g.stored[topic.ID].isInitialized(p.Partition) {
		done(kerr.GroupIDNotFound)
		return
	}
	calls := &topicCalls{topic: topic} // collects the calls to share coordinators, one for each partition
	calls.add(g.id, p.Partition, p.StartOffset)
	g.operation = initializing
	const stateEpoch = 0 // below every group epoch, so the call cannot replace state that the group has set meanwhile
	g.callInitialize([]*topicCalls{calls}, stateEpoch, func(err *kerr.Error) {
		g.endOperation()
		done(cmp.Or(err, calls.err()))
	})
}

// start serves NewStartRequest: it has the share coordinators initialize the topic's partitions that the group does not
// list yet, and then lists them.
func (g *shareGroup) start(topic string, done func(*kerr.Error)) {
	// The sender asks only for a group that the topic lists in retention.consumed.groups. If this broker's metadata does
	// not list it, one of the two brokers is behind, so the error is one that can be retried.
	if !g.isNamedBy(topic) {
		done(kerr.CoordinatorLoadInProgress)
		return
	}
	topics := g.planInitialization(slices.Values([]string{topic}))
	if len(topics) == 0 {
		done(nil)
		return
	}
	g.mark(groupPart | assignmentPart) // writes the group's own records, which a new group does not have yet
	g.operation = initializing
	g.setState(topics, func(err *kerr.Error) {
		g.finishInitialization(topics, err) // lists the partitions that now have state, and calls endOperation
		done(cmp.Or(err, topics[0].err()))
	})
}
