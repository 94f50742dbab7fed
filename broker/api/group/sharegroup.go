package group

import (
	"slices"

	"millrace/broker/api/group/assign"
	"millrace/broker/base/config"
	"millrace/broker/meta"

	"github.com/twmb/franz-go/pkg/kerr"
)

// shareGroup is the membership of a share group (KIP-932). Members may share a partition, so nothing is revoked and a
// member takes its target at once. The group has no committed offsets: its positions are with the share coordinators,
// and a partition is assigned only when its state has been created there.
//
// The embedded heartbeatGroup has the members and the epochs. It calls the shareGroup back through the interface
// heartbeatRules, for example for limits and computeTarget. shareGroup also implements the interface membership.
type shareGroup struct {
	heartbeatGroup[*shareMember]

	stored storedTopics // the partitions that have state at the share coordinators

	// One operation on the state at the share coordinators runs at a time (sharestate.go).
	operation        shareOperation // the one that is running, or noOperation
	queuedOperations []func()       // each starts an operation that is waiting; oldest first

	// checkedEpoch is the group epoch at which the group last looked for partitions without state.
	checkedEpoch int32
	retryAtMs    int64 // when a failed creation of that state may be repeated; 0 after a success
}

// shareMember is a member of a share group. target is its part of the latest target assignment, and assigned is what it
// has been told so far.
type shareMember struct {
	heartbeatMember
	topics           []string // the subscription, sorted
	target, assigned assign.Assignment
}

func newShareGroup(base *group) *shareGroup {
	g := &shareGroup{stored: storedTopics{}}
	g.init(base, ShareType, g)
	return g
}

// limits returns the group's timeouts and its maximum number of members.
func (g *shareGroup) limits(im *meta.Image) (config.Heartbeats, int32) {
	return im.GroupConfig(g.id).Share.Heartbeats, im.Config.Groups.ShareMaxSize
}

func (g *shareGroup) newMember() *shareMember { return &shareMember{} }

// removed is called when m has left the group. It takes m out of the subscriber count of each of its topics.
func (g *shareGroup) removed(m *shareMember) { g.watch(m.topics, -1) }

// subscribe replaces the subscription of m, and adjusts the subscriber counts in g.topics.
func (g *shareGroup) subscribe(m *shareMember, topics []string) {
	g.watch(topics, +1)
	g.watch(m.topics, -1)
	m.topics = topics
}

// computeTarget sets the target of each member, and marks the changed targets to be written. It assigns only partitions
// that have state. The assignor takes a number of partitions for each topic, not a list. It therefore gets only the
// partitions before the first one without state.
func (g *shareGroup) computeTarget(im *meta.Image) {
	var topics []assign.Topic
	for name := range g.topics {
		if t := im.Topic(name); t != nil {
			if n := g.stored[t.ID].leadingInitialized(); n > 0 {
				topics = append(topics, assign.Topic{ID: t.ID, Partitions: n})
			}
		}
	}
	members := g.sortedMembers()
	isStandby := g.chooseActive()
	input := make([]assign.Member, len(members))
	for i, m := range members {
		input[i] = assign.Member{ID: m.id, Current: m.target}
		// In an exclusive group only the oldest member consumes. The others are standbys, which are given no topics here, and so
		// get no partitions.
		if !isStandby(m) {
			input[i].Topics = appendTopicIDs(nil, im, m.topics)
		}
	}
	for i, target := range assign.Share(input, topics) {
		if m := members[i]; !target.Equal(m.target) {
			m.target = target
			g.markMember(m, targetPart)
		}
	}
}

// reconcile gives a member its target, and reports whether its assignment has changed.
func (g *shareGroup) reconcile(m *shareMember) (changed bool) {
	if m.epoch == g.assignmentEpoch {
		return false
	}
	changed = !m.assigned.Equal(m.target)
	m.assigned = m.target
	g.advance(m, g.assignmentEpoch, memberStable)
	return changed
}

// summary reports one of the two states that Kafka's share groups have.
func (g *shareGroup) summary() summary {
	sum := summary{state: Stable, protocolType: ShareType.String(), memberCount: len(g.members)}
	if len(g.members) == 0 {
		sum.state = Empty
	}
	return sum
}

// A share group has no committed offsets. Requests that change them fail, and OffsetFetch finds none.

func (g *shareGroup) checkCommit(*commit) *kerr.Error       { return kerr.GroupIDNotFound }
func (g *shareGroup) checkOffsetDelete() *kerr.Error        { return kerr.GroupIDNotFound }
func (g *shareGroup) checkFetch(*string, int32) *kerr.Error { return nil }

// retention reports whether the group may expire; see membership.retention. Only a group without share state may. The state
// is the only record of which messages are yet to be delivered, so it stays until the group or the topic is deleted.
func (g *shareGroup) retention() (fromMs int64, expires bool) {
	const noStartTime = -1          // the group has no time of its own from which the retention counts
	g.stored.dropDeleted(g.image()) // the state of a deleted topic must not keep the group
	return noStartTime, len(g.stored) == 0 && g.operation == noOperation
}

// stop stops the timers and fails the queued operations.
func (g *shareGroup) stop(cause *kerr.Error) {
	g.heartbeatGroup.stop(cause)
	// The group is dead by now, so an operation that is started only answers its request with an error.
	for _, start := range slices.Clone(g.queuedOperations) {
		start()
	}
	g.queuedOperations = nil
}
