package group

import (
	"slices"
	"time"
	"unicode/utf16"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
	"millrace/net/server"
	"millrace/net/wait"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file has the path of an offset commit:
//
//  1. beginCommit resolves the topics and locks the group's shard.
//  2. checkCommit checks the sender against the group.
//  3. commitChecked checks each offset and reserves memory.
//  4. writeCommit appends the records.
//  5. applyCommit makes the offsets visible once they are written.
//  6. endCommit (commitqueue.go) sends the reply.
//
// A partition that fails on the way gets its error in the response and is removed from commit.offsets.
//
// TxnOffsetCommit takes the same path. So do two kinds of commits that nodes of the cluster send. Each is marked with a tagged
// field, which nodeField ignores if the sender is not a node:
//
//   - copyTag: a mirror, which copies topics from another cluster, also copies the offsets of their groups.
//   - nodeTag: the leader of a queue's partition moves a group forward or back. A queue is a topic that deletes the records
//     that its groups have consumed; see "Queues" in doc.go.

// OffsetCommit handles the OffsetCommit request (key 8, versions 2-10; version 10 uses topic IDs). It calls reply once,
// when the offsets are written and visible or the commit has failed.
func (s *Service) OffsetCommit(client server.Client, req *kmsg.OffsetCommitRequest, reply func(*kmsg.OffsetCommitResponse)) {
	if field := nodeField(client, &req.UnknownTags, copyTag); field != nil { // from a mirror
		s.serveCopy(req, field, reply)
		return
	}
	fromQueueLeader := nodeField(client, &req.UnknownTags, nodeTag) != nil
	c := &commit{user: client.User(), req: req, reply: reply, fromQueueLeader: fromQueueLeader}
	if sh := s.beginCommit(c); sh != nil {
		defer sh.Unlock()
		sh.commit(c)
	}
}

// beginCommit resolves the topics of a commit, starts its timeout and returns the group's shard, locked. It returns nil if it
// has answered the commit instead. For a commit in a queue it may block, while compareWithLogEnds asks the partition's leader
// for the log end offset.
func (s *Service) beginCommit(c *commit) *shard {
	c.resp = c.req.ResponseKind().(*kmsg.OffsetCommitResponse)
	c.topicDeletionsSeen = s.topicDeletionCount.Load()
	c.resolve(s.opts.Topics)
	if c.producer != nil && c.req.Group == "" { // only TxnOffsetCommit refuses the empty group ID
		c.fail(kerr.InvalidGroupID)
		c.offsets = nil
	}
	if len(c.offsets) == 0 {
		c.reply(c.resp) // nothing to commit, so do not create the group
		return nil
	}
	s.compareWithLogEnds(c)
	sh, err := s.lockShard(c.user, c.req.Group)
	if err != nil {
		c.fail(err)
		c.reply(c.resp)
		return nil
	}
	sh.commits.push(sh, c) // starts the timeout
	return sh
}

// commit checks c against the state of its group, and writes the offsets that pass.
func (sh *shard) commit(c *commit) {
	g, err := sh.checkCommit(c)
	if err != nil {
		sh.endCommit(c, err)
		return
	}
	sh.commitChecked(g, c)
}

// commitChecked writes the offsets of a commit that its group accepts.
func (sh *shard) commitChecked(g *group, c *commit) {
	c.prepare(sh.svc)
	// After an unclean election, an offset may name other records than before, and a queue must not delete those unread. So
	// each offset is stored with its lineage, which tells to which leader epoch's log it refers (truncation.go).
	g.setLineages(c)
	err := g.reserveCommit(c)
	if err != nil || len(c.offsets) == 0 { // in both cases c holds no memory, so releaseCommit is not needed
		g.removeIfUnused() // checkCommit may have created the group for c
		sh.endCommit(c, err)
		return
	}
	sh.writeCommit(g, c)
}

// commit is an OffsetCommit or TxnOffsetCommit request in progress.
type commit struct {
	wait.Links[commit] // in shard.commits until answered is set

	user            fair.User
	req             *kmsg.OffsetCommitRequest
	resp            *kmsg.OffsetCommitResponse
	reply           func(*kmsg.OffsetCommitResponse)
	producer        *coordinator.Producer // nil outside a transaction
	fromQueueLeader bool                  // it moves the group forward (NewRaiseRequest) or back (NewRewindRequest)
	copy            *Copy                 // nil unless it comes from a mirror
	offsets         []commitOffset
	deadline        time.Duration
	answered        bool
	afterReply      []func() // run after the reply; not appended to once answered is set
	// topicDeletionsSeen is the counter Service.topicDeletionCount at the time when the topics were resolved. If the counter has
	// changed by the time the commit is written, a topic has been deleted, and the topics are looked up again.
	topicDeletionsSeen uint64

	writeQueueShare fair.Holding // the commit's share of the memory for records that wait to be written
	chargedBytes    int64        // the memory that was charged to the group for the offsets
}

// commitOffset is one partition of a commit that has not failed so far.
type commitOffset struct {
	topicPartition
	offset
	topicIndex, partitionIndex int       // the partition's position in the response
	placement                  placement // whether the offset is beyond the log end; set only for queues, by compareWithLogEnds
}

// resolve builds the response, and collects in c.offsets the partitions that exist. The others get their error.
func (c *commit) resolve(topics coordinator.Topics) {
	for _, t := range c.req.Topics {
		if len(t.Partitions) == 0 {
			continue // Kafka also leaves such a topic out of the response
		}
		rt := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		rt.Partitions = make([]kmsg.OffsetCommitResponseTopicPartition, len(t.Partitions))
		name, id, topicErr := resolveTopic(topics, c.req.Version >= 10, t.Topic, t.TopicID)
		count, _ := topics.PartitionCount(name) // 0 for an unknown topic
		for pi, p := range t.Partitions {
			rt.Partitions[pi].Partition = p.Partition
			switch {
			case topicErr != nil:
				rt.Partitions[pi].ErrorCode = topicErr.Code
				continue
			case p.Partition < 0 || p.Partition >= count:
				rt.Partitions[pi].ErrorCode = kerr.UnknownTopicOrPartition.Code
				continue
			}
			o := commitOffset{topicPartition: topicPartition{name, p.Partition}, topicIndex: len(c.resp.Topics), partitionIndex: pi}
			o.offset = offset{offset: p.Offset, leaderEpoch: -1, expireMs: -1, topicID: id}
			if c.req.Version >= 6 {
				o.leaderEpoch = p.LeaderEpoch
			}
			o.metadata = orEmpty(p.Metadata)
			c.offsets = append(c.offsets, o)
		}
		c.resp.Topics = append(c.resp.Topics, rt)
	}
}

// resolveTopic looks up a topic by ID or by name.
func resolveTopic(topics coordinator.Topics, byID bool, name string, id [16]byte) (string, [16]byte, *kerr.Error) {
	if byID {
		name, ok := topics.TopicName(id)
		if !ok || id == ([16]byte{}) {
			return "", id, kerr.UnknownTopicID
		}
		return name, id, nil
	}
	id, ok := topics.TopicID(name)
	if !ok {
		return name, id, kerr.UnknownTopicOrPartition
	}
	return name, id, nil
}

func (c *commit) setError(o commitOffset, err *kerr.Error) {
	c.resp.Topics[o.topicIndex].Partitions[o.partitionIndex].ErrorCode = err.Code
}

// fail sets err on every partition that has not failed yet.
func (c *commit) fail(err *kerr.Error) {
	for _, o := range c.offsets {
		c.setError(o, err)
	}
}

// checkCommit returns the group of a commit, or the error that rejects the whole commit. It creates a missing group if the
// sender does not claim to be a member.
func (sh *shard) checkCommit(c *commit) (*group, *kerr.Error) {
	g := sh.groups[c.req.Group]
	switch {
	case g != nil && g.deleting:
		return nil, kerr.CoordinatorNotAvailable
	case c.fromQueueLeader: // from a queue's leader; checkLeaderCommit accepts a nil g
		return g, g.checkLeaderCommit(c)
	case sh.deletesUnread(g, c): // for example an offset reset that would make a queue delete unread records
		return nil, kerr.PolicyViolation
	case g != nil:
		return g, g.membership.checkCommit(c)
	}
	// The group does not exist.
	if claimsMembership := c.req.Generation >= 0; claimsMembership {
		if c.req.Version >= 9 {
			return nil, kerr.GroupIDNotFound
		}
		return nil, kerr.IllegalGeneration
	}
	g, r := sh.admitGroup(c.user, c.req.Group) // a consumer without membership, or an administrator
	if r != nil {
		return nil, r.err
	}
	return g, nil
}

// isAnonymous reports whether the commit names no member.
func (c *commit) isAnonymous() bool {
	return c.req.Generation < 0 && c.req.MemberID == "" && c.req.InstanceID == nil
}

// prepare sets the commit time of each offset, and its expiry time if the request has a retention time (versions 2-4). It
// rejects offsets with too much metadata.
func (c *commit) prepare(s *Service) {
	now := s.opts.ClusterTime().UnixMilli()
	kept := c.offsets[:0]
	for _, o := range c.offsets {
		if utf16Len(o.metadata) > int(s.opts.Config.MetadataMaxBytes) || len(o.metadata) > maxStringBytes {
			c.setError(o, kerr.OffsetMetadataTooLarge)
			continue
		}
		if c.copy == nil { // selectOffsetsToChange has set the time of a mirror's offset
			o.commitMs = now
		}
		if c.req.Version <= 4 && c.req.RetentionTimeMillis >= 0 {
			o.expireMs = now + c.req.RetentionTimeMillis
		}
		kept = append(kept, o)
	}
	c.offsets = kept
}

// utf16Len returns the length of s as a Java string, which is how Kafka measures offset metadata.
func utf16Len(s string) int {
	n := 0
	for _, r := range s {
		n += utf16.RuneLen(r)
	}
	return n
}

// writeCommit writes the offsets of c. Once they are written, it applies them and replies.
func (sh *shard) writeCommit(g *group, c *commit) {
	records := make([]coordinator.Record, len(c.offsets))
	for i, o := range c.offsets {
		records[i] = offsetRecord(g.id, o.topicPartition.topic, o.partition, o.offset)
	}
	g.latestCommit = c // an OffsetFetch waits until this commit is answered
	g.commitsInFlight = append(g.commitsInFlight, c)
	// An offset beyond the end of a queue's log is marked with NoLogEpoch (truncation.go). The lineage of a later commit depends
	// on such an offset even while it is being written, so count the marked offsets in g.markedInFlight.
	g.countMarked(c, 1)
	written := func(err *kerr.Error) {
		g.endWriting(c)
		g.releaseCommit(c)
		if err == nil {
			sh.applyCommit(g, c)
		}
		sh.endCommit(c, err)
		if len(g.commitsInFlight) == 0 {
			g.latestCommit = nil
			g.runIdleWaiters()
			g.removeIfUnused()
		}
	}
	if c.producer != nil {
		sh.AppendTransactional(*c.producer, records, written)
	} else {
		sh.Append(records, written)
	}
}

// endWriting removes c from g.commitsInFlight. c is usually the first element. Otherwise the first element takes its place, so the
// order is not preserved.
func (g *group) endWriting(c *commit) {
	g.countMarked(c, -1) // undoes the count of writeCommit
	i := slices.Index(g.commitsInFlight, c)
	g.commitsInFlight[i] = g.commitsInFlight[0]
	g.commitsInFlight[0] = nil
	g.commitsInFlight = g.commitsInFlight[1:]
	if len(g.commitsInFlight) == 0 {
		g.commitsInFlight, g.markedInFlight = nil, nil
	}
}

// applyCommit makes written offsets visible, or pending if they belong to a transaction. If their topic was deleted
// during the write, it deletes them again.
func (sh *shard) applyCommit(g *group, c *commit) {
	for _, o := range c.offsets {
		if c.producer != nil {
			g.addPendingOffset(o.topicPartition, pendingOffset{offset: o.offset, producerID: c.producer.ID})
			continue
		}
		g.setOffset(o.topicPartition.topic, o.partition, o.offset)
		g.pendingOffsets.supersede(o.topicPartition) // this record is later in the log, so it wins over open transactions
	}
	if sh.svc.topicDeletionCount.Load() != c.topicDeletionsSeen { // some topic was deleted since c was resolved
		// The names of the deleted topics are not needed, because these offsets have topic IDs.
		g.whenIdle(func() { g.deleteOrphanedOffsets(nil /* deleted */) })
	}
}

// whenIdle runs f, under the shard's lock, as soon as the group has no commit in flight.
func (g *group) whenIdle(f func()) {
	if len(g.commitsInFlight) == 0 {
		f()
		return
	}
	g.idleWaiters = append(g.idleWaiters, f)
}
