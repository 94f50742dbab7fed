package quorum

import (
	"slices"

	"go.etcd.io/raft/v3/tracker"
)

// This file founds a quorum, which means creating it at a cluster's first start, and admits nodes to it. Both depend on the
// hello frames that every node periodically sends to the voters. Each node keeps what it has heard in the table c.peers,
// where a peer counts as present if a frame has come from it within silenceTicks. The voter with the lowest node ID founds
// the quorum from that table, and later the leader derives membership changes from it.
//
// Members are identified by raft ID, which consists of the node ID and a random number. A node takes a new raft ID when it
// has lost its state, for example because its disk was wiped.

// sayHello announces this node to its contacts, which are the voters and the nodes given to Suggest. Hello frames serve to
// found a quorum and to join one. Like all frames, they also carry marks, by which a node detects that it has lost
// state (see "Wiped and restored nodes" in the package documentation).
func (c *Core) sayHello() {
	for _, v := range c.contacts() {
		if v.ID == c.cfg.NodeID {
			continue
		}
		var to raftID // stays 0 until this node has heard the voter's raft ID
		if p := c.peers.lastHeardOnNode(v.ID); p != nil {
			to = p.id
		}
		c.sendTo(v.ID, to, c.hello())
	}
	// Warn of absent voters only when they have had time to answer after this node's start.
	if c.leadership.Leader == NoNode && c.now >= 2*silenceTicks {
		if absent := c.absentVoters(); len(absent) > 0 {
			c.warn("metadata quorum has no leader; waiting for voters", "nodes", absent)
			c.warnOfVotersThatLostState(absent)
		}
	}
}

// hello returns this node's hello. It includes the configured voters only until a list of voters is recorded in the log,
// because the recorded list replaces the configuration.
func (c *Core) hello() helloBody {
	h := helloBody{address: c.address, directory: c.cfg.Directory}
	if !c.members.hasVoterList() {
		h.voters = c.cfg.Voters
	}
	return h
}

// absentVoters returns the other voters from which no frame has come within silenceTicks.
func (c *Core) absentVoters() (absent []NodeID) {
	for _, v := range c.contacts() {
		if v.ID != c.cfg.NodeID && !c.peers.lastHeardOnNode(v.ID).present(c.now) {
			absent = append(absent, v.ID)
		}
	}
	return absent
}

// receiveHello updates the peer p from its hello h, which has arrived in the frame f. Above all, it records whether both nodes
// are configured with the same voters.
func (c *Core) receiveHello(f frame, h helloBody, p *peer) {
	isFirstHello := p.hello == helloNone
	p.address, p.directory = h.address, h.directory
	switch {
	case c.members.hasVoterList() || len(c.cfg.Voters) == 0:
		// This node has no configured voters, or the list in the log has replaced them, so there is nothing to compare.
		p.hello = helloAgreed
	case len(h.voters) == 0:
		// The sender is configured with no voters, so the leader has to record the list in the log for it.
		p.hello = helloNeedsList
	case !slices.Equal(h.voters, c.cfg.Voters):
		p.hello = helloOtherVoters
		// Refuse a new node. For a member only log a warning, because operators change the list one node at a time.
		if !c.members.isMember(p.id) {
			c.send(p.id, refusedOtherVoters)
			c.warn("refused a node that tried to join the metadata quorum", "node", p.id.node(),
				"reason", refusalReasons[refusedOtherVoters], "its_voters", h.voters, "own_voters", c.cfg.Voters)
			return
		}
		c.warn("a member has other controller.quorum.voters; restart the nodes one at a time with the same list",
			"node", p.id.node(), "its_voters", h.voters, "own_voters", c.cfg.Voters)
		return
	case f.quorum == 0 && f.to == c.state.id:
		// The sender belongs to no quorum. A new quorum is founded only when that is true of every voter. The hello is
		// addressed to this node's current raft ID, so it cannot be a delayed one from before this node had that ID.
		p.hello = helloUnjoined
	default:
		p.hello = helloAgreed
	}
	// The quorum may have a member with the sender's node ID, but an older raft ID. If the node was wiped, the old raft ID
	// falls silent. If it is still heard silenceTicks after the sender has appeared, two processes have the same node ID.
	old := c.peers.find(c.members.memberOn(p.id.node()))
	hasOtherRaftID := old != nil && old != p
	if hasOtherRaftID && old.heardAt-p.firstHeardAt >= silenceTicks {
		c.refuse(p.id, refusedDuplicate)
	}
	// Answer a first hello at once. If c.peers was too full to keep p, do not answer, because each of the sender's hellos
	// would look like the first.
	if isFirstHello && c.peers.find(p.id) != nil {
		c.send(p.id, c.hello())
	}
	c.tryFoundQuorum() // this hello may be the last one that was needed to found a quorum
}

// refusalReasons has the text for the operator, for each refusal that the operator has to resolve.
var refusalReasons = [...]string{
	refusedOtherQuorum: "the nodes belong to different clusters with the same cluster ID; if the voters have lost their disks and founded " +
		"a new cluster, the refused node may have the only copy of the old one: to keep it, stop the voters and run millrace recover-quorum " +
		"on the refused node; otherwise correct controller.quorum.voters, or give the refused node empty log dirs; " +
		"after recover-quorum on another node, remove only its " + logName,
	refusedOtherVoters: "the nodes have different controller.quorum.voters; use the same list on all nodes",
	refusedDuplicate:   "another running node has the same node.id; give each node its own",
}

// refuse tells a node why it may not join, and logs the reason.
func (c *Core) refuse(id raftID, why refusalBody) {
	c.warn("refused a node that tried to join the metadata quorum", "node", id.node(), "reason", refusalReasons[why])
	c.send(id, why)
}

// receivedRefusal is the latest refusal from a voter.
type receivedRefusal struct {
	reason     refusalBody
	receivedAt ticks
}

// recentRefusals returns the refusals that voters have sent within silenceTicks. A voter repeats its refusal for each hello,
// so a refusal that has not been repeated no longer holds.
func (c *Core) recentRefusals() (recent []Refusal) {
	for _, v := range c.contacts() {
		if r, ok := c.refusals[v.ID]; ok && c.now-r.receivedAt < silenceTicks {
			recent = append(recent, Refusal{v.ID, refusalReasons[r.reason]})
		}
	}
	return recent
}

// receiveRefusal handles a refusal of this node. A removed member joins again under a new raft ID, and a refused leader
// may have to stop. Any other refusal needs the operator, so it is logged and kept for Status.
func (c *Core) receiveRefusal(from raftID, why refusalBody) {
	if why == refusedRetired {
		// The quorum has removed this node's raft ID. Storage has lost nothing, so the new raft ID is stored as an ordinary
		// change of state (writeState), and not as a rollback (writeRollback).
		c.renewID(writeState, "the quorum has removed this member", from)
		return
	}
	if why == refusedLostCommits {
		// The sender has committed entries that this node, as the leader, lacks.
		c.refusedAsLeader(from)
		return
	}
	if HasVoter(c.contacts(), from.node()) {
		c.refusals[from.node()] = receivedRefusal{why, c.now}
	}
	c.warn("a voter refused to let this node join the metadata quorum", "node", from.node(), "reason", refusalReasons[why])
}

// tryFoundQuorum founds a new quorum if this node is the voter with the lowest node ID, and every voter has said that it belongs
// to no quorum. A majority would not be enough: two wiped voters out of three would found a second cluster.
func (c *Core) tryFoundQuorum() {
	hasQuorum := c.state.snapshot.quorum != 0
	isFirstVoter := len(c.cfg.Voters) > 0 && c.cfg.NodeID == c.cfg.Voters[0]
	if hasQuorum || !isFirstVoter {
		return
	}
	voters := []raftID{c.state.id}
	for _, node := range c.cfg.Voters[1:] {
		p := c.peers.lastHeardOnNode(node)
		if !p.present(c.now) || p.hello != helloUnjoined {
			return // receiveHello tries again
		}
		voters = append(voters, p.id)
	}
	if c.cfg.FoundingError != nil {
		c.stop(c.cfg.FoundingError)
		return
	}
	c.logRoutine("founding a new metadata quorum", "voters", c.cfg.Voters)
	const epoch, offset = 0, 0 // the log is empty, so the snapshot has no data either
	s := firstSnapshot(c.state.id, voters, epoch, offset, nil)
	c.members = s.members
	c.log = newMemoryLog(s)
	c.saveSnapshot(writeSnapshot, s)
	c.queueRestore(s)
	// Restart the raft library with these voters. phaseStarting does so once the snapshot is durable.
	phaseTransitions.Move(&c.phase, phaseStarting)
}

// nextChange returns the next membership change that the leader should make, if there is one. A new list of voters comes
// first. The other changes concern the nodes that say hello:
//   - A new node becomes a learner.
//   - A learner that is listed as a voter is promoted once it has caught up.
//   - If a member's node has come back with a new raft ID, the old raft ID is removed.
func (c *Core) nextChange(progress map[raftID]tracker.Progress) (change, bool) {
	if listed := c.listToRecord(); listed != nil {
		return change{kind: listVoters, id: c.state.id, listed: listed}, true
	}
	listed := c.listedVoters()
	for _, p := range c.peers {
		// A peer agrees if it has said hello, and is not configured with other voters than this node.
		if !p.present(c.now) || !p.agrees() {
			continue
		}
		if c.members.isVoter(p.id) || c.members.isRetired(p.id) {
			continue // a voter needs no change, and a removed raft ID is never added again
		}
		if c.members.isLearner(p.id) {
			caughtUp := progress[p.id].Match >= c.leader.recentCommit
			if HasVoter(listed, p.id.node()) && caughtUp {
				return change{kind: promoteLearner, id: p.id}, true
			}
			continue
		}
		old := c.members.memberOn(p.id.node())
		if old == 0 {
			return change{kind: addLearner, id: p.id}, true
		}
		// The node already has a member. Either the node has taken a new raft ID, or two processes have one node ID. Only
		// silence of the old ID tells these cases apart, and a new leader must first have listened for long enough.
		oldIsSilent := !c.peers.find(old).present(c.now)
		listenedLongEnough := c.now-c.leader.electedAt >= silenceTicks
		if oldIsSilent && listenedLongEnough {
			return change{kind: removeMember, id: old}, true
		}
	}
	return change{}, false
}
