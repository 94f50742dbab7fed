package group

import (
	"cmp"
	"container/list"
	"maps"
	"slices"
	"time"

	"millrace/broker/api/coordinator"
	"millrace/net/fair"

	"github.com/twmb/franz-go/pkg/kerr"
)

// classicGroup is the membership of a group whose members use JoinGroup and SyncGroup. This file has its state and its
// rules for offsets. The requests and the rebalance are in join.go, sync.go and rebalance.go.
//
// The lock of the group's shard (g.sh) guards all fields. A shard holds the groups of one partition of __consumer_offsets.
type classicGroup struct {
	*group
	state State
	// stateSinceMs is the wall-clock time of the last state change, or -1 if unknown. While the group is Empty, offset
	// retention counts from this time.
	stateSinceMs int64

	generation   int32
	protocolType string // "" if the group has never had a member
	protocol     string // "" while none is chosen
	leader       string // member id, "" if none
	// sharing says whether this generation has standbys. In a group with the config "exclusive", only the oldest member
	// consumes. The others are standbys, and get no partitions (exclusiveclassic.go).
	sharing sharing

	members map[string]*member        // by member id
	static  map[string]string         // group.instance.id -> member id
	pending map[string]*pendingMember // by member id
	nextSeq uint64                    // member.seq of the next member that joins

	protocolSupport counts // protocol -> number of members that support it
	awaitingJoin    int    // number of members with a waiting JoinGroup

	// inInitialDelay is set when PreparingRebalance was entered from Empty. That rebalance lasts for the initial
	// rebalance delay, even if all members have joined.
	inInitialDelay bool
	// newMemberAdded is set when a member joins during the initial delay, which extends the delay.
	newMemberAdded   bool
	initialDelayLeft time.Duration     // how much further the initial delay can be extended
	joinTimer        coordinator.Timer // ends the initial delay or the join phase

	// unsynced holds the members that have not sent SyncGroup in this generation.
	unsynced  map[string]struct{}
	syncTimer coordinator.Timer // removes the members in unsynced when it fires
	// generationPending is set until the current generation is on disk. No member may learn of it before then.
	generationPending bool
	// writingGeneration is set while any generation is being written. Unlike generationPending, it also covers a generation
	// that a new rebalance has abandoned. Until the write ends, the join phase goes on even if all members have joined.
	// Members that join meanwhile thus share the next generation, instead of each causing a write of the whole group.
	writingGeneration bool
	// writingAssignment is set while the leader's assignment is being written.
	writingAssignment bool

	// assignmentBytes is the total size of the members' latest assignments. It counts against the memory limit for
	// groups even during a rebalance, so that the group can always get assignments of that size again.
	assignmentBytes int64

	// subscribed holds the topics that any member subscribes to. It is nil if the subscriptions cannot be decoded.
	subscribedTopics map[string]struct{}
}

// pendingMember is a client that was given a member ID and has not yet joined with it.
type pendingMember struct {
	id      string
	user    fair.User
	element *list.Element // in shard.pendingByAge
	session coordinator.Timer
}

// consumerProtocol is the protocol type of consumers, the only one whose member metadata the coordinator decodes.
const consumerProtocol = "consumer"

func newClassicGroup(base *group) *classicGroup {
	g := &classicGroup{
		group: base, stateSinceMs: base.sh.svc.opts.ClusterTime().UnixMilli(),
		members: map[string]*member{}, static: map[string]string{}, pending: map[string]*pendingMember{},
		unsynced: map[string]struct{}{},
	}
	g.syncTimer = coordinator.Timer{Fire: g.expireSync}
	return g
}

func (g *classicGroup) kind() Type { return ClassicType }

func (g *classicGroup) summary() summary {
	return summary{state: g.state, protocolType: g.protocolType, memberCount: len(g.members), pendingMemberCount: len(g.pending)}
}

func (g *classicGroup) tombstones() []coordinator.Record {
	return []coordinator.Record{groupTombstone(g.id)}
}

// checkCommit returns the error that rejects an OffsetCommit or TxnOffsetCommit, or nil. A member's accepted OffsetCommit
// also counts as a heartbeat.
func (g *classicGroup) checkCommit(c *commit) *kerr.Error {
	req := c.req
	transactional := c.producer != nil
	if req.Generation < 0 && g.state == Empty {
		return nil // a non-member may commit when no member's progress can be overwritten
	}
	if c.isAnonymous() { // the commit has no generation, member ID or instance ID
		if transactional {
			return nil // TxnOffsetCommit names no member before version 3
		}
		return kerr.UnknownMemberID
	}
	if err := g.validateMember(req.MemberID, req.InstanceID); err != nil {
		return err
	}
	switch {
	case req.Generation != g.generation:
		return kerr.IllegalGeneration
	case g.members[req.MemberID].standby: // a standby of an exclusive group owns no partition
		return kerr.IllegalGeneration
	case transactional: // accepted in any state of the group
		return nil
	case g.state == CompletingRebalance:
		return kerr.RebalanceInProgress // the member may already have lost the partition
	}
	g.resetSession(g.members[req.MemberID])
	return nil
}

// checkFetch accepts every OffsetFetch. The classic protocol does not check who reads the offsets.
func (g *classicGroup) checkFetch(*string, int32) *kerr.Error { return nil }

func (g *classicGroup) checkOffsetDelete() *kerr.Error {
	if g.state != Empty && g.protocolType != consumerProtocol {
		return kerr.NonEmptyGroup // the subscriptions of its members are unknown
	}
	return nil
}

// retention reports whether the group's offsets can expire now. An offset expires only if no member subscribes to its topic.
// The group must therefore be empty, or be stable and have known subscriptions.
//
// The retention time of an offset counts from fromMs or from its commit, whichever is later. fromMs is -1 if only the commit
// counts.
func (g *classicGroup) retention() (fromMs int64, expires bool) {
	switch {
	case g.protocolType == "": // the group has never had a member
		return -1, true
	case g.state == Empty:
		return g.stateSinceMs, true
	}
	return -1, g.state == Stable && g.subscribedTopics != nil
}

// transitionTo changes the group's state.
func (g *classicGroup) transitionTo(s State) {
	g.state = s
	g.stateSinceMs = g.sh.svc.opts.ClusterTime().UnixMilli()
}

// validateMember checks the member ID and instance ID of a request. A static member is fenced if its instance ID now
// belongs to another member ID.
func (g *classicGroup) validateMember(memberID string, instance *string) *kerr.Error {
	if instance != nil {
		current, ok := g.static[*instance]
		if !ok {
			return kerr.UnknownMemberID
		}
		if current != memberID {
			return kerr.FencedInstanceID
		}
	}
	if _, ok := g.members[memberID]; !ok {
		return kerr.UnknownMemberID
	}
	return nil
}

// add adds m to the group. The first member becomes the leader.
func (g *classicGroup) add(m *member) {
	m.seq = g.nextSeq
	g.nextSeq++
	m.session = coordinator.Timer{Fire: func() { g.expireSession(m) }}
	g.members[m.id] = m
	g.scheduleMeasurement() // schedules a new measurement of the group's memory
	g.countProtocols(m, 1)
	if m.instance != nil {
		g.static[*m.instance] = m.id
	}
	if len(g.members) == 1 {
		g.leader = m.id
	}
}

// remove removes m from the group. Its waiting requests get UNKNOWN_MEMBER_ID.
func (g *classicGroup) remove(m *member) {
	g.answerJoinError(m, kerr.UnknownMemberID)
	g.answerSyncError(m, kerr.UnknownMemberID)
	g.sh.Disarm(&m.session)
	delete(g.members, m.id)
	g.scheduleMeasurement()
	g.countProtocols(m, -1)
	delete(g.unsynced, m.id)
	if m.instance != nil && g.static[*m.instance] == m.id {
		delete(g.static, *m.instance)
	}
	if g.leader == m.id {
		g.leader = "" // the next generation elects one, so that many leaving members cause only one election
	}
}

// removePending forgets a member ID that was handed out for a client to join with.
func (g *classicGroup) removePending(p *pendingMember) {
	g.sh.Disarm(&p.session)
	delete(g.pending, p.id)
	g.scheduleMeasurement()
	g.sh.untrackPending(p)
}

// membersInJoinOrder returns the members in the order in which they joined.
func (g *classicGroup) membersInJoinOrder() []*member {
	all := slices.AppendSeq(make([]*member, 0, len(g.members)), maps.Values(g.members))
	slices.SortFunc(all, func(a, b *member) int { return cmp.Compare(a.seq, b.seq) })
	return all
}

// countProtocols adds n to the count of each protocol that m supports.
func (g *classicGroup) countProtocols(m *member, n int) {
	for _, p := range m.protocols {
		g.protocolSupport.add(p.name, n)
	}
}

// rebalanceTimeout returns the longest rebalance timeout of any member.
func (g *classicGroup) rebalanceTimeout() time.Duration {
	var longest int32
	for _, m := range g.members {
		longest = max(longest, m.rebalanceTimeoutMs)
	}
	return ms(longest)
}
