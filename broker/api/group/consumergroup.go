package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/broker/api/group/assign"
	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication/election"
)

// consumerGroup is the membership of a group that uses the consumer protocol (KIP-848). During a migration it also has
// members that use the classic protocol (consumerclassic.go).
//
// This file keeps track of the members' subscriptions and computes the target assignment from them. consumerreconcile.go
// moves each member to its target. The embedded heartbeatGroup has what consumer, share and streams groups have in common.
// heartbeatGroup calls limits, newMember, removed and computeTarget through the interface heartbeatRules.
type consumerGroup struct {
	heartbeatGroup[*consumerMember]

	// owners has, for each partition, the number of members that have it assigned or are still revoking it. A count exceeds 1
	// only while the group is being loaded, or if the assignor of a converted classic group gave a partition to several members.
	owners        map[election.PartitionID]int32
	assignorVotes counts  // for each assignor, the number of members that ask for it
	regexes       regexes // the regular expressions to which members subscribe, with the topics that match them

	classicMemberCount int
	classicProtocols   counts // for each protocol, the number of classic members that support it
}

// consumerMember is a member of a consumer group.
type consumerMember struct {
	heartbeatMember
	subscription

	target   assign.Assignment // the partitions that the assignor has chosen for the member
	assigned holdings          // the partitions that the member may consume now
	revoking holdings          // the partitions that the member must give up, and may still be consuming
}

// subscription is what a member of a consumer group asks for.
type subscription struct {
	topics    []string   // sorted
	regex     string     // "" if none
	assignor  *string    // the server-side assignor that the member asks for, or nil
	protocols []protocol // those of a classic member's JoinGroup; empty for a member of the consumer protocol
}

func newConsumerGroup(base *group) *consumerGroup {
	g := &consumerGroup{owners: map[election.PartitionID]int32{}}
	g.init(base, ConsumerType, g)
	return g
}

// limits returns the group's heartbeat settings and its maximum number of members.
func (g *consumerGroup) limits(im *meta.Image) (config.Heartbeats, int32) {
	return im.GroupConfig(g.id).Consumer, im.Config.Groups.ConsumerMaxSize
}

func (g *consumerGroup) newMember() *consumerMember { return &consumerMember{} }

// removed releases the subscription and the partitions of a member that is no longer in the group.
func (g *consumerGroup) removed(m *consumerMember) {
	g.countSubscription(m.subscription, -1)
	g.setHoldings(m, nil /* assigned */, nil /* revoking */)
	if len(g.members) == 0 {
		g.owners = map[election.PartitionID]int32{} // frees the memory of the old map, which never shrinks
	}
}

// countSubscription adds n to the group's member counts for the topics, regular expression, assignor and classic protocols
// of a subscription. n is 1 when a member takes on the subscription, and -1 when a member drops it.
func (g *consumerGroup) countSubscription(s subscription, n int) {
	g.watch(s.topics, n) // counts the subscriptions of each topic in g.topics
	if s.regex != "" {
		g.adjustSubscribers(s.regex, n)
	}
	if s.assignor != nil {
		g.assignorVotes.add(*s.assignor, n)
	}
	if len(s.protocols) > 0 {
		g.classicMemberCount += n
	}
	for _, p := range s.protocols {
		g.classicProtocols.add(p.name, n)
	}
}

func (g *consumerGroup) setSubscription(m *consumerMember, s subscription) {
	g.countSubscription(s, 1) // add first, so that a topic or regex of both subscriptions keeps a count above 0
	g.countSubscription(m.subscription, -1)
	m.subscription = s
}

// subscribe changes a member's subscription, and reports whether its topic names or its regular expression have changed. If
// the change can affect the target assignment, the next heartbeatGroup.refresh raises the group epoch.
func (g *consumerGroup) subscribe(m *consumerMember, s subscription) (topicsChanged bool) {
	namesChanged, regexChanged := !slices.Equal(s.topics, m.topics), s.regex != m.regex
	sameAssignor := !differs(s.assignor, m.assignor) // also true if s names no assignor
	if !namesChanged && !regexChanged && sameAssignor && slices.EqualFunc(s.protocols, m.protocols, protocol.equal) {
		return false
	}
	im := g.image()
	oldAssignor := g.assignorName(im)
	g.setSubscription(m, s)
	g.markMember(m, memberPart) // the member's record must be written
	// A regular expression is resolved once it has been matched against the topics, which happens in the background. An
	// expression that is not resolved yet raises the epoch later, in applyMatches.
	matchesChanged := regexChanged && (s.regex == "" || g.regexes.byText[s.regex].resolved)
	if namesChanged || matchesChanged || oldAssignor != g.assignorName(im) {
		g.invalidate()
	}
	return namesChanged || regexChanged
}

// isSubscribed reports whether m subscribes to the topic, by name or by its regular expression.
func (g *consumerGroup) isSubscribed(im *meta.Image, m *consumerMember, id assign.TopicID) bool {
	t := im.TopicByID(id)
	if t == nil {
		return false
	}
	_, named := slices.BinarySearch(m.topics, t.Name)
	_, matched := slices.BinarySearch(g.regexes.topics(m.regex), t.Name)
	return named || matched
}

// assignorName returns the assignor that most members ask for. A tie goes to the first in group.consumer.assignors.
func (g *consumerGroup) assignorName(im *meta.Image) string {
	names := im.Config.Groups.ConsumerAssignors
	return slices.MaxFunc(names, func(a, b string) int { return g.assignorVotes[a] - g.assignorVotes[b] })
}

// computeTarget runs the group's assignor, and sets the target of each member.
func (g *consumerGroup) computeTarget(im *meta.Image) {
	// Describe the members to the assignor; specs[i] stands for members[i]. In an exclusive group (exclusive.go) only the oldest
	// member consumes. The others are standbys, which are left out and get an empty target.
	members := make([]*consumerMember, 0, len(g.members))
	specs := make([]assign.Member, 0, len(g.members))
	var previous *consumerMember
	var ids []assign.TopicID
	anyHasRack := false
	isStandby := g.chooseActive()
	for _, m := range g.members {
		if isStandby(m) {
			g.setTarget(m, nil)
			continue
		}
		// Usually all members have the same subscription, so the topic IDs of the previous member are reused if possible.
		if previous == nil || m.regex != previous.regex || !slices.Equal(m.topics, previous.topics) {
			ids = appendTopicIDs(nil, im, sortedSet(slices.Concat(m.topics, g.regexes.topics(m.regex))))
		}
		previous = m
		anyHasRack = anyHasRack || m.rack != nil
		members = append(members, m)
		specs = append(specs, assign.Member{ID: m.id, InstanceID: orEmpty(m.instance), Rack: orEmpty(m.rack), Topics: ids, Current: m.target})
	}

	// Describe the subscribed topics. im.Source(t) is t itself, unless t is a view, which has the partitions of another topic.
	var topics []assign.Topic
	for name := range g.topics {
		if t := im.Topic(name); t != nil {
			spec := assign.Topic{ID: t.ID, Partitions: int32(len(im.Source(t).Partitions))}
			if anyHasRack {
				spec.Racks = partitionRacks(im, t)
			}
			topics = append(topics, spec)
		}
	}

	// The assignor returns one target for each of specs.
	for i, target := range assign.ByName[g.assignorName(im)](specs, topics) {
		g.setTarget(members[i], target)
	}
}

// setTarget sets the target of m. If the target has changed, its record is marked to be written.
func (g *consumerGroup) setTarget(m *consumerMember, target assign.Assignment) {
	if !target.Equal(m.target) {
		m.target = target
		g.markMember(m, targetPart)
	}
}

// appendTopicIDs appends the IDs of the topics that exist.
func appendTopicIDs(ids []assign.TopicID, im *meta.Image, names []string) []assign.TopicID {
	for _, name := range names {
		if t := im.Topic(name); t != nil {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// checkCommit returns the error that rejects an offset commit, or nil. A member may commit with an older member epoch, but
// only for the partitions that it has held since that epoch, including those that it is revoking.
func (g *consumerGroup) checkCommit(c *commit) *kerr.Error {
	err := g.checkMemberCommit(c, func(m *consumerMember, o commitOffset) (sinceEpoch int32, held bool) {
		id := election.PartitionID{Topic: o.topicID, Index: o.partition}
		if since, ok := m.assigned.epochOf(id); ok {
			return since, true
		}
		return m.revoking.epochOf(id)
	})
	if err != nil {
		return err
	}
	// In an exclusive group, a former active member that has rejoined as a standby has a valid epoch and no partitions. It
	// must not overwrite the offsets of its successor, so a member without partitions is refused as if its epoch were old.
	m := g.members[c.req.MemberID]
	isStandby := m != nil && len(m.assigned)+len(m.revoking) == 0 && g.hasStandbys()
	if !isStandby {
		return nil
	}
	if m.isClassic() || c.producer != nil { // c.producer is set in a transaction
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// tombstones returns the records that delete the group's regular expressions and its membership.
func (g *consumerGroup) tombstones() (records []coordinator.Record) {
	for text := range g.regexes.byText {
		records = append(records, g.record(regexPart, text, nil /* value */))
	}
	return append(records, g.heartbeatGroup.tombstones()...)
}

// resume starts the timers after a load, and drops the regular expressions to which no member subscribes. A write that was
// cut short can leave the record of such an expression in the log.
func (g *consumerGroup) resume() {
	g.heartbeatGroup.resume()
	for text := range g.regexes.byText {
		g.adjustSubscribers(text, 0) // changes no count, but drops the expression if its count is 0
	}
}
