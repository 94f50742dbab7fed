package group

// This file converts a group with members between the classic and the consumer protocol, as far as
// group.consumer.migration.policy allows. The members keep their partitions and their IDs.

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"millrace/broker/meta"
	"millrace/replication/election"
)

// upgrade converts a classic group to a consumer group, because a new member asks to join with the consumer protocol. h is
// that member's heartbeat. The existing members go on using the classic protocol. upgrade does not add the new member. If
// it refuses, the group stays classic.
func (g *classicGroup) upgrade(h *heartbeat) *refusal {
	im := g.image()
	next := newConsumerGroup(g.group)
	cannot := func(reason string) *refusal {
		return refuse(kerr.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because %s.", g.id, reason)
	}
	// A static member that replaces an existing one does not enlarge the group.
	_, replaces := g.static[orEmpty(h.instance)]
	switch maxSize := int(im.Config.Groups.ConsumerMaxSize); {
	case !im.Config.Groups.MigrationUpgrade:
		return cannot("online upgrade is disabled")
	case g.protocolType != consumerProtocol:
		return cannot("the group does not use the consumer embedded protocol")
	case len(g.members) > maxSize:
		return cannot("the group size exceeds the consumer group maximum size")
	case len(g.members) == maxSize && !replaces:
		return next.refuseFull(int32(maxSize))
	}
	// Charge the user for the memory that the conversion adds, and copy the members into next, which is not in use yet. If a
	// member cannot be copied, the charge is released when the group's memory is next measured.
	r := g.grow(h.client.User(), g.upgradeBytes(), 0 /* expectedBytes */)
	if r != nil {
		return r
	}
	next.epoch = max(g.generation, initialEpoch)
	for _, old := range g.membersInJoinOrder() {
		if reason := next.adopt(im, old, g.generation); reason != "" {
			return cannot(reason)
		}
	}
	next.epochStale = g.state != Stable // during a rebalance some partitions have no owner, so a new assignment is needed
	next.size()                         // called for its side effect: it sets next.assignmentBytes

	// Nothing can fail from here on. Put next in the place of the classic group, and mark all its records to be written.
	// The members' current partitions become the target assignment of the group epoch.
	g.convert(next)
	next.metadataHash = g.sh.topicHashes.sum(im, next.topics)
	next.mark(groupPart)
	const assignedAtMs = 0 // so that the next assignment need not wait for the assignment interval
	next.setAssignmentEpoch(assignedAtMs)
	for _, m := range next.members {
		next.markMember(m, memberPart|targetPart|currentPart)
	}
	next.resume() // starts the members' timers
	next.logInfo("converted classic group to the consumer protocol", "members", len(next.members), "epoch", next.epoch)
	return nil
}

// adopt adds a copy of old, a member of a classic group in the given generation. It returns "" on success, and otherwise the
// reason why the member cannot be converted. It changes nothing outside g.
func (g *consumerGroup) adopt(im *meta.Image, old *member, generation int32) (reason string) {
	s, ok := decodeClassicSubscription(im, old.protocols)
	if !ok {
		return "the embedded consumer protocol is malformed"
	}
	// Find the partitions that the member owns. Normally these are in its assignment. During a rebalance it has none, but
	// with a cooperative assignor it still consumes the partitions that its subscription lists as owned.
	owned := s.claimed
	if len(old.assignment) > 0 {
		var a kmsg.ConsumerMemberAssignment
		if a.ReadFrom(old.assignment) != nil {
			return "the embedded consumer protocol is malformed"
		}
		if len(a.UserData) > 0 { // only the client's assignor could produce such data for later assignments
			return "an unsupported custom assignor is in use"
		}
		owned = nil
		for _, t := range a.Topics {
			owned = owned.with(im, t.Topic, t.Partitions)
		}
	}
	var assigned holdings
	for _, t := range owned {
		for _, p := range t.Partitions {
			assigned = append(assigned, holding{PartitionID: election.PartitionID{Topic: t.TopicID, Index: p}, epoch: generation})
		}
	}
	m := g.add(old.id)
	m.rack = s.rack
	m.clientID, m.clientHost = old.clientID, old.clientHost
	m.rebalanceMs = old.rebalanceTimeoutMs
	m.classicSessionTimeout = ms(max(old.sessionTimeoutMs, 1)) // 0 would mean that the member does not use the classic protocol
	m.epoch, m.previousEpoch = generation, generation
	g.setInstance(m, old.instance)
	g.setSubscription(m, s.subscription)
	g.setHoldings(m, assigned.sorted(), nil /* revoking */)
	m.target = m.assigned.assignment()
	return ""
}

// membersLeft is called after members have been removed. It converts the group if only classic members remain.
func (g *consumerGroup) membersLeft() {
	if g.mayDowngrade() {
		g.downgrade(true /* rebalance */)
	} else {
		g.heartbeatGroup.membersLeft()
	}
}

// mayDowngrade reports whether the group has only classic members, no more of them than a classic group may have, and a
// migration policy that allows the conversion.
func (g *consumerGroup) mayDowngrade() bool {
	n := len(g.members)
	allClassic := n > 0 && n == g.classicMemberCount
	return allClassic && n <= int(g.sh.svc.opts.Config.MaxSize) && g.image().Config.Groups.MigrationDowngrade
}

// downgrade converts the group to a classic group whose generation is the group epoch. If rebalance is true, the classic
// group begins with a rebalance.
func (g *consumerGroup) downgrade(rebalance bool) {
	im := g.image()
	next := newClassicGroup(g.group)
	next.state = Stable
	next.generation = g.epoch
	next.protocolType = consumerProtocol
	for _, m := range g.membersInJoinOrder() {
		next.add(&member{
			id: m.id, instance: m.instance, clientID: m.clientID, clientHost: m.clientHost, protocols: m.protocols,
			sessionTimeoutMs: int32(m.classicSessionTimeout.Milliseconds()), rebalanceTimeoutMs: m.rebalanceMs, assignment: m.classicAssignment(im),
		})
	}
	for _, m := range next.members {
		next.assignmentBytes += int64(len(m.assignment)) // the memory that stays charged for assignments
	}
	next.protocol = next.selectProtocol()
	if rebalance {
		next.leader = "" // marks a rebalance in progress, both in the record and for next.start below
	}
	g.convert(next)
	g.write(next.groupRecord(nil)) // nil: with the assignments that the members have
	g.flush()
	g.logInfo("converted consumer group to the classic protocol", "members", len(next.members), "generation", next.generation)
	// Start the timers. The text is the reason for the rebalance, if there is one.
	next.start("the group was converted to the classic protocol")
}
