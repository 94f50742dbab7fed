package group

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"

	"millrace/broker/api/coordinator"
	"millrace/broker/base/config"
	"millrace/broker/meta"
)

// heartbeatGroup is what the consumer, share and streams protocols have in common. Each embeds it, supplies
// heartbeatRules, and overrides the methods of the interface membership in which it differs. M is a pointer to its member type.
//
// A change of members, subscriptions or topics raises the group epoch. A later heartbeat computes the target assignment
// for that epoch. Each member then moves to its target in its own heartbeats, and takes on the assignment epoch.
type heartbeatGroup[M protocolMember] struct {
	*group
	rules     heartbeatRules[M]
	groupType Type

	members       map[string]M // by member ID
	staticMembers map[string]M // by instance ID; nil until a static member joins

	// In an exclusive group, only the oldest member is active, and the others are standbys (exclusive.go).
	lastJoinSeq int64 // the sequence number (seniority.seq) of the member that joined last
	activeRank  int64 // the active member's stored rank by age (seniority.rank); 0 unless the group is exclusive

	// epoch is the group epoch, and assignmentEpoch is the group epoch for which the target assignment was computed.
	// Invariant: member epoch <= assignmentEpoch <= epoch.
	epoch           int32
	assignmentEpoch int32
	assignedAtMs    int64 // when the target assignment was computed; 0 if the next may be computed at once
	emptySinceMs    int64 // when the last member left; -1 if the group has members, or has never had any
	epochStale      bool  // the next refresh raises the epoch

	// The group watches the topics on which its assignment depends. It notices a change of one by comparing hashes.
	topics             counts // the watched topics, each with the number of its subscriptions
	metadataHash       int64  // the hash of the watched topics at the group epoch
	hashedImageVersion int64  // version of the metadata image for which metadataHash was last checked, or notHashed

	assignmentBytes int64 // how much of the memory charged to the group is for its assignment

	// The group is stored as several records in __consumer_offsets, one for each recordPart. A record is marked when its
	// content changes, and the next flush encodes and writes it (heartbeatrecord.go).
	markedParts   recordPart // the group's own records that are marked
	markedMembers []M        // the members that have marked records
}

// heartbeatRules is what a protocol adds to a heartbeatGroup.
type heartbeatRules[M protocolMember] interface {
	// limits returns the group's timeouts and its maximum number of members.
	limits(im *meta.Image) (timeouts config.Heartbeats, maxSize int32)
	newMember() M
	// computeTarget sets the target of each member, and marks the targetPart of those whose target has changed.
	computeTarget(im *meta.Image)
	// targetBytes returns the size of the assignment that computeTarget would make.
	targetBytes(im *meta.Image) int64
	// removed releases the subscriptions and the assignment of a member that is no longer in the group. It also runs
	// while the coordinator loads the group from its log.
	removed(m M)

	// encode appends the value of a record, without its version. The part is groupPart, for which m is nil, memberPart,
	// targetPart or currentPart.
	encode(b []byte, part recordPart, m M) []byte
	// decode applies a value that encode has written. For the tombstone of a targetPart or currentPart, r is nil. The
	// bytes of r are valid only during the call.
	decode(r *kbin.Reader, part recordPart, m M)
}

// initialEpoch is the group epoch and assignment epoch of a new group. It is higher than 0, the member epoch with
// which members join.
const initialEpoch = 1

// notHashed is a value of hashedImageVersion that makes the next refresh compute the hash. It equals the version of no
// metadata image, because those begin at -1.
const notHashed = -2

func (g *heartbeatGroup[M]) init(base *group, t Type, rules heartbeatRules[M]) {
	*g = heartbeatGroup[M]{
		group: base, rules: rules, groupType: t, members: map[string]M{},
		epoch: initialEpoch, assignmentEpoch: initialEpoch, emptySinceMs: -1, hashedImageVersion: notHashed,
	}
}

func (g *heartbeatGroup[M]) timeouts() config.Heartbeats {
	timeouts, _ := g.rules.limits(g.image())
	return timeouts
}

// heartbeatIntervalMs returns the heartbeat interval that a response tells the member.
func (g *heartbeatGroup[M]) heartbeatIntervalMs() int32 {
	return int32(g.timeouts().HeartbeatInterval.Milliseconds())
}

// logInfo logs an event of the group.
func (g *heartbeatGroup[M]) logInfo(message string, args ...any) {
	g.sh.svc.log.Info(message, append([]any{"group", coordinator.TruncateForLog(g.id), "type", g.groupType.String()}, args...)...)
}

// watch adds n, which may be negative, to the number of subscriptions of each topic. A topic is watched while it has
// subscriptions, and a change of a watched topic raises the group epoch.
func (g *heartbeatGroup[M]) watch(topics []string, n int) {
	for _, name := range topics {
		before := len(g.topics)
		g.topics.add(name, n)
		if len(g.topics) != before { // the set of watched topics has changed
			g.hashedImageVersion = notHashed
		}
	}
}

// invalidate makes the next refresh raise the group epoch.
func (g *heartbeatGroup[M]) invalidate() { g.epochStale = true }

// refresh brings the group epoch and the target assignment up to date. Call it in each heartbeat, after the request's
// fields have been applied to the member, and before the member moves towards its target.
func (g *heartbeatGroup[M]) refresh() {
	im := g.image()
	g.refreshEpoch(im)
	g.refreshTarget(im)
}

// refreshEpoch raises the group epoch if the group was invalidated or a watched topic has changed.
func (g *heartbeatGroup[M]) refreshEpoch(im *meta.Image) {
	if g.hashedImageVersion != im.Version {
		hash := g.sh.topicHashes.sum(im, g.topics)
		// The hash also covers whether the group is exclusive, so that a change of that config raises the epoch too.
		if g.hasStandbys() { // the group is exclusive
			hash += exclusiveHashOffset
		}
		g.epochStale = g.epochStale || hash != g.metadataHash
		g.metadataHash, g.hashedImageVersion = hash, im.Version
	}
	if g.epochStale {
		g.raiseEpoch()
	}
}

// raiseEpoch increments the group epoch, and marks the record that stores it.
func (g *heartbeatGroup[M]) raiseEpoch() {
	g.epochStale = false
	g.epoch++
	g.mark(groupPart)
}

// refreshTarget computes the target assignment of the group epoch, at most once in the assignment interval. When many
// members join together, the target is then computed a few times, instead of once for each member.
func (g *heartbeatGroup[M]) refreshTarget(im *meta.Image) {
	if g.assignmentEpoch >= g.epoch {
		return
	}
	start := g.sh.svc.opts.ClusterTime()
	// The age is negative if the clock was set back, or is behind that of the previous coordinator.
	// The target is computed at once in that case.
	ageMs := start.UnixMilli() - g.assignedAtMs
	if ageMs >= 0 && ageMs < g.timeouts().AssignmentInterval.Milliseconds() {
		return // the first heartbeat after the interval computes the target
	}
	size := g.rules.targetBytes(im)
	// Charge the growth of the assignment to the user who is charged for the group's memory (memory.go).
	if !g.growAsOwner(size - g.assignmentBytes) {
		return // there is no room; the members keep their assignments, and each heartbeat tries again
	}
	g.assignmentBytes = max(g.assignmentBytes, size) // the charge falls only at the next measurement of the group's memory
	g.rules.computeTarget(im)
	end := g.sh.svc.opts.ClusterTime()
	g.setAssignmentEpoch(end.UnixMilli())
	g.sh.svc.assignmentCount.Add(1)
	g.logInfo("computed target assignment", "epoch", g.epoch, "members", len(g.members), "took", end.Sub(start))
}

// setAssignmentEpoch notes that the target assignment is that of the current group epoch. atMs is when the assignment
// interval begins, or 0 if the next assignment need not wait.
func (g *heartbeatGroup[M]) setAssignmentEpoch(atMs int64) {
	g.assignmentEpoch = g.epoch
	g.assignedAtMs = atMs
	g.mark(assignmentPart)
}

// sortedMembers returns the members in the order of their IDs.
func (g *heartbeatGroup[M]) sortedMembers() []M {
	return slices.SortedFunc(maps.Values(g.members), func(a, b M) int { return cmp.Compare(a.base().id, b.base().id) })
}

// The following methods implement or serve the interface membership, which documents them.

func (g *heartbeatGroup[M]) kind() Type { return g.groupType }

func (g *heartbeatGroup[M]) summary() summary {
	return summary{state: g.state(), protocolType: g.groupType.String(), memberCount: len(g.members)}
}

func (g *heartbeatGroup[M]) state() State {
	switch {
	case len(g.members) == 0:
		return Empty
	case g.assignmentEpoch < g.epoch:
		return Assigning
	}
	for _, m := range g.members {
		if b := m.base(); b.state != memberStable || b.epoch != g.assignmentEpoch {
			return Reconciling
		}
	}
	return Stable
}

func (g *heartbeatGroup[M]) subscribes(topic string) bool { return g.topics[topic] > 0 }

// retention always lets an offset expire if no member subscribes to its topic. In an empty group, the retention time
// counts from when the group became empty.
func (g *heartbeatGroup[M]) retention() (fromMs int64, expires bool) { return g.emptySinceMs, true }

func (g *heartbeatGroup[M]) checkOffsetDelete() *kerr.Error { return nil }

// checkFetch returns the error that rejects an OffsetFetch. A member must send its current epoch.
func (g *heartbeatGroup[M]) checkFetch(memberID *string, epoch int32) *kerr.Error {
	if memberID == nil && epoch < 0 {
		return nil // an administrator, or a version without these fields
	}
	m, ok := g.members[orEmpty(memberID)]
	if !ok {
		return kerr.UnknownMemberID
	}
	if m.base().epoch != epoch {
		return kerr.StaleMemberEpoch
	}
	return nil
}

// checkMemberCommit implements checkCommit. The Generation of the request is the member epoch, or negative if the sender is
// not a member.
//
// A member's epoch can rise while its commit is under way. An older epoch is therefore accepted if the member has held every
// partition of the commit since that epoch (KIP-1251). heldSince returns the epoch in which the member got a partition, or
// false if the member does not hold it.
func (g *heartbeatGroup[M]) checkMemberCommit(c *commit, heldSince func(M, commitOffset) (int32, bool)) *kerr.Error {
	req, transactional := c.req, c.producer != nil
	nonMemberOfEmptyGroup := req.Generation < 0 && len(g.members) == 0
	anonymousTransaction := transactional && c.isAnonymous() // TxnOffsetCommit names no member before version 3
	if nonMemberOfEmptyGroup || anonymousTransaction {
		return nil
	}
	m, ok := g.members[req.MemberID]
	if !ok {
		return kerr.UnknownMemberID
	}
	b := m.base()
	isClassic := b.classicSessionTimeout > 0 // only a member that uses the classic protocol has this timeout
	// Choose the error for a wrong epoch. STALE_MEMBER_EPOCH came with OffsetCommit version 9, which members of a heartbeat
	// protocol must use. Classic members get ILLEGAL_GENERATION. So does a TxnOffsetCommit before version 6, which arrives
	// here as an OffsetCommit of a version below 9 (asOffsetCommit).
	wrongEpoch := kerr.StaleMemberEpoch
	switch {
	case isClassic, transactional && req.Version < 9:
		wrongEpoch = kerr.IllegalGeneration
	case req.Version < 9: // a member of a heartbeat protocol
		return kerr.UnsupportedVersion
	}
	if req.Generation == b.epoch {
		return nil
	}
	if req.Generation > b.epoch {
		return wrongEpoch
	}
	for _, o := range c.offsets {
		if since, held := heldSince(m, o); !held || req.Generation < since {
			return wrongEpoch
		}
	}
	return nil
}

// resume starts the timers after the coordinator has loaded the group. Each member gets a full session timeout, because it
// could not send heartbeats during the load.
func (g *heartbeatGroup[M]) resume() {
	if len(g.members) == 0 {
		// An empty group stores the time at which it became empty as the time of its assignment (see encodeMarked). Without a
		// stored time, the last member may have left just now.
		g.emptySinceMs = cmp.Or(g.assignedAtMs, g.sh.svc.opts.ClusterTime().UnixMilli())
		g.assignedAtMs = 0
	}
	// In an exclusive group, the oldest member is the active one.
	if len(g.members) > 0 && g.hasStandbys() {
		g.activeRank = g.membersInJoinOrder()[0].base().rank
	}
	for _, m := range g.members {
		g.resetSession(m)
		if m.base().state == memberUnrevoked { // the member also gets a full rebalance timeout to give up its partitions
			g.armRebalance(m)
		}
	}
}

func (g *heartbeatGroup[M]) stop(*kerr.Error) {
	for _, m := range g.members {
		g.disarm(m)
	}
}
