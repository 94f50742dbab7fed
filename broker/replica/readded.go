package replica

import (
	"slices"

	"millrace/broker/meta"
)

// mayLackTombstones reports whether a log that existed when it was opened must not be continued. A replica can be
// removed and added again while its broker is down. Compaction does not keep tombstones for it in between, so its old
// log may have records that the other replicas have deleted. Such a log looks like an interrupted copy. The caller holds
// Manager.mu, and the applied image must have this process's registration.
func (r *localReplica) mayLackTombstones(self int32) bool {
	p := r.metadata()
	return r.topic.Config().Compact && r.partition.Log().Size() > 0 &&
		slices.Contains(p.Adding, self) && !slices.Contains(p.ISR, self) && !slices.Contains(p.ELR, self) &&
		p.Leader >= 0 // otherwise this may be the best copy
}

// startOver replaces a replica that has not had a role yet by an empty one. The caller holds m.mu.
func (m *Manager) startOver(r *localReplica, im *meta.Image) {
	m.log.Info("copying a compacted partition again, because its reassignment was interrupted", "partition", r.name().String())
	r.removed = true
	r.partition.Stop()
	replicas := slices.Clone(*r.topic.replicas.Load())
	replicas[r.index] = &localReplica{topic: r.topic, index: r.index}
	r.topic.replicas.Store(&replicas)
	m.queueDeletions([]*localReplica{r})
	m.queueOpens(replicas[r.index:r.index+1], im)
}
