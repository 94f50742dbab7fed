package controller

import (
	"millrace/replication/isr"
)

// Stats holds the controller's metrics. The gauges are zero unless the controller is active, so that they can be summed
// over the nodes.
type Stats struct {
	Active bool
	// Elections counts the leaders that this process has elected. It includes UncleanElections.
	Elections, UncleanElections int64

	ActiveBrokers     int // including those in controlled shutdown
	FencedBrokers     int
	OfflinePartitions int
	Reassignments     int // in progress
	// PreferredLeaderImbalance is the number of partitions that their first replica does not lead.
	PreferredLeaderImbalance int

	DrainingBrokers, MaintenanceBrokers int
	DrainBlocked                        bool // some replica of a draining broker has nowhere to go
	// QueuedMoves counts the planned moves of a balance or drain that wait, and StartedMoves all that this process has started.
	QueuedMoves, StartedMoves int64
}

// Stats returns the current metrics. It visits every partition, but does not wait for a commit.
func (c *Controller) Stats() Stats {
	s := Stats{Active: c.active(), Elections: c.elections.Load(), UncleanElections: c.uncleanElections.Load()}
	s.StartedMoves = c.balancing.started.Load()
	if !s.Active {
		return s
	}
	im := c.store.Image()
	s.DrainingBrokers, s.MaintenanceBrokers = len(im.Config.Balance.Draining), len(im.Config.Balance.Maintenance)
	s.QueuedMoves, s.DrainBlocked = c.balancing.queued.Load(), c.balancing.blocked.Load()
	for _, n := range im.Brokers {
		if n.Status.Running() {
			s.ActiveBrokers++
		} else {
			s.FencedBrokers++
		}
	}
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if p.Leader == isr.NoLeader {
				s.OfflinePartitions++
			}
			if p.Reassigning() {
				s.Reassignments++
			}
			if len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				s.PreferredLeaderImbalance++
			}
		}
	}
	return s
}
