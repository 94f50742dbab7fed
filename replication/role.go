package replication

import (
	"slices"

	"millrace/replication/isr"
)

// status is the replica's role (high half) and leader epoch (low half) in one word, so that requests can check both
// without a lock.
type status uint64

func newStatus(role isr.Role, epoch isr.LeaderEpoch) status {
	return status(role)<<32 | status(uint32(epoch))
}

func (s status) role() isr.Role { return isr.Role(s >> 32) }
func (s status) epoch() int32   { return int32(uint32(s)) }

// checkEpoch compares the leader epoch that a client knows with the current one (KIP-320). A negative epoch means that the
// client sent none, and passes.
func (s status) checkEpoch(clientEpoch int32) error {
	switch {
	case clientEpoch < 0 || clientEpoch == s.epoch():
		return nil
	case clientEpoch < s.epoch():
		return isr.ErrFencedLeaderEpoch
	default:
		return isr.ErrUnknownLeaderEpoch
	}
}

func (p *Partition) loadStatus() status { return status(p.status.Load()) }

// publishStatus makes a change of the role or the leader epoch visible: it stores the new status, wakes the watchers and
// queues the calls of OnLeadership. It runs after each input to the replica's state machine, p.replica (see act). p.mu must
// be held.
//
// A watcher is a caller of Partition.Watch, such as a fetch that waits for records.
func (p *Partition) publishStatus() {
	// A follower can stop serving consumers (KIP-392) without a change of its status, for example by leaving the ISR.
	serves := p.replica.ServesAsFollower()
	if p.servedAsFollower && !serves {
		p.waiters.wakeWatchers() // waiting fetches go back to the leader
	}
	p.servedAsFollower = serves
	role := p.replica.Role()
	if p.replica.Suspended() { // a leader that cannot prove that it still leads must refuse clients
		role = isr.Inactive
	}
	before, after := p.loadStatus(), newStatus(role, p.replica.LeaderEpoch())
	if before == after {
		return
	}
	p.status.Store(uint64(after))
	p.waiters.wakeWatchers()
	// Report the end of the old leadership (false), and then the start of the new one (true). A replica that remains the
	// leader in a new epoch causes both calls.
	notify := p.node.opts.OnLeadership
	if notify != nil && before.role() == isr.Leader {
		p.waiters.callLater(func() { notify(p, before.epoch(), false) })
	}
	if notify != nil && after.role() == isr.Leader {
		p.waiters.callLater(func() { notify(p, after.epoch(), true) })
	}
}

// Update tells the partition its committed metadata. Call it when the partition or its topic's config has changed, and
// when a broker that holds a replica has registered or was unfenced. During the call, NodeOptions.Cluster must answer
// from the metadata image that s came from.
//
// Update does no I/O and does not block. An elected replica leads when Update returns, unless it is still appending or
// truncating as a follower.
func (p *Partition) Update(s isr.PartitionState) {
	if !p.node.registered.Load() { // the caller updates all partitions again after Node.SetBrokerEpoch
		return
	}
	p.mu.Lock()
	defer p.unlock() // releases p.mu, and then runs the callbacks that were queued under it
	before := p.loadStatus()
	oldISR := p.replica.State().ISR
	// A log that has other replicas verifies what it reads from disk. Tell the log before the new role lets anyone read.
	p.Log().SetReplicated(len(s.Replicas) > 1)
	p.setTier(s.Tier)
	// Pass s to the state machine, and carry out the actions that it returns.
	e := p.newEvent()
	p.act(e, p.replica.Update(e.actions, e.now, s))
	// Count the changes of the ISR, but only within one leadership.
	sameLeadership := before.role() == isr.Leader && before == p.loadStatus()
	if !sameLeadership {
		return
	}
	newISR := p.replica.State().ISR
	if !containsAll(newISR, oldISR) {
		p.node.isrShrinks.Add(1)
	}
	if !containsAll(oldISR, newISR) {
		p.node.isrExpands.Add(1)
	}
}

// containsAll reports whether each of members is in set.
func containsAll(set, members []int32) bool {
	return !slices.ContainsFunc(members, func(id int32) bool { return !slices.Contains(set, id) })
}

// Role returns the replica's role towards clients. A leader that is suspended, because it cannot prove that it still
// leads, is inactive.
func (p *Partition) Role() isr.Role { return p.loadStatus().role() }

// IsLeader reports whether the replica's role is that of the leader.
func (p *Partition) IsLeader() bool { return p.Role() == isr.Leader }

// LeaderEpoch returns the leader epoch of the metadata that the replica acts on, or -1.
func (p *Partition) LeaderEpoch() int32 { return p.loadStatus().epoch() }

// State returns the metadata that the replica acts on. The caller must not modify its slices.
func (p *Partition) State() isr.PartitionState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replica.State()
}

// CheckLeaderEpoch returns nil if the replica may serve a client as the leader. clientEpoch is the leader epoch that the
// client knows, or negative if it sent none (KIP-320). It returns the errors of isr.Replica.CheckLeader, or p.Err() if the
// log has failed.
//
// A broker has a lease (the standing isr.Current) while the controller has recently confirmed its metadata. Without a lease,
// a leader may have to suspend itself. CheckLeaderEpoch checks the lease at the time of the call. It can therefore refuse a
// client before Role and OnLeadership show that the leader is suspended.
func (p *Partition) CheckLeaderEpoch(clientEpoch int32) error {
	s := p.loadStatus()
	// The common case needs no lock: the replica leads in the client's epoch, and the broker's lease is valid.
	if s.role() == isr.Leader && s.checkEpoch(clientEpoch) == nil && p.node.opts.Cluster.Standing() == isr.Current {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.errorForClient(p.replica.CheckLeader(leaderEpoch(clientEpoch)))
}

// CheckLogEnd returns nil if the replica is certain that it still leads. Call it before telling a client that an offset or
// an epoch is beyond the leader's log.
//
// A replaced leader can serve for a moment while its successor already appends. A consumer that has read the successor's
// records asks for an offset beyond the old leader's log. If it were told that the offset does not exist, it would reset
// its position. See isr.Replica.CheckLogEnd.
func (p *Partition) CheckLogEnd() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.errorForClient(p.replica.CheckLogEnd())
}

// CheckFollowerRead is CheckLeaderEpoch for a consumer that may read from a follower too (KIP-392). A follower passes
// only if it can expect new records; see isr.Replica.ServesAsFollower.
func (p *Partition) CheckFollowerRead(clientEpoch int32) error {
	if s := p.loadStatus(); s.role() == isr.Follower && p.servesAsFollower() {
		return s.checkEpoch(clientEpoch)
	}
	return p.CheckLeaderEpoch(clientEpoch)
}

func (p *Partition) servesAsFollower() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replica.ServesAsFollower()
}

// CheckInspection is CheckLeaderEpoch for a tool that compares replicas, and so may read from any follower.
func (p *Partition) CheckInspection(clientEpoch int32) error {
	if s := p.loadStatus(); s.role() == isr.Follower {
		return s.checkEpoch(clientEpoch)
	}
	return p.CheckLeaderEpoch(clientEpoch)
}

// leaderEpoch converts an epoch from a request, in which any negative value means none.
func leaderEpoch(clientEpoch int32) isr.LeaderEpoch {
	return max(isr.LeaderEpoch(clientEpoch), isr.NoLeaderEpoch)
}

// errorForClient returns the error for a client's request, given the result err of a check. If a storage error has stopped the
// replica, it returns that error, which tells the client more. Otherwise it returns err, which may be nil. p.mu must be
// held.
func (p *Partition) errorForClient(err error) error {
	if p.life == logFailed || p.life == offline {
		return p.Err()
	}
	return err
}

// checkLeads returns isr.ErrNotLeader unless the replica leads in exactly the given epoch.
func (p *Partition) checkLeads(epoch int32) error {
	if p.loadStatus() != newStatus(isr.Leader, isr.LeaderEpoch(epoch)) {
		return isr.ErrNotLeader
	}
	return nil
}

// Followers appends the status of each follower to dst. It appends nothing unless the replica is the leader.
func (p *Partition) Followers(dst []isr.FollowerStatus) []isr.FollowerStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.replica.Followers(dst, p.node.clock.now())
}

// waitWhileBecomingLeader blocks while the replica has been elected, but its new epoch is not in the log yet.
func (p *Partition) waitWhileBecomingLeader() {
	if p.Role() != isr.BecomingLeader {
		return
	}
	changed := make(signal, 1)
	p.Watch(changed)
	defer p.Unwatch(changed)
	for p.Role() == isr.BecomingLeader {
		<-changed
	}
}
