package replica

import (
	"slices"
	"time"

	"millrace/net/wait"
	"millrace/replication/election"
)

// faultRetryInterval is the pause after a report of faults has failed.
const faultRetryInterval = 250 * time.Millisecond

// wakeReporter makes reportFaults look for faults. It does not block.
func (m *Manager) wakeReporter() { wait.Wake(m.faultsDue) }

// needsReport reports whether the controller must hear that r cannot serve. The caller holds m.mu.
func (m *Manager) needsReport(r *localReplica) bool {
	if r.damageUnreported || m.corruptAndEligible(r) {
		return true
	}
	// Heartbeats report a log dir that has failed as a whole.
	p := r.online()
	unusable := r.loadState() == offline || p != nil && p.Err() != nil && p.Log().Dir().Err() == nil
	listed := r.metadata()
	return unusable && len(listed.Replicas) > 1 && slices.Contains(listed.ISR, m.cluster.image.Load().NodeID)
}

// corruptAndEligible reports whether r is being repaired, and could be elected although another replica is in sync. The
// caller holds m.mu.
func (m *Manager) corruptAndEligible(r *localReplica) bool {
	if r.loadState() < starting || !r.partition.Corrupt() {
		return false
	}
	listed, self := r.metadata(), m.cluster.image.Load().NodeID
	if slices.Contains(listed.ISR, self) {
		return len(listed.ISR) > 1
	}
	return slices.Contains(listed.ELR, self) && len(listed.ISR) > 0
}

// reportFaults tells the controller about replicas that cannot serve, from FinishStartup until Close. It keeps no list: it
// derives each report from the replicas and the applied image, so an unknown outcome needs no care.
func (m *Manager) reportFaults() {
	var retry <-chan time.Time
	for {
		select {
		case <-m.faultsDue:
		case <-retry:
		case <-m.ctx.Done():
			return
		}
		err := m.sendFaults()
		if err == nil {
			retry = nil
			continue
		}
		if retry == nil && m.ctx.Err() == nil {
			m.log.Warn("failed to report unusable replicas to the controller; retrying", "err", err)
		}
		retry = time.After(faultRetryInterval)
	}
}

// sendFaults makes one report, and then lets the damaged replicas in it take their roles.
func (m *Manager) sendFaults() error {
	var faults []election.ReplicaFault
	var damaged []*localReplica
	m.mu.Lock()
	for r := range m.topics.replicas() {
		if m.corruptAndEligible(r) {
			faults = append(faults, election.ReplicaFault{Partition: r.id(), Damaged: true, Repairable: true})
		} else if m.needsReport(r) {
			faults = append(faults, election.ReplicaFault{Partition: r.id(), Damaged: r.damageUnreported})
		}
		if r.damageUnreported {
			damaged = append(damaged, r)
		}
	}
	m.mu.Unlock()
	if len(faults) == 0 {
		return nil
	}
	if err := m.opts.Controller.ReportFaults(m.ctx, faults); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.notifyChanged()
	for _, r := range damaged {
		r.damageUnreported = false
		if !r.removed {
			r.partition.Log().SetConfig(r.topic.logConfig)
			m.bringOnline(r)
		}
	}
	return nil
}
