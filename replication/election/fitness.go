package election

import (
	"maps"
	"slices"
	"time"

	"millrace/replication/isr"
)

// This file moves leaderships away from brokers that are alive but serve badly. Such a broker still sends heartbeats, so it
// is never fenced. The file ranks replicas by what their brokers report (condition.go).
//
// A link is the network path between two brokers. It is cut if one of them cannot reach the other. The controller then
// demotes at least one of the two: that broker should lead nothing, so that all leaders can reach each other.

// fitness says how well an available replica would serve as the leader. The values go from worst to best, and every
// choice of a leader prefers the highest.
type fitness uint8

const (
	unwritable fitness = iota // its log dir is stalled, slow or full
	lagging                   // it may not learn of its election, because its metadata does not advance
	cutOff                    // because of cut links, it cannot reach enough replicas for min.insync.replicas
	demoted                   // it can commit records, but its broker is demoted because of a cut link
	avoiding                  // its broker avoids leadership, because it is in maintenance or draining
	fit                       // none of the above
)

// reasonsToMove holds, for each fitness below fit, the reason that is given for replacing such a leader. It has no entry for
// lagging, because a leader never ranks as lagging.
var reasonsToMove = [fit]string{
	unwritable: "log dir stalled, slow or full",
	cutOff:     "leader cannot reach its followers",
	demoted:    "link to another broker is cut",
	avoiding:   "broker is in maintenance or draining",
}

// fitness ranks the replica of p on the broker id. Metadata lag does not count against the present leader: the lag is often
// brief, and if it lasts, the broker is fenced.
func (d *draft) fitness(p *Partition, id isr.BrokerID) fitness {
	switch {
	case !d.writable(p, id):
		return unwritable
	case id != p.Leader && d.sessions[id] != nil && d.sessions[id].condition.MetadataLag >= d.timeouts.Session:
		return lagging
	case len(d.links.cut) > 0 && d.lacksFollowers(p, id):
		return cutOff
	case slices.Contains(d.links.demoted, id):
		return demoted
	case d.broker(id).AvoidsLeadership:
		return avoiding
	}
	return fit
}

// writable reports whether the replica of p on a broker is certainly outside the log dirs that are stalled, slow or
// full. A replica that is not assigned to a log dir yet may be in any of them.
func (d *draft) writable(p *Partition, id isr.BrokerID) bool {
	s := d.sessions[id]
	if s == nil || len(s.condition.UnwritableDirs) == 0 {
		return true
	}
	b := d.broker(id)
	writableDirs := without(b.LogDirs, s.condition.UnwritableDirs...)
	return isInLogDirs(p, &b, writableDirs)
}

// lacksFollowers reports whether cut links would keep a leader below the minimum ISR. If too few replicas are usable to
// reach the minimum anyway, it reports whether the leader is cut off from any of them. The leader counts as a replica.
func (d *draft) lacksFollowers(p *Partition, leader isr.BrokerID) bool {
	usable, reached := 0, 0
	for _, id := range p.Replicas {
		if d.available(p, id) && d.writable(p, id) {
			usable++
			if !d.links.cut[linkBetween(leader, id)] {
				reached++
			}
		}
	}
	return reached < min(usable, p.EffectiveMinISR())
}

// fittest returns the available candidate with the highest fitness, or isr.NoLeader if there is none. Among equals it
// chooses the first in p.Replicas.
func (d *draft) fittest(p *Partition, candidates []isr.BrokerID) (best isr.BrokerID, highest fitness) {
	best = isr.NoLeader
	for _, id := range p.Replicas {
		if !slices.Contains(candidates, id) || !d.available(p, id) {
			continue
		}
		if f := d.fitness(p, id); best == isr.NoLeader || f > highest {
			best, highest = id, f
		}
		if highest == fit {
			break
		}
	}
	return best, highest
}

// leaderReview is what MoveLeaders remembers between calls, to decide when to visit the partitions again.
type leaderReview struct {
	nextOffset int64         // the end of the metadata log (State.NextOffset) at the last visit; 0 forces a visit
	repeatAt   time.Duration // when to look again even if nothing has changed
	// nextDeposalAt holds, for each partition whose leader was recently deposed, the earliest time of the next attempt. To
	// depose a leader is to empty the ISR, so that an election can choose a replica outside it; see tryDeposeLeader.
	nextDeposalAt map[PartitionID]time.Duration
}

// MoveLeaders moves up to limit leaderships to fitter replicas: off log dirs that are stalled, slow or full, off brokers with
// cut links, and off brokers that avoid leadership. Call it after each Tick. It visits the partitions only while there
// is such a broker. A leader stays unless its successor is fitter, so leaderships do not keep moving when all disks are
// full.
func (c *Controller) MoveLeaders(st State, now time.Duration, limit int) Decision {
	d := c.draft(st, now)
	review := &c.leaders
	linksChanged := d.updateConnectivity()
	// Skip the visit if neither the links nor the metadata have changed since the last one, and that one is recent.
	if !linksChanged && review.nextOffset == st.NextOffset() && now < review.repeatAt {
		return Decision{}
	}
	unfit := d.unfitBrokers()
	if len(unfit) == 0 {
		return Decision{}
	}
	maps.DeleteFunc(review.nextDeposalAt, func(_ PartitionID, until time.Duration) bool { return until <= now })
	review.nextOffset = st.NextOffset()
	review.repeatAt = now + c.timeouts.Session
	for p := range st.PartitionsWhere(ledBy(unfit...)) {
		if len(d.decision.Records) >= limit {
			break
		}
		d.moveLeader(p)
	}
	return d.finish()
}

// unfitBrokers returns the brokers on which a leader can be less than fit.
func (d *draft) unfitBrokers() []isr.BrokerID {
	unfit := endsOf(d.links.cut)
	for b := range d.st.Brokers() {
		if b.AvoidsLeadership || d.hasUnwritableDir(b) {
			unfit = append(unfit, b.ID)
		}
	}
	return unfit
}

// hasUnwritableDir reports whether b is active and has reported a log dir as stalled, slow or full.
func (d *draft) hasUnwritableDir(b Broker) bool {
	return b.Status == Active && len(d.session(b.ID).condition.UnwritableDirs) > 0
}

// moveLeader replaces the leader of p by a fitter member of the ISR. If there is none, a leader that cannot commit records
// may be deposed instead.
func (d *draft) moveLeader(p Partition) {
	current := d.fitness(&p, p.Leader)
	if current == fit {
		return
	}
	e := newEdit(p, reasonsToMove[current])
	successor, successorFitness := d.fittest(&p, p.ISR)
	cannotCommit := current <= cutOff
	switch {
	case successorFitness > current:
		d.transferLeadership(&e, current, successor)
	case cannotCommit && p.UnderMinISR():
		d.tryDeposeLeader(&e)
	}
}

// transferLeadership makes successor, a member of the ISR, the leader. current is the fitness of the present leader.
//
// An unwritable leader and the members that the successor cannot reach leave the ISR now. The successor would remove them
// too, but only after a time-out. They have lost no records, so they may become eligible leader replicas (ELR).
func (d *draft) transferLeadership(e *edit, current fitness, successor isr.BrokerID) {
	if current == unwritable {
		e.setISR(without(e.ISR, e.old.Leader))
	}
	unreachable := func(id isr.BrokerID) bool { return d.links.cut[linkBetween(successor, id)] }
	reachable := slices.DeleteFunc(slices.Clone(e.ISR), unreachable)
	// The unreachable members leave only if some replica could still be elected after the successor: another member
	// of the ISR, or one of the ELR. With a minimum ISR of 1 there is no ELR.
	if len(reachable) > 1 || e.old.EffectiveMinISR() > 1 {
		e.setISR(reachable)
	}
	e.Leader = successor
	d.review(e) // completes the edit, and adds its record to the decision
}

// tryDeposeLeader starts an election for a partition whose ISR is below its minimum size and has no fitter member. Nothing
// is committed with such an ISR, so a replica outside it may have every committed record. Only an election can tell.
//
// For example, take the replicas 1, 2 and 3 with min.insync.replicas 2. Leader 1 is cut off from both others, and the ISR has
// shrunk to it alone. Replica 2 left last, so it is in the ELR. If it is elected, it can commit records together with 3.
func (d *draft) tryDeposeLeader(e *edit) {
	p := &e.old
	if d.now < d.leaders.nextDeposalAt[p.ID] {
		return // an election may return the same leader, so the attempts are spaced out
	}
	if _, best := d.fittest(p, p.Replicas); best <= cutOff || len(p.ELR) == 0 {
		return // no other replica could commit records either, or none is eligible
	}
	d.leaders.nextDeposalAt[p.ID] = d.now + deposalIntervalSessions*d.timeouts.Session
	e.setISR(nil) // moves the members to the ELR, so that review starts an election
	d.review(e)
}

// deposalIntervalSessions is the least time between two attempts to depose a partition's leader, in session timeouts.
const deposalIntervalSessions = 6
