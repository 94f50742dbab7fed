package group

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"
)

// This file keeps the groups within the coordinator's three limits: the number of groups (Service.groupLedger), their memory
// (Service.memoryLedger), and the records that wait to be written (Service.writeQueueLedger). A whole group is charged to
// one user, its owner.
//
// Each limit is a fair.Ledger, which gives every user a share. A fair.Holding is an amount that one user holds of it.
//   - Grow(holding, user, n, spare) adds n. It refuses unless the user's share has room for n and for spare more.
//   - Set replaces the amount, and never refuses.
//
// A request adds an estimate to its group's usage before it changes anything. A little later the group is measured (size.go),
// which corrects the estimate and releases what has been removed.

const (
	// measureDelay is how long after a change a group is measured. One measurement covers all changes until then.
	measureDelay = time.Second
	// maxQueuedBytes bounds the commits, offset deletions and classic groups that wait to be written.
	maxQueuedBytes = 32 << 20
	// maxWriteBytes bounds the records of one request. It is enough for the offsets of 100,000 partitions.
	maxWriteBytes = maxQueuedBytes / 2
	// maxPendingCommits bounds the open transactions with an offset for one partition of one group.
	maxPendingCommits = 256
)

// usage is what a group holds of the service's limits. Its owner is the user who last made it grow.
type usage struct {
	groupCount fair.Holding // the group's one unit of Service.groupLedger
	bytes      fair.Holding // the group's memory, as a part of Service.memoryLedger
	// inFlightBytes is the part of the memory that is charged for commits that are being written. Their offsets are not in
	// the group yet, so a measurement adds this amount.
	inFlightBytes int64
	storedOwner   fair.User // the owner according to the log (owner.go); fair.Node if the log has no record of one
}

func refuseOverLimit(err error) *refusal {
	return refuse(kerr.GroupMaxSizeReached, "The coordinator is at a limit: %v.", err)
}

// admitGroup returns the group with the given ID. If there is none, it creates one that the user owns. It refuses a new group
// unless the user's share of the memory would still have room for an eighth of what the user holds. The user's existing groups
// can then still replace members and commit further partitions.
func (sh *shard) admitGroup(user fair.User, id string) (*group, *refusal) {
	if g := sh.groups[id]; g != nil {
		return g, nil
	}
	s := sh.svc
	var held usage
	const oneGroup, noSpare = 1, 0
	err := s.groupLedger.Grow(&held.groupCount, user, oneGroup, noSpare)
	if err == nil {
		spare := s.memoryLedger.Held(user) / 8 // the room that must remain for the user's existing groups
		err = s.memoryLedger.Grow(&held.bytes, user, emptyGroupBytes(id), spare)
	}
	if err != nil {
		s.groupLedger.Release(&held.groupCount) // held.bytes is empty, because a Grow that fails takes nothing
		return nil, refuseOverLimit(err)
	}
	g := sh.ensureGroup(id)
	g.usage = held
	g.storeOwner()
	return g, nil
}

// grow adds n bytes to the group, and makes the user its owner. A negative n counts as 0; only a measurement releases memory.
// expectedBytes is what a later call will add, and is usually 0. It is not charged, but the user's share must have room for it too.
func (g *group) grow(user fair.User, n, expectedBytes int64) *refusal {
	n = max(n, 0)
	if n+expectedBytes == 0 {
		return nil // a request that adds nothing is never refused, and does not change the owner
	}
	s := g.sh.svc
	err := s.memoryLedger.Grow(&g.usage.bytes, user, n, expectedBytes)
	if err != nil {
		return refuseOverLimit(err)
	}
	s.groupLedger.Set(&g.usage.groupCount, fair.Holding{User: user, Amount: 1}) // the group now counts among the user's groups
	g.storeOwner()
	g.scheduleMeasurement()
	return nil
}

// growAsOwner is grow for state that no request adds directly, such as an assignment. It reports whether there is room.
func (g *group) growAsOwner(n int64) bool {
	const nothingExpected = 0
	return g.grow(g.usage.bytes.User, n, nothingExpected) == nil
}

// scheduleMeasurement schedules a measurement of the group.
func (g *group) scheduleMeasurement() {
	sh := g.sh
	if g.dead || sh.State() != coordinator.Active {
		return
	}
	sh.resizedGroups[g] = struct{}{}
	if !sh.measureTimer.Armed() {
		sh.Arm(&sh.measureTimer, measureDelay)
	}
}

// measureResized replaces the estimates of the groups that have changed by their measured sizes.
func (sh *shard) measureResized() {
	for g := range sh.resizedGroups {
		sh.svc.memoryLedger.Set(&g.usage.bytes, fair.Holding{User: g.usage.bytes.User, Amount: g.size()})
	}
	sh.resizedGroups = map[*group]struct{}{}
}

// release removes the group and its memory from its owner's share of the limits.
func (g *group) release() {
	g.sh.svc.groupLedger.Release(&g.usage.groupCount)
	g.sh.svc.memoryLedger.Release(&g.usage.bytes)
	delete(g.sh.resizedGroups, g)
}

// discard removes the group from its shard, and its owner from the log.
func (g *group) discard() {
	g.abandon() // marks the group dead, calls release, and stops its timers
	delete(g.sh.groups, g.id)
	if g.usage.storedOwner != fair.Node {
		g.writeOwner(fair.Node) // writes the tombstone of the owner's record
	}
}

// reserveWriteQueue takes room in the write queue for n bytes of records, and notes it in held. The caller must release held when the
// write ends.
func (s *Service) reserveWriteQueue(held *fair.Holding, u fair.User, n int64) *kerr.Error {
	if n > maxWriteBytes {
		return kerr.InvalidCommitOffsetSize
	}
	const noSpare = 0
	err := s.writeQueueLedger.Grow(held, u, n, noSpare)
	if err != nil {
		return kerr.CoordinatorLoadInProgress // clients retry this without looking for another coordinator
	}
	return nil
}

// reserveCommit takes room in the write queue for the records of an offset commit, and charges the group for its offsets. If
// it succeeds, the caller must call releaseCommit when the write has ended.
func (g *group) reserveCommit(c *commit) *kerr.Error {
	var recordBytes int64
	for i := range c.offsets {
		recordBytes += offsetRecordBytes(g.id, c.offsets[i].topicPartition.topic) + int64(len(c.offsets[i].metadata))
	}
	err := g.sh.svc.reserveWriteQueue(&c.writeQueueShare, c.user, recordBytes)
	if err != nil {
		return err
	}
	growth, ok := g.commitGrowth(c)
	if ok {
		const nothingExpected = 0
		ok = g.grow(c.user, growth, nothingExpected) == nil
	}
	if !ok {
		g.sh.svc.writeQueueLedger.Release(&c.writeQueueShare)
		return kerr.InvalidCommitOffsetSize
	}
	c.chargedBytes = growth
	g.usage.inFlightBytes += growth
	return nil
}

// releaseCommit gives back the room of c in the write queue when its write has ended. The memory for its offsets stays
// charged, and the next measurement corrects it.
func (g *group) releaseCommit(c *commit) {
	g.sh.svc.writeQueueLedger.Release(&c.writeQueueShare)
	if c.chargedBytes > 0 {
		g.usage.inFlightBytes -= c.chargedBytes
		g.scheduleMeasurement()
	}
}

// commitGrowth returns the bytes that c adds to the group, or false if c would exceed maxPendingCommits.
//
// The offsets of a transaction are pending, and take memory beside the committed ones until the transaction ends. If all of
// that memory were charged, a transactional application could not commit once its user's share is full. The first pending
// offset of a partition is therefore charged as if it replaced the committed one.
func (g *group) commitGrowth(c *commit) (n int64, ok bool) {
	transactional := c.producer != nil
	for i := range c.offsets {
		o := &c.offsets[i]
		committed := g.offsets[o.topicPartition.topic] // by partition; nil if the group has no offset in the topic
		pending := g.pendingOffsets[o.topicPartition]
		if transactional && len(pending) >= maxPendingCommits {
			return 0, false
		}
		old := committed[o.partition]
		replacesOld := old != nil && (!transactional || len(pending) == 0)
		firstOfTopic := i == 0 || c.offsets[i-1].topicIndex != o.topicIndex
		switch {
		case replacesOld:
			// Only longer metadata counts. Shorter metadata is not credited, because c may have a later entry for the same
			// partition that undoes the saving.
			n += max(int64(len(o.metadata)-len(old.metadata)), 0)
		case transactional:
			n += g.offsetBytes(&o.offset) + pendingOffsetBytes
		case committed == nil && firstOfTopic: // the group's first offset in the topic also pays for the topic's map
			n += g.offsetBytes(&o.offset) + offsetTopicBytes + int64(len(o.topicPartition.topic))
		default:
			n += g.offsetBytes(&o.offset)
		}
	}
	return n, true
}

// reserve takes the memory that a heartbeat adds. Call it before heartbeatGroup.admit, which applies the heartbeat.
//
// The function growth returns by how many bytes the heartbeat's protocol-specific fields enlarge a member. For a member that
// joins, growth is called with an empty member.
//
// topics are the topics to which the heartbeat subscribes. If a topic is new to the group, there must also be room to assign
// its partitions, although that memory is taken only when the target assignment is computed.
func (g *heartbeatGroup[M]) reserve(h *heartbeat, topics []string, growth func(M) int64) *refusal {
	m, known := g.members[h.memberID]
	if !known && h.instance != nil {
		m, known = g.staticMembers[*h.instance]
	}
	var n, expected int64
	if !known {
		if h.epoch != joinEpoch {
			return nil // an unknown member that does not join; admit refuses the heartbeat
		}
		m = g.rules.newMember()
		n = g.emptyMemberBytes()
	}
	stored := m.base()
	n += growth(m) + stringGrowth(h.instance, stored.instance) + stringGrowth(h.rack, stored.rack)
	n += int64(len(h.memberID) - len(stored.id))
	n += int64(len(h.client.ID) - len(stored.clientID))
	im := g.image()
	for _, name := range topics {
		if g.topics[name] == 0 { // no member subscribes to the topic yet
			expected += partitionCount(im, name) * assignedPartitionBytes
		}
	}
	return g.grow(h.client.User(), n, expected)
}

// stringGrowth returns by how much a nullable field of a heartbeat enlarges the stored value.
func stringGrowth(sent, stored *string) int64 {
	if sent == nil {
		return 0
	}
	return int64(len(*sent) - len(orEmpty(stored)))
}

// reserveJoin takes the memory for a JoinGroup.
func (g *classicGroup) reserveJoin(j *joinOp) *refusal {
	req := j.req
	old := g.members[req.MemberID]
	if old == nil && req.InstanceID != nil {
		old = g.members[g.static[*req.InstanceID]]
	}
	// n begins with the size of the request's fields.
	n := int64(len(j.client.ID)) + protocolsBytes(req.ProtocolType, protocolsOf(req.Protocols))
	// The group stores the protocol type once, so only its change counts. ListGroups returns it, so a long one
	// costs extra (listedBytes).
	n += listedNameBytes(req.ProtocolType) - listedNameBytes(g.protocolType)
	switch {
	case old != nil: // a member rejoins, or a static member is replaced
		n -= int64(len(old.clientID)) + protocolsBytes(g.protocolType, old.protocols)
	case req.MemberID == "" && req.InstanceID == nil && req.Version >= 4:
		// The client only gets its member ID now (KIP-394), and becomes a pending member. There must also be room for the
		// fields, with which it will join next.
		return g.grow(j.client.User(), pendingMemberBytes, max(n, 0))
	case req.MemberID == "" || g.pending[req.MemberID] != nil: // a new member
		n += memberBytes + int64(len(orEmpty(req.InstanceID)))
	default:
		return nil // the member ID is unknown, so joinKnown rejects the request
	}
	const nothingExpected = 0
	return g.grow(j.client.User(), n, nothingExpected)
}

// Refusals returns the latest refusal at each limit on groups. It omits the write queue, whose refusals clients retry.
func (s *Service) Refusals() []fair.Refusal {
	return []fair.Refusal{s.groupLedger.LastRefusal(), s.memoryLedger.LastRefusal()}
}
