package replica

import (
	"context"
	"slices"
	"sync"
	"time"

	"millrace/net/wait"
	"millrace/replication/election"
)

// faultRetryInterval is the pause after a report of faults has failed.
const faultRetryInterval = 250 * time.Millisecond

// faultReporter is the state of the goroutine that tells the controller about replicas that cannot serve. The goroutine
// keeps no list: it derives each report from the replicas and the applied image, so an unknown outcome needs no care.
type faultReporter struct {
	ctx    context.Context
	cancel context.CancelFunc
	sender sync.WaitGroup
	due    chan struct{}
}

func newFaultReporter() *faultReporter {
	f := &faultReporter{due: make(chan struct{}, 1)}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	return f
}

// wake makes the goroutine look for faults. It does not block.
func (f *faultReporter) wake() { wait.Wake(f.due) }

func (f *faultReporter) close() {
	f.cancel()
	f.sender.Wait()
}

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

// reportFaults runs from FinishStartup until Close.
func (m *Manager) reportFaults() {
	var retry <-chan time.Time
	for {
		select {
		case <-m.faults.due:
		case <-retry:
		case <-m.faults.ctx.Done():
			return
		}
		err := m.sendFaults()
		if err == nil {
			retry = nil
			continue
		}
		if retry == nil && m.faults.ctx.Err() == nil {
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
	if err := m.opts.Controller.ReportFaults(m.faults.ctx, faults); err != nil {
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
