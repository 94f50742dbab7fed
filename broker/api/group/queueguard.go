package group

// A topic may name groups in retention.consumed.groups. It then keeps its records for those groups (meta.Topic.KeepsFor), and
// deletes the records below their positions. A queue is such a topic, consumed by the share group of the same name.
//
// An offset reset could move such a position past records that no consumer has received, and the topic would then delete
// them. This file prevents that, and similar accidents.

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/share/sharestate"
	"millrace/broker/base/naming"
	"millrace/broker/meta"
	"millrace/net/fair"
	"millrace/net/wire"
)

// isQueueGroup reports whether id is the share group of a queue: the topic of the same name has the group in
// retention.consumed.groups, and the group's config has a dead-letter topic.
func (s *Service) isQueueGroup(id string) bool {
	return s.opts.Image().Topic(id).KeepsFor(id) && s.opts.Image().GroupConfig(id).Share.DeadLetterTopic != ""
}

// isRedriveOfQueue reports whether id is the redrive group of a queue that exists. A redrive sends a queue's dead letters
// back to the queue, and the offsets of the redrive group say which dead letters have been sent or discarded. Deleting
// the offsets would bring those dead letters back.
func (s *Service) isRedriveOfQueue(id string) bool {
	// The ID is RedrivePrefix + the name of the dead-letter topic, and that name is DeadLetterPrefix + the name of the queue.
	queue, ok := strings.CutPrefix(id, naming.RedrivePrefix+s.opts.Image().Config.Groups.DeadLetterPrefix)
	return ok && s.isQueueGroup(queue)
}

// admitAs returns the group that a client wants to join as a group of the given type. If necessary, it creates the group
// within the user's limits (see admitGroup). It refuses the IDs that queues reserve: a redrive group cannot have members, and
// the ID of a queue's group can only become a share group.
func (sh *shard) admitAs(user fair.User, id string, groupType Type) (*group, *refusal) {
	switch {
	case naming.IsRedriveGroup(id):
		return nil, refuse(kerr.InvalidGroupID, "The group stores the progress of a redrive, and cannot consume.")
	case groupType != ShareType && sh.groups[id] == nil && sh.svc.isQueueGroup(id):
		return nil, refuse(kerr.InvalidGroupID, "%s", queueRefusalMessage(id))
	}
	return sh.admitGroup(user, id)
}

// hasCheckedTag reports whether the commit has naming.CheckedTag, with which Millrace's own tools mark offsets that they
// chose on purpose.
func (c *commit) hasCheckedTag() bool {
	return wire.TaggedField(&c.req.UnknownTags, naming.CheckedTag) != nil
}

// deletesUnread reports whether a commit must be refused to protect a queue. The usual case is an offset reset with Kafka's
// tools, which moves a stopped group forward and does not know that the skipped records would be deleted. g is nil if the
// group does not exist.
func (sh *shard) deletesUnread(g *group, c *commit) bool {
	switch {
	case g == nil && sh.svc.isQueueGroup(c.req.Group):
		// The commit would also create a classic group with the ID that the queue's share consumers need.
		return true
	case c.hasCheckedTag(): // Millrace's own tools know what they skip
		return false
	case naming.IsRedriveGroup(c.req.Group): // only Millrace's own tools may move it
		return true
	case g == nil: // there is no position to protect yet
		return false
	}
	// Only a commit that may be a reset is refused. Such a commit is outside any transaction and names no member. Its group
	// has had members, and has none now.
	_, neverHadMembers := g.membership.(offsetsOnly)
	mayBeReset := c.producer == nil && c.isAnonymous() && !neverHadMembers && g.isUnused()
	if !mayBeReset {
		return false
	}
	// A consumer that assigns its partitions itself sends commits that look like a reset, and they must pass. The offsets
	// that such a consumer replaces are usually its own, not a member's. So refuse the commit only if it raises an offset
	// that a member has committed, in a topic that keeps its records for the group.
	return slices.ContainsFunc(c.offsets, func(o commitOffset) bool {
		topic := o.topicPartition.topic
		stored, exists := g.committed(topic, o.topicID, o.partition)
		raisesMemberOffset := exists && stored.origin == fromMember && o.offset.offset > stored.offset
		return raisesMemberOffset && g.isNamedBy(topic)
	})
}

// askLogStarts asks the leaders of partitions for their log start offsets, all at once. It returns a function that looks up the
// answer for a partition, and gives -1 for a partition whose leader has not answered.
// askLogStarts blocks for at most leaderQueryTimeout.
func (s *Service) askLogStarts(im *meta.Image, partitions []meta.TopicPartition) func(meta.TopicPartition) int64 {
	queries := coordinator.OffsetQueries{}
	asked := map[meta.TopicPartition]bool{}
	for _, tp := range partitions {
		leader := im.Topic(tp.Topic).Partitions[tp.Partition].Leader
		canAsk := leader >= 0 && s.opts.Call != nil // Call sends a request to a broker
		if canAsk && !asked[tp] {
			asked[tp] = true
			const anyLeaderEpoch = -1
			queries.Add(tp, leader, anyLeaderEpoch, coordinator.EarliestTimestamp)
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaderQueryTimeout)
	defer cancel()
	return queries.Ask(ctx, s.opts.Call).Offset
}

// addLogStarts completes an OffsetFetch response. A consumer that finds no committed offset may begin at the log end. If
// the topic keeps its records for that group, the first commit would then delete the whole backlog. So addLogStarts replaces
// each missing offset of such a group with the partition's log start offset.
//
// If a leader does not answer, the group gets COORDINATOR_LOAD_IN_PROGRESS, so that the client retries. A guess such as 0
// is not safe, because some clients go to the log end when their offset is below the log start. addLogStarts blocks.
func (s *Service) addLogStarts(out *kmsg.OffsetFetchResponseGroup) {
	im := s.opts.Image()
	var partitions []meta.TopicPartition
	var offsets []*int64 // offsets[i] points to the field of out that gets the log start offset of partitions[i]
	for _, asked := range out.Topics {
		t := cmp.Or(im.Topic(asked.Topic), im.TopicByID(asked.TopicID)) // the version decides which of the two is set
		if !t.KeepsFor(out.Group) {
			continue
		}
		for i, p := range asked.Partitions {
			if p.Offset < 0 && p.ErrorCode == 0 && t.Partition(p.Partition) != nil {
				partitions = append(partitions, meta.TopicPartition{Topic: t.Name, Partition: p.Partition})
				offsets = append(offsets, &asked.Partitions[i].Offset)
			}
		}
	}
	if len(partitions) == 0 {
		return
	}
	logStartOf := s.askLogStarts(im, partitions)
	for i, tp := range partitions {
		*offsets[i] = logStartOf(tp)
		if *offsets[i] < 0 {
			out.Topics, out.ErrorCode = nil, kerr.CoordinatorLoadInProgress.Code
			return
		}
	}
}

// targetsThatDelete returns the new start offsets (targets) in req that could delete records: those above 0 in topics that
// keep records for the group (KeepsFor). For a partition that req repeats, it returns the highest.
func targetsThatDelete(im *meta.Image, req *kmsg.AlterShareGroupOffsetsRequest) map[sharestate.Key]int64 {
	targets := map[sharestate.Key]int64{}
	for _, asked := range req.Topics {
		t := im.Topic(asked.Topic)
		if !t.KeepsFor(req.GroupID) {
			continue
		}
		for _, p := range asked.Partitions {
			k := sharestate.Key{Group: req.GroupID, TopicID: t.ID, Partition: p.Partition}
			if p.StartOffset > targets[k] && t.Partition(p.Partition) != nil {
				targets[k] = p.StartOffset
			}
		}
	}
	return targets
}

// checkNoSkip refuses a reset of a share group that may skip unfinished records. A target, from targetsThatDelete, is safe if
// it is at most the group's present start offset or the partition's log start offset. checkNoSkip blocks while it asks
// the share coordinators for the group's start offsets, and the partitions' leaders for the log start offsets.
func (s *Service) checkNoSkip(im *meta.Image, targets map[sharestate.Key]int64) *refusal {
	keys := slices.Collect(maps.Keys(targets))
	found := make(chan []sharestate.Position, 1)
	const withLag = false
	s.opts.ShareState.Positions(keys, withLag, func(all []sharestate.Position) { found <- all })
	for i, position := range <-found {
		k, t := keys[i], im.TopicByID(keys[i].TopicID)
		if targets[k] <= position.StartOffset {
			continue // the reset does not move the group forward
		}
		tp := meta.TopicPartition{Topic: t.Name, Partition: k.Partition}
		logStartOf := s.askLogStarts(im, []meta.TopicPartition{tp})
		logStart := logStartOf(tp)
		if logStart < 0 {
			return refusalOf(kerr.LeaderNotAvailable)
		}
		if position.Err != nil { // a failed lookup has the StartOffset -1, so it always gets this far
			return refusalOf(position.Err)
		}
		if skipped := targets[k] - max(logStart, position.StartOffset); skipped > 0 {
			return refuse(kerr.PolicyViolation, "This would delete up to %d unfinished record(s) of %s-%d, which has the group in "+
				"retention.consumed.groups. To delete them, use `millrace queue purge` or `millrace topic trim`.", skipped, t.Name, k.Partition)
		}
	}
	return nil
}
