package election

import (
	"maps"
	"slices"
	"time"

	"millrace/replication/isr"
)

// This file elects leaders. An election from the ISR is immediate. Without an ISR, the controller must first ask the
// replicas where their logs end (draft.gatherReports), so the election stays pending over several events. Each report from a
// replica, and each tick, calls draft.review for the partition. That calls draft.elect again, until a leader is chosen.
//
// A draft is the Decision that one event is building. An edit is the change to one partition within it. The ELR are the
// eligible leader replicas (KIP-966), which have left the ISR but should still have every committed record. A replica's
// fitness says how well it would serve as the leader (fitness.go).

// Reasons for elections.
const (
	reasonEligible    = "elected from the eligible leader replicas"
	reasonUnclean     = "unclean election"
	reasonOnlyReplica = "the only replica is back"
	reasonPreferred   = "preferred leader restored"
	reasonWaiting     = "election without an ISR"
)

// pendingElection is an election without an ISR. It compares the logs of the candidates.
type pendingElection struct {
	id PartitionID
	// leaderEpoch is the epoch in which the partition has no leader. Reports from other epochs are stale.
	leaderEpoch      isr.LeaderEpoch
	uncleanRequested bool           // ElectUnclean was called
	reportedBlocked  bool           // the partition has already been reported in Decision.Blocked
	deadline         time.Duration  // when to stop waiting for further candidates
	requeryAt        time.Duration  // when to repeat the queries
	queried          []isr.BrokerID // the brokers that were asked since the queries were last repeated
	reports          []LogReport    // the latest from each broker
}

// elect chooses a leader from the ISR, or else from the ELR, or else, if that is allowed, from all replicas. It leaves
// the partition without a leader if there is no candidate, or if it has to wait for reports.
func (d *draft) elect(e *edit) {
	e.Leader, _ = d.fittest(&e.Partition, e.ISR) // even an unfit leader is better than none
	if e.Leader != isr.NoLeader {
		return
	}
	available := func(id isr.BrokerID) bool { return d.available(&e.Partition, id) }
	pending := d.pendingFor(e)
	uncleanRequested := pending != nil && pending.uncleanRequested
	uncleanAllowed := e.UncleanElection || uncleanRequested
	switch {
	case slices.ContainsFunc(e.ELR, available):
		d.electEligible(e, uncleanAllowed)
	case e.ReplicationFactor() == 1 && len(e.ELR) == 0 && available(e.originalReplicas()[0]): // original: the replicas before a reassignment
		// The partition's only replica is back, but may have lost records. No other complete copy exists, so waiting
		// cannot bring them back. The logs are still compared, because a replica that a reassignment is adding may have
		// copied more than the original has left.
		d.electLongest(e, reasonOnlyReplica)
	case uncleanAllowed && slices.ContainsFunc(e.Replicas, available):
		d.electLongest(e, reasonUnclean)
	default:
		// There is no candidate. A later event, such as the return of a broker, starts a new election.
		delete(d.pending, e.ID)
	}
}

// electEligible elects a replica that has every committed record. If the reports show no such replica, the election
// stays pending, unless an unclean election is allowed, which may lose committed records.
func (d *draft) electEligible(e *edit, uncleanAllowed bool) {
	leader := e.ELR[0] // a partition's only replica needs no comparison
	if len(e.Replicas) > 1 {
		reports, complete := d.gatherReports(e, e.ELR) // asks all available replicas, and waits for ELR members that are down
		if !complete {
			return // the election stays pending; the next report or tick continues it
		}
		safe := reports.safeLeaders(&e.Partition)
		if len(safe) == 0 {
			d.handleNoSafeLeader(e, uncleanAllowed)
			return
		}
		leader = d.safestLeader(&e.Partition, safe)
	}
	e.setISR([]isr.BrokerID{leader})
	e.Leader = leader
	e.reason = reasonEligible
}

// handleNoSafeLeader handles an election in which no replica is proven to have every committed record. It holds an unclean
// election if that is allowed, and otherwise reports the partition as blocked, once.
func (d *draft) handleNoSafeLeader(e *edit, uncleanAllowed bool) {
	p := d.pendingFor(e) // not nil, because the caller has gathered reports
	if uncleanAllowed {
		d.electLongest(e, reasonUnclean)
	} else if !p.reportedBlocked {
		p.reportedBlocked = true
		d.decision.Blocked = append(d.decision.Blocked, e.ID)
	}
}

// electLongest holds an unclean election among all replicas. Once the reports are complete, it takes the log with the
// highest last epoch and end offset. A log that ends below another replica's high watermark lacks committed records, so
// evidence.reachingHighWatermark leaves it out.
func (d *draft) electLongest(e *edit, reason string) {
	if len(e.Replicas) == 1 {
		e.electUnclean(e.Replicas[0], reason)
		return
	}
	reports, complete := d.gatherReports(e, e.Replicas)
	if !complete || len(reports) == 0 {
		return // the election stays pending; the next report or tick continues it
	}
	e.electUnclean(reports.reachingHighWatermark(&e.Partition).longest().Broker, reason)
}

// electUnclean makes a replica the leader and the only member of the ISR. The logs of the ELR may differ from the new
// leader's log, so the ELR is cleared.
func (e *edit) electUnclean(id isr.BrokerID, reason string) {
	e.Leader = id
	e.ISR = []isr.BrokerID{id}
	e.ELR = nil
	e.kind = recordUnclean
	e.reason = reason
}

// leaderlessEpoch returns the leader epoch that the partition will have if this edit leaves it without a leader. Losing
// the leader starts a new epoch, and so does the removal of a replica.
func (e *edit) leaderlessEpoch() isr.LeaderEpoch {
	if e.old.Leader != isr.NoLeader || e.removesReplica() {
		return e.old.LeaderEpoch + 1
	}
	return e.old.LeaderEpoch
}

// pendingFor returns the pending election of the edit's partition, or nil if there is none in the current leader epoch.
func (d *draft) pendingFor(e *edit) *pendingElection {
	if p := d.pending[e.ID]; p != nil && p.leaderEpoch == e.leaderlessEpoch() {
		return p
	}
	return nil
}

// startElection returns the pending election of the edit's partition, and starts one if there is none.
func (d *draft) startElection(e *edit) *pendingElection {
	p := d.pendingFor(e)
	if p == nil {
		p = &pendingElection{id: e.ID, leaderEpoch: e.leaderlessEpoch(), deadline: d.now + d.timeouts.CandidateWait}
		d.pending[e.ID] = p
		d.pendingOrder = append(d.pendingOrder, p)
	}
	return p
}

// report returns the report that a broker has sent in its current broker epoch, or nil.
func (p *pendingElection) report(b Broker) *LogReport {
	for i := range p.reports {
		if r := &p.reports[i]; r.Broker == b.ID && r.BrokerEpoch == b.Epoch {
			return r
		}
	}
	return nil
}

// maxPendingPerTick bounds the elections that one tick reviews. After a power failure every partition has one, and ticks
// that reviewed them all would leave no time for the reports that end them.
const maxPendingPerTick = 2500

// reviewPending reviews the pending elections in turn, which repeats their queries and applies their deadlines. A
// reviewed election goes to the back of the queue, so the next tick continues with the others.
func (d *draft) reviewPending() {
	reviewed := 0
	// Count down from the queue's initial length, so that the loop does not reach the elections that it has put back.
	for remaining := len(d.pendingOrder); remaining > 0 && reviewed < maxPendingPerTick; remaining-- {
		pending := d.pendingOrder[0]
		d.pendingOrder[0] = nil
		d.pendingOrder = d.pendingOrder[1:]
		if d.pending[pending.id] != pending {
			continue // the election has ended or was replaced
		}
		p, exists := d.st.Partition(pending.id)
		if !exists {
			delete(d.pending, pending.id)
			continue
		}
		e := newEdit(p, reasonWaiting)
		d.review(&e)
		d.pendingOrder = append(d.pendingOrder, pending) // if the election has just ended, its next turn drops it
		reviewed++
	}
}

// LogReported handles the answer to a LogQuery. Stale answers are ignored.
func (c *Controller) LogReported(st State, now time.Duration, r LogReport) Decision {
	pending := c.pending[r.Partition]
	p, exists := st.Partition(r.Partition)
	b, known := st.Broker(r.Broker)
	fromCurrentBroker := known && b.Epoch == r.BrokerEpoch
	forPendingElection := exists && pending != nil && pending.leaderEpoch == r.LeaderEpoch
	if !fromCurrentBroker || !forPendingElection {
		return Decision{}
	}
	pending.reports = slices.DeleteFunc(pending.reports, func(old LogReport) bool { return old.Broker == r.Broker })
	pending.reports = append(pending.reports, r)
	return c.reviewOne(st, now, newEdit(p, reasonWaiting))
}

// reviewOne returns the Decision of an event that consists of one edit.
func (c *Controller) reviewOne(st State, now time.Duration, e edit) Decision {
	d := c.draft(st, now)
	d.review(&e)
	return d.finish()
}

// ElectUnclean starts an election among all available replicas of a partition that has no leader. A leader that has
// every committed record is still preferred. The election ends in a later Decision, within about CandidateWait. A change of
// controller cancels it.
func (c *Controller) ElectUnclean(st State, now time.Duration, id PartitionID) (Decision, error) {
	d := c.draft(st, now)
	p, ok := st.Partition(id)
	switch {
	case !ok:
		return Decision{}, ErrUnknownTopicOrPartition
	case p.Leader != isr.NoLeader:
		return Decision{}, ErrElectionNotNeeded
	case !slices.ContainsFunc(p.Replicas, func(id isr.BrokerID) bool { return d.available(&p, id) }):
		return Decision{}, ErrEligibleLeadersNotAvailable
	}
	e := newEdit(p, reasonWaiting)
	d.startElection(&e).uncleanRequested = true
	d.review(&e)
	return d.finish(), nil
}

// ElectPreferred makes the first replica of a partition its leader. It returns ErrPreferredLeaderNotAvailable if that
// replica is not an available member of the ISR, its broker avoids leadership, or it is less fit than the present
// leader.
func (c *Controller) ElectPreferred(st State, now time.Duration, id PartitionID) (Decision, error) {
	p, ok := st.Partition(id)
	if !ok {
		return Decision{}, ErrUnknownTopicOrPartition
	}
	d := c.draft(st, now)
	err := d.electPreferred(p)
	return d.finish(), err
}

// RestorePreferredLeaders is ElectPreferred for all partitions, but moves at most limit leaders. Call it every
// leader.imbalance.check.interval.seconds if auto.leader.rebalance.enable is set.
func (c *Controller) RestorePreferredLeaders(st State, now time.Duration, limit int) Decision {
	d := c.draft(st, now)
	// Brokers report the other brokers that they cannot reach (condition.go). The link between two brokers counts as cut
	// only some time after the first such report. Until then, give no leadership to either of them, because they might
	// lose it again at once.
	suspectLinks := d.reportedLinks()
	maps.DeleteFunc(suspectLinks, func(l link, _ bool) bool { return d.links.cut[l] })
	suspects := endsOf(suspectLinks) // the brokers at either end of those links
	shouldRestore := func(leader isr.BrokerID, replicas []isr.BrokerID) bool {
		return leader != replicas[0] && !slices.Contains(suspects, replicas[0])
	}
	for p := range st.PartitionsWhere(shouldRestore) {
		if len(d.decision.Records) >= limit {
			break
		}
		_ = d.electPreferred(p) // the errors only say that this leader stays
	}
	return d.finish()
}

// electPreferred adds the election of a partition's preferred leader to the draft. Its errors are those of ElectPreferred.
func (d *draft) electPreferred(p Partition) error {
	preferred := p.Replicas[0]
	if p.Leader == preferred {
		return ErrElectionNotNeeded
	}
	mayLead := slices.Contains(p.ISR, preferred) && d.available(&p, preferred) && !d.broker(preferred).AvoidsLeadership
	if !mayLead || d.fitness(&p, preferred) < d.fitness(&p, p.Leader) {
		return ErrPreferredLeaderNotAvailable
	}
	e := newEdit(p, reasonPreferred)
	e.Leader = preferred
	d.review(&e)
	return nil
}
