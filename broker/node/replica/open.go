package replica

import (
	"errors"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/segment"
	"millrace/segment/vfs"
)

// openRetryInterval is the time between attempts to open partitions that lacked disk space or file descriptors.
const openRetryInterval = time.Second

// queueOpens finds the log dir of each new replica and queues its opening there. The caller holds m.mu.
func (m *Manager) queueOpens(added []*localReplica, im *meta.Image) {
	if len(added) == 0 {
		return
	}
	byDir := map[*segment.Dir][]*localReplica{}
	locator := m.placement.newLocator(im)
	for _, r := range added {
		var err error
		if r.location, err = locator.locate(r.topic.metadata, r.index); err != nil {
			m.logOpenFailure(r, err)
			m.takeOffline(r)
			continue
		}
		if d := r.topic.abandoned[r.index]; d != nil && d.Err() == nil {
			r.location.dir = d
		}
		delete(r.topic.abandoned, r.index)
		byDir[r.location.dir] = append(byDir[r.location.dir], r)
	}
	for d, replicas := range byDir {
		q := m.queues[d]
		q.submit(func() { m.openAll(q, replicas) })
	}
}

// openAll opens replicas concurrently. It runs on q.
func (m *Manager) openAll(q *dirQueue, replicas []*localReplica) {
	errs := make([]error, len(replicas))
	_ = vfs.Parallel(len(replicas), func(i int) error { // each error is handled below
		errs[i] = m.open(replicas[i])
		q.progress.Mark()
		return nil
	})
	var retry []*localReplica
	for i, err := range errs {
		if err == nil {
			continue
		}
		m.logOpenFailure(replicas[i], err)
		if segment.IsTransient(err) {
			retry = append(retry, replicas[i])
		}
	}
	m.scheduleRetry(q, retry)
}

func (m *Manager) logOpenFailure(r *localReplica, err error) {
	m.log.Error("failed to open partition", "topic", r.topic.name, "partition", r.index, "err", err)
}

// open opens a replica and moves it to the online or offline state. It does nothing if the replica has been removed.
func (m *Manager) open(r *localReplica) error {
	m.mu.Lock()
	cfg, removed := r.topic.logConfig, r.removed
	m.mu.Unlock()
	if removed {
		return nil
	}
	p, err := m.node.Open(r.location.dir, r.topic.name, r.topic.id, r.index, cfg)
	if err == nil {
		m.placement.add(r.location.dir, p)
		r.partition = p
	}

	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.notifyChanged()
	if err == nil && !r.removed && len(r.metadata().Replicas) > 1 && p.Log().LostProducers() {
		m.log.Warn("log has lost its producers; taking them from another replica", "partition", p.String())
		p.DistrustLog() // as the leader, it would store retries twice
	}
	switch {
	case r.removed: // the deletion is already queued behind this task
		return nil
	case err != nil:
		if errors.Is(err, segment.ErrOldMessageFormat) {
			m.refusal = err
		}
		m.takeOffline(r)
		return err
	case m.damageListed && p.Log().Damaged() && len(r.metadata().Replicas) > 1:
		r.damageUnreported = true
		m.takeOffline(r)
		return nil
	}
	if cfg != r.topic.logConfig {
		p.Log().SetConfig(r.topic.logConfig)
	}
	m.bringOnline(r)
	return nil
}

// takeOffline marks a replica that cannot take a role, and has it reported. The caller holds m.mu.
func (m *Manager) takeOffline(r *localReplica) {
	r.transition(offline)
	if m.needsReport(r) {
		m.wakeReporter()
	}
}

// bringOnline gives a replica whose log is open its first role. The caller holds m.mu.
func (m *Manager) bringOnline(r *localReplica) {
	// Lookups wait for the first role, so that a producer's first batch is not refused while its second one is accepted.
	r.transition(starting)
	m.update(r)
	r.transition(online)
	m.markChanged(r)
}

// scheduleRetry arranges another attempt for replicas that lacked disk space or file descriptors. Until it succeeds,
// clients get KAFKA_STORAGE_ERROR, which they retry, so no operator has to intervene.
func (m *Manager) scheduleRetry(q *dirQueue, replicas []*localReplica) {
	if len(replicas) == 0 {
		return
	}
	time.AfterFunc(openRetryInterval, func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		replicas = slices.DeleteFunc(replicas, func(r *localReplica) bool { return r.removed })
		if !m.closed {
			q.submit(func() { m.retryOpen(q, replicas) })
		}
	})
}

// retryOpen opens replicas one after the other. It runs on q.
func (m *Manager) retryOpen(q *dirQueue, replicas []*localReplica) {
	for i, r := range replicas {
		err := m.open(r)
		q.progress.Mark()
		switch {
		case err != nil && segment.IsTransient(err): // the rest would fail in the same way
			m.scheduleRetry(q, replicas[i:])
			return
		case err != nil:
			m.logOpenFailure(r, err)
		case r.partition != nil:
			m.log.Info("opened partition after retrying", "topic", r.topic.name, "partition", r.index)
		}
	}
}
