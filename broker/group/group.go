package group

import (
	"slices"
	"time"

	"millrace/broker/coordinator"

	"github.com/twmb/franz-go/pkg/kerr"
)

// group is one group, with members, committed offsets or both. All fields are guarded by the shard's lock.
type group struct {
	sh    *shard
	id    string
	state State
	// stateSinceMs is the wall-clock time of the last state change, or -1 if unknown. While the group is Empty, offset
	// retention counts from this time.
	stateSinceMs int64

	generation   int32
	protocolType string // "" if the group has never had a member and only commits offsets
	protocol     string // "" while none is chosen
	leader       string // member id, "" if none

	members map[string]*member
	static  map[string]string // group.instance.id -> member id
	pending map[string]*pendingMember
	nextSeq uint64

	supported    map[string]int // protocol -> number of members that support it
	awaitingJoin int            // number of members with a waiting JoinGroup

	// inInitialDelay is set when PreparingRebalance was entered from Empty. That rebalance lasts for the initial
	// rebalance delay, even if all members have joined.
	inInitialDelay bool
	// newMemberAdded is set when a member joins during the initial delay, which extends the delay.
	newMemberAdded bool
	initialLeft    time.Duration // how much further the initial delay can be extended
	joinTimer      coordinator.Timer

	// unsynced holds the members that have not sent SyncGroup in this generation.
	unsynced  map[string]struct{}
	syncTimer coordinator.Timer
	// generationPending is set until the current generation is on disk. No member may learn of it before then.
	generationPending bool
	// writingGeneration is set while any generation is being written, even a superseded one. The next generation waits
	// for that write. Otherwise every joining member would cause the whole group to be written again.
	writingGeneration bool
	// writingAssignment is set while the leader's assignment is being written.
	writingAssignment bool

	// subscribed holds the topics that any member subscribes to. It is nil if the subscriptions cannot be decoded.
	subscribed map[string]struct{}

	offsets        offsetTable
	pendingOffsets pendingOffsets
	// committing is the number of offset commits that are being written.
	committing   int
	latestCommit *commit  // the latest of those commits, or nil
	idleWaiters  []func() // run when committing drops to 0

	// persisted is set once the log has a commit or a metadata record of the group. As in Kafka, the group then
	// exists, even without members and offsets, until it is deleted or expires.
	persisted bool
	// deleting is set while the group's tombstones are being written. The group rejects requests meanwhile.
	deleting bool
}

// pendingMember is a client that was given a member ID and has not yet joined with it.
type pendingMember struct {
	id      string
	session coordinator.Timer
}

// consumerProtocol is the protocol type of consumers, the only one whose member metadata the coordinator decodes.
const consumerProtocol = "consumer"

func (sh *shard) newGroup(id string) *group {
	g := &group{
		sh: sh, id: id, stateSinceMs: sh.svc.now().UnixMilli(),
		members: map[string]*member{}, static: map[string]string{}, pending: map[string]*pendingMember{},
		unsynced: map[string]struct{}{}, supported: map[string]int{}, offsets: offsetTable{},
	}
	g.syncTimer = coordinator.Timer{Fire: g.expireSync}
	sh.groups[id] = g
	return g
}

// transitionTo changes the group's state.
func (g *group) transitionTo(s State) {
	g.state = s
	g.stateSinceMs = g.sh.svc.now().UnixMilli()
}

// validateMember checks the member ID and instance ID of a request.
func (g *group) validateMember(memberID string, instance *string) *kerr.Error {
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
func (g *group) add(m *member) {
	m.seq = g.nextSeq
	g.nextSeq++
	m.session = coordinator.Timer{Fire: func() { g.expireSession(m) }}
	g.members[m.id] = m
	g.countProtocols(m, 1)
	if m.instance != nil {
		g.static[*m.instance] = m.id
	}
	if len(g.members) == 1 {
		g.leader = m.id
	}
}

// remove removes m from the group. Its waiting requests get UNKNOWN_MEMBER_ID.
func (g *group) remove(m *member) {
	g.answerJoinError(m, kerr.UnknownMemberID)
	g.answerSyncError(m, kerr.UnknownMemberID)
	g.sh.Disarm(&m.session)
	delete(g.members, m.id)
	g.countProtocols(m, -1)
	delete(g.unsynced, m.id)
	if m.instance != nil && g.static[*m.instance] == m.id {
		delete(g.static, *m.instance)
	}
	if g.leader == m.id {
		g.leader = "" // elected once, with the next generation: thousands of members may leave before then
	}
}

func (g *group) removePending(p *pendingMember) {
	g.sh.Disarm(&p.session)
	delete(g.pending, p.id)
	g.sh.untrackPending(p)
}

// membersInJoinOrder returns the members in the order in which they joined.
func (g *group) membersInJoinOrder() []*member {
	all := make([]*member, 0, len(g.members))
	for _, m := range g.members {
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b *member) int {
		if a.seq < b.seq {
			return -1
		}
		return 1
	})
	return all
}

// countProtocols adds n to the count of each protocol that m supports.
func (g *group) countProtocols(m *member, n int) {
	for _, p := range m.protocols {
		if g.supported[p.name] += n; g.supported[p.name] == 0 {
			delete(g.supported, p.name)
		}
	}
}

// rebalanceTimeout returns the longest rebalance timeout of any member.
func (g *group) rebalanceTimeout() time.Duration {
	var longest int32
	for _, m := range g.members {
		longest = max(longest, m.rebalanceMs)
	}
	return ms(longest)
}

// removeIfUnused removes a group that has no members, no offsets and no records in the log. Such groups are left by
// clients that never joined with the member ID they were given, and by failed commits.
func (g *group) removeIfUnused() {
	if g.state == Empty && len(g.members) == 0 && len(g.pending) == 0 && len(g.offsets) == 0 &&
		g.committing == 0 && !g.persisted && !g.deleting && g.sh.groups[g.id] == g {
		g.transitionTo(Dead)
		delete(g.sh.groups, g.id)
	}
}
