package controller

import (
	"slices"

	"millrace/broker/base/metrics/condition"
	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// Check adds what keeps partitions from having a leader, from being moved, or from surviving a restart.
func (c *Controller) Check(l *condition.List) {
	if leadership, _ := c.store.Leadership(); !leadership.Active {
		return
	}
	c.checkElections(l)
	c.checkMoves(l)
	c.checkSpareReplicas(l)
}

// checkElections finds, on the active controller, what each partition without a leader waits for.
func (c *Controller) checkElections(l *condition.List) {
	im := c.store.Image()
	state := im.ElectionState()
	for p := range state.PartitionsWhere(func(leader isr.BrokerID, _ []isr.BrokerID) bool { return leader == isr.NoLeader }) {
		topic := im.TopicByID(meta.ID(p.ID.Topic)).Name
		l.Add(condition.New(condition.Problem, condition.NoLeader,
			"%s-%d has no leader: %s", topic, p.ID.Index, election.WhyLeaderless(state, p)).AboutPartition(topic, p.ID.Index).IfLasting())
	}
}

// checkSpareReplicas finds, on the active controller, the replicated topics that a restart of one broker would stop.
func (c *Controller) checkSpareReplicas(l *condition.List) {
	for _, t := range c.store.Image().Topics() {
		var needed []int32
		for i := range t.Partitions {
			if s := t.PartitionState(int32(i)); s.ReplicationFactor() > 1 && s.EffectiveMinISR() == s.ReplicationFactor() {
				needed = append(needed, s.Replicas...)
			}
		}
		if len(needed) == 0 {
			continue
		}
		slices.Sort(needed)
		found := condition.New(condition.Warning, condition.NoSpareReplica,
			"topic %s needs all its replicas (min.insync.replicas=%d), so a restart of any of the brokers %v stops its writes with acks=all; add a replica, or lower that config",
			t.Name, t.Config.MinInSyncReplicas, slices.Compact(needed)).About(t.Name)
		found.Topic = t.Name
		l.Add(found)
	}
}

// checkMoves finds, on the active controller, why a balance or a drain starts no further moves.
func (c *Controller) checkMoves(l *condition.List) {
	if w := c.balancing.wait.Load(); w != nil && w.Reason != "" {
		found := condition.New(condition.Warning, condition.MovesWaiting, "%s", w.Reason)
		found.Topic = w.Topic
		l.Add(found)
	}
}
