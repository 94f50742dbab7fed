package group

import (
	"encoding/binary"

	"millrace/broker/api/group/assign"
	"millrace/broker/api/group/streams"
	"millrace/broker/meta"
)

// This file estimates the memory of a group, which is charged to the user who owns the group and counts towards
// group.coordinator.max.bytes. The size methods measure what a group holds. Most other functions estimate what a request
// would add, so that memory.go can refuse the request before it changes anything.
//
// Each offset and each member has records in the offsets topic, whose keys repeat the group's ID. Deleting the group builds
// the tombstones of all those records in memory at once. The length of the ID is therefore charged once for each record.

// The estimated bytes of one group, offset, member and so on, with its entries in maps but without its strings.
const (
	groupBytes             = 1024
	offsetBytes            = 96
	offsetTopicBytes       = 256
	pendingOffsetBytes     = 256 // in addition to offsetBytes
	memberBytes            = 768
	pendingMemberBytes     = 640
	listItemBytes          = 64 // a subscribed topic, a protocol, a client tag, a task offset or another small list element
	assignedPartitionBytes = 96
	topicIDBytes           = 16
	taskBytes              = 256
	sharePartitionBytes    = 384
	// decodeExpansion is the factor by which a streams topology or a classic assignment can grow when it is decoded.
	decodeExpansion = 16
)

// recordsPerMember is the number of records that a member of a heartbeat protocol has: its subscription, its target and
// its current assignment.
const recordsPerMember = 3

func emptyGroupBytes(id string) int64 { return groupBytes + listedNameBytes(id) }

// listedNameBytes returns the size that is charged for a name that ListGroups returns. ListGroups is not paginated, so a
// user who filled the groups' memory with long names could make the response too large for an administrator's client. Long
// names therefore cost extra: each byte beyond the first listItemBytes is multiplied by decodeExpansion.
func listedNameBytes(name string) int64 {
	return int64(len(name) + (decodeExpansion-1)*max(len(name)-listItemBytes, 0))
}

func (g *group) offsetBytes(o *offset) int64 { return offsetBytes + int64(len(g.id)+len(o.metadata)) }

// offsetRecordBytes estimates the size of an offset's record without metadata. 64 bytes stand for its fixed fields.
func offsetRecordBytes(group, topic string) int64 { return 64 + int64(len(group)+len(topic)) }

// size estimates the group's memory in bytes. It visits all of the group's state.
func (g *group) size() int64 {
	n := emptyGroupBytes(g.id) + g.membership.size()
	n += g.usage.inFlightBytes // reserved for commits that are being written
	for topic, partitions := range g.offsets {
		n += offsetTopicBytes + int64(len(topic))
		for _, o := range partitions {
			n += g.offsetBytes(o)
		}
	}
	for _, entries := range g.pendingOffsets {
		for i := range entries {
			n += g.offsetBytes(&entries[i].offset) + pendingOffsetBytes
		}
	}
	for _, r := range g.changes.records { // unwritten records, which accumulate while writes fail
		n += listItemBytes + int64(len(r.Key)+len(r.Value))
	}
	return n
}

func (offsetsOnly) size() int64 { return 0 }

// size returns the size of the members and of the latest assignment, which is assignmentBytes. It does not measure the members'
// present assignments: a rebalance clears those, but the group stays charged for them.
func (g *classicGroup) size() int64 {
	n := listedNameBytes(g.protocolType) + int64(len(g.pending)*pendingMemberBytes) + g.assignmentBytes
	for _, m := range g.members {
		n += memberBytes + int64(len(m.clientID)+len(orEmpty(m.instance))) + protocolsBytes(g.protocolType, m.protocols)
	}
	return n
}

// protocolsBytes returns the size of a member's protocols, including the topics that are decoded from a consumer's
// metadata. Only the protocol that the group chooses is decoded, so only the longest list of topics is charged.
func protocolsBytes(protocolType string, protocols []protocol) int64 {
	var n, topics int64
	for _, p := range protocols {
		n += listItemBytes + int64(len(p.name)+len(p.metadata))
		if protocolType == consumerProtocol && len(p.metadata) >= 6 { // an int16 version and an int32 count
			declared := int64(binary.BigEndian.Uint32(p.metadata[2:])) // the number of topics follows the version
			possible := int64(len(p.metadata) / 2)                     // each name takes at least two bytes
			topics = max(topics, min(declared, possible))
		}
	}
	return n + topics*listItemBytes
}

// upgradeBytes returns an upper bound on the memory that a conversion to the consumer protocol adds to the group. Each member
// gets records of its own, and its assignment and subscription are decoded.
func (g *classicGroup) upgradeBytes() (n int64) {
	for _, m := range g.members {
		n += recordsPerMember*int64(len(g.id)) + decodeExpansion*int64(max(len(m.assignment), len(m.protocols[0].metadata)))
	}
	return n
}

// namesBytes returns the size of a list of strings.
func namesBytes(names []string) int64 {
	n := listItemBytes * len(names)
	for _, name := range names {
		n += len(name)
	}
	return int64(n)
}

// partitionCount returns the number of partitions of a topic, or of its source if the topic is a view. It returns 0 for a
// topic that does not exist.
func partitionCount(im *meta.Image, topic string) int64 {
	t := im.Topic(topic)
	if t == nil {
		return 0
	}
	return int64(len(im.Source(t).Partitions))
}

func countAssigned(a assign.Assignment) (n int64) {
	for _, partitions := range a {
		n += int64(len(partitions))
	}
	return n
}

// emptyMemberBytes returns the size of a member without its strings and its assignments.
func (g *heartbeatGroup[M]) emptyMemberBytes() int64 {
	return memberBytes + recordsPerMember*int64(len(g.id))
}

// membersBytes returns the size of all members and their assignments. sizes returns three sizes for one member: the
// fields that are specific to its type of group, its target assignment and its current assignment.
//
// The group is charged for either the targets or the current assignments, whichever sum is larger. As a side effect,
// membersBytes stores that sum in g.assignmentBytes. The next target assignment is charged only for what it needs beyond it.
func (g *heartbeatGroup[M]) membersBytes(sizes func(M) (own, target, current int64)) int64 {
	var n, targets, currents int64
	for _, m := range g.members {
		b := m.base()
		own, target, current := sizes(m)
		n += g.emptyMemberBytes() + own + int64(len(b.id)+len(b.clientID)+len(orEmpty(b.instance))+len(orEmpty(b.rack)))
		targets += target
		currents += current
	}
	g.assignmentBytes = max(targets, currents)
	return n + g.assignmentBytes
}

// size returns the size of the subscription of a consumer group's member, without the topics that its regular expression
// matches.
func (s subscription) size() int64 {
	// s.protocols is set for a member that uses the classic protocol. The topics in their metadata are already in s.topics.
	// Without a protocol type, protocolsBytes does not count them again.
	const noProtocolType = ""
	n := namesBytes(s.topics) + protocolsBytes(noProtocolType, s.protocols)
	if s.regex != "" {
		n += 2*listItemBytes + int64(len(s.regex))
	}
	return n
}

// subscriptionBytes returns what a member with the subscription s adds to the group.
func (g *consumerGroup) subscriptionBytes(s subscription) int64 {
	return s.size() + topicIDBytes*int64(len(g.regexes.topics(s.regex)))
}

func (g *consumerGroup) size() int64 {
	n := g.membersBytes(func(m *consumerMember) (own, target, current int64) {
		target = countAssigned(m.target) * assignedPartitionBytes
		current = int64(len(m.assigned)+len(m.revoking)) * assignedPartitionBytes
		return m.subscription.size(), target, current
	})
	for _, r := range g.regexes.byText {
		n += regexMatchesBytes(r.topics, r.subscribers)
	}
	return n
}

// regexMatchesBytes returns the size of the topics that match a regular expression. members is the number of its subscribers.
// The names are charged once. The topic IDs are charged for each member, because an assignor's input lists them for each.
func regexMatchesBytes(topics []string, members int) int64 {
	return namesBytes(topics) + topicIDBytes*int64(len(topics)*members)
}

// targetBytes returns the size of the next target assignment, which has every partition of the subscribed topics.
func (g *consumerGroup) targetBytes(im *meta.Image) (n int64) {
	for name := range g.topics {
		n += partitionCount(im, name) * assignedPartitionBytes
	}
	return n
}

func (g *shareGroup) size() int64 {
	n := g.membersBytes(func(m *shareMember) (own, target, current int64) {
		const partitionBytes = 4 // in a share group, an assigned partition is only an int32
		return namesBytes(m.topics), partitionBytes * countAssigned(m.target), partitionBytes * countAssigned(m.assigned)
	})
	for _, t := range g.stored { // the topics that have state at the share coordinators
		n += g.shareStateBytes(len(t.initialized) + len(t.initializing))
	}
	return n
}

// shareStateBytes returns the charge for the given number of partitions that have state at the share coordinators.
func (g *shareGroup) shareStateBytes(partitions int) int64 {
	return int64(partitions) * int64(sharePartitionBytes+len(g.id))
}

// newShareStateBytes returns the size of the share partitions of a topic that are not in g.stored yet.
func (g *shareGroup) newShareStateBytes(topic *meta.Topic) int64 {
	partitions := len(topic.Partitions)
	if t := g.stored[topic.ID]; t != nil {
		partitions -= len(t.initialized) + len(t.initializing)
	}
	return g.shareStateBytes(max(partitions, 0))
}

// targetBytes returns 0. Only partitions with share state are assigned, and shareStateBytes already covers their assignment.
func (g *shareGroup) targetBytes(*meta.Image) int64 { return 0 }

// topologyBytes returns the size of the topology of a streams group, given its encoding. Each topic counts three times,
// because it is a key in three maps: of the topology, of its layout and of its group. t may be nil.
func topologyBytes(t *streams.Topology, encoded []byte) int64 {
	if t == nil {
		return 0
	}
	return int64(decodeExpansion*len(encoded) + 3*listItemBytes*len(t.Topics()))
}

// streamsInstanceBytes returns the size of what a streams member reports about its application instance.
func streamsInstanceBytes(in streams.Instance) int64 {
	n := len(in.ProcessID)
	if in.Endpoint != nil {
		n += len(in.Endpoint.Host)
	}
	for key, value := range in.Tags {
		n += listItemBytes + len(key) + len(value)
	}
	return int64(n)
}

// growthBytes returns by how many bytes a heartbeat enlarges the member and its group.
func (g *streamsGroup) growthBytes(m *streamsMember, h *streamsHeartbeat) int64 {
	n := streamsInstanceBytes(m.Updated(h.req)) - streamsInstanceBytes(m.Instance)
	if h.req.TaskOffsets != nil {
		n += listItemBytes * int64(len(h.req.TaskOffsets)-len(m.Offsets))
	}
	if h.req.TaskEndOffsets != nil {
		n += listItemBytes * int64(len(h.req.TaskEndOffsets)-len(m.EndOffsets))
	}
	if g.topology == nil { // the group will adopt the member's topology
		n += topologyBytes(h.topology, h.encodedTopology)
	}
	return n
}

func (g *streamsGroup) size() int64 {
	return g.topologyBytes + g.membersBytes(func(m *streamsMember) (own, target, current int64) {
		own = streamsInstanceBytes(m.Instance) + listItemBytes*int64(len(m.Offsets)+len(m.EndOffsets))
		if m.endpointEntry != nil { // the member's entry in the table of endpoints for interactive queries
			own += listItemBytes * int64(len(m.endpointEntry.ActivePartitions)+len(m.endpointEntry.StandbyPartitions))
		}
		return own, taskBytes * int64(len(m.Target)), taskBytes * int64(len(m.Assigned())+len(m.Revoking()))
	})
}

// targetBytes returns the size of the next target assignment. A task's standbys are on other members than the active
// task, which bounds their number.
func (g *streamsGroup) targetBytes(im *meta.Image) int64 {
	standbys := min(int(im.GroupConfig(g.id).Streams.StandbyReplicas), max(len(g.members)-1, 0))
	return taskBytes * g.currentLayout(im).CountTasks(standbys)
}
