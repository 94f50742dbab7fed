package cluster

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"millrace/broker/meta"
	"millrace/net/peer"
	"millrace/net/wait"
	"millrace/replication/election"
	"millrace/replication/quorum"
)

const (
	// claimInterval is the pause between two attempts to reach a member whose port is closed.
	claimInterval = 25 * time.Millisecond
	// ClaimWait is how long a node must listen to be found by the running nodes that count it as a member.
	ClaimWait = 6 * claimInterval
	// maxClaimAddressBytes bounds the addresses in a Claim, which must fit into an inquiry.
	maxClaimAddressBytes = 600
)

// Member is a voter or a registered broker. A node with both roles may have two addresses.
type Member struct {
	ID      int32  `json:"id"`
	Address string `json:"address"`
}

// Claim tells the process at an address that the sender's cluster has a member there.
type Claim struct {
	ClusterID string         `json:"clusterID"`
	NodeID    int32          `json:"nodeID"`
	Others    []string       `json:"others"`    // addresses of some other members, the sender's first; empty if only History counts
	HasLeader bool           `json:"hasLeader"` // the sender knows an active controller
	History   quorum.History `json:"history"`
}

// Members returns the voters, and then the brokers.
func (c *Client) Members() []Member {
	return c.members(c.opts.Store.Members().Voters, c.opts.Store.Image())
}

func (c *Client) members(voters []quorum.Voter, im *meta.Image) (members []Member) {
	for _, v := range voters {
		if v.Address != "" {
			members = append(members, Member{int32(v.ID), v.Address})
		}
	}
	for _, n := range im.Brokers {
		address, _, err := c.brokerAddress(im, n.ID)
		if err == nil && !slices.Contains(members, Member{n.ID, address}) {
			members = append(members, Member{n.ID, address})
		}
	}
	return members
}

// NodeAt returns the ID of the member at an address. If there are several, the highest ID has joined last.
func NodeAt(members []Member, address string) (id int32, found bool) {
	for _, m := range members {
		if m.Address == address {
			id, found = max(id, m.ID), true
		}
	}
	return id, found
}

// claimAbsentMembers keeps sending a Claim to each member that is absent. A node that has lost its log dirs, or was
// restored to a time when it was alone, knows no address to ask, and would serve as a cluster of its own.
func (c *Client) claimAbsentMembers() {
	var claiming sync.Map // of Member
	var leaderSeen time.Time
	for c.ctx.Err() == nil {
		members, changed := c.opts.Store.Quorum().Members()
		if members.Alone {
			wait.Receive(c.ctx.Done(), changed)
			continue
		}
		version := c.opts.Store.Image().Version
		l, leaderChanged := c.opts.Store.Leadership()
		if l.Leader != quorum.NoNode {
			leaderSeen = time.Now()
		}
		absent := c.absentMembers(members.Voters, l, time.Since(leaderSeen) > searchInterval)
		for _, m := range absent {
			_, underWay := claiming.LoadOrStore(m, true)
			if !underWay {
				c.workers.Go(func() {
					c.claim(m)
					claiming.Delete(m)
				})
			}
		}
		if len(absent) == 0 && l.Leader != quorum.NoNode {
			c.awaitPossibleAbsence(version, changed, leaderChanged)
			leaderSeen = time.Now()
		}
		wait.Sleep(c.ctx.Done(), claimInterval)
	}
}

// awaitPossibleAbsence waits for a change of anything on which absentMembers depends: the image of the given version, the
// members, the leader or the connections.
func (c *Client) awaitPossibleAbsence(version int64, membersChanged, leaderChanged <-chan struct{}) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	go func() {
		defer cancel()
		_ = c.opts.Store.AwaitApplied(ctx, version+1) // an error ends the wait too
	}()
	select {
	case <-ctx.Done():
	case <-membersChanged:
	case <-leaderChanged:
	case <-c.opts.Transport.Disconnected():
	}
}

// absentMembers returns the members that this node should claim. Other nodes leave that to the voters while there is a
// leader. If stale is set, the image does not tell which brokers run.
func (c *Client) absentMembers(voters []quorum.Voter, l quorum.Leadership, stale bool) (absent []Member) {
	votes := quorum.HasVoter(voters, c.opts.NodeID)
	if !votes && l.Leader != quorum.NoNode {
		return nil
	}
	connected := c.opts.Transport.Connected()
	for _, v := range voters {
		// A voter that has founded another cluster with the same ID accepts connections, but is never the leader.
		if v.Address != "" && int32(v.ID) != c.opts.NodeID && (stale || !slices.Contains(connected, int32(v.ID))) {
			absent = append(absent, Member{int32(v.ID), v.Address})
		}
	}
	if !votes {
		return absent
	}
	im := c.opts.Store.Image()
	for _, n := range im.Brokers {
		if n.Status == election.Active && !stale || slices.Contains(connected, n.ID) {
			continue
		}
		address, _, err := c.brokerAddress(im, n.ID)
		if err == nil {
			absent = append(absent, Member{n.ID, address})
		}
	}
	return absent
}

// claim sends Claims to a member until it has answered as a node of this cluster, or is no longer a member.
func (c *Client) claim(m Member) {
	var logged time.Time
	for pause := claimInterval; c.ctx.Err() == nil; wait.Sleep(c.ctx.Done(), pause) {
		claim, dialer, ok := c.newClaim(m)
		if !ok {
			return
		}
		d, err := c.ask(c.ctx, dialer, m.Address, claim)
		// The cluster ID proves nothing, because the operator may have given the same one to a new cluster.
		hasQuorum := err == nil && d.History.Quorum != 0
		switch {
		case hasQuorum && d.History.Quorum == claim.History.Quorum:
			wait.Sleep(c.ctx.Done(), ClaimWait/2)
			return
		case errors.Is(err, syscall.ECONNREFUSED):
			pause = claimInterval
		case hasQuorum, errors.Is(err, peer.ErrAuthentication), errors.Is(err, peer.ErrNotPeer):
			pause = min(2*pause, searchInterval)
		default: // the node may be starting
			pause = min(2*pause, ClaimWait/2)
		}
		if hasQuorum && time.Since(logged) >= waitLogInterval {
			logged = time.Now()
			c.log.Warn("a node of another cluster is running at the address of a member", "node", m.ID, "address", m.Address, "its_cluster.id", d.ClusterID)
		}
	}
}

// newClaim returns the Claim for a member and how to connect. It reports false unless the committed metadata has the member.
func (c *Client) newClaim(m Member) (claim Claim, dialer peer.Dialer, ok bool) {
	status := c.opts.Store.Quorum().Status()
	if status.History.Quorum == 0 || status.AppliedOffset < status.HighWatermark && status.Leader == quorum.NoNode {
		return claim, nil, false // a replay passes through members that have left
	}
	voters := status.Listed
	if !c.opts.Store.Members().Recorded { // the configuration may list nodes that have never joined
		voters = slices.DeleteFunc(slices.Clone(voters), func(v quorum.Voter) bool {
			return !slices.ContainsFunc(status.Voters, func(r quorum.Replica) bool { return r.NodeID == v.ID })
		})
	}
	im := c.opts.Store.Image()
	members := c.members(voters, im)
	id, found := NodeAt(members, m.Address)
	if !found || id != m.ID {
		return claim, nil, false
	}
	claim = Claim{c.opts.ClusterID, m.ID, otherAddresses(members, c.opts.NodeID, m.ID), status.Leader != quorum.NoNode, status.History}
	return claim, c.memberDialer(im, m), len(claim.Others) > 0
}

// otherAddresses returns as many addresses as fit into a Claim. Those of first come first, and those of except are left out.
func otherAddresses(members []Member, first, except int32) (addresses []string) {
	size := 0
	for _, wantFirst := range []bool{true, false} {
		for _, m := range members {
			if (m.ID == first) != wantFirst || m.ID == except {
				continue
			}
			size += len(m.Address) + len(`"",`)
			if size > maxClaimAddressBytes {
				return addresses
			}
			addresses = append(addresses, m.Address)
		}
	}
	return addresses
}

func (c *Client) receiveClaim(claim Claim) {
	if q := c.opts.Store.Quorum(); claim.ClusterID == c.opts.ClusterID && !claim.History.FoundedApart(q.Status().History) {
		q.Compare(claim.History)
	} else if c.opts.Claimed != nil && claim.NodeID >= 0 && len(claim.Others) > 0 {
		c.opts.Claimed(claim)
	}
}
