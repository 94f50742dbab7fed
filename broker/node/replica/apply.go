package replica

import (
	"context"
	"slices"

	"millrace/broker/base/config"
	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
)

// imageChanges is the work that one image causes.
type imageChanges struct {
	added, removed []*localReplica
	updated        []*localReplica // their partition or its topic's configuration has changed

	addedTopics, removedTopics []*Topic
}

// Apply brings the local replicas in line with the next image. prev is the image of the previous call, or of Load.
// Versions between the two may have been skipped.
//
// When Apply returns, the open partitions have been told their new roles. Logs are opened and deleted in the
// background, so that a failover never waits for a disk. Lookup returns ErrOpening meanwhile; see AwaitLogs. A
// partition that fails to open is logged, reported to the controller, and stays offline.
func (m *Manager) Apply(prev, next *meta.Image) {
	m.mu.Lock()
	defer m.mu.Unlock()
	defer m.notifyChanged()
	m.cluster.image.Store(next)
	var c imageChanges
	next.EachChanged(prev, func(old, now *meta.Topic) {
		if old != nil && (now == nil || old.ID != now.ID) {
			m.removeTopic(&c, old.ID)
		}
		if now != nil {
			m.updateTopic(&c, now, next.NodeID, next.Config)
		}
	})
	m.topics.replace(c.removedTopics, c.addedTopics)
	for _, r := range c.removed {
		r.removed = true
		m.markChanged(r)
		if p := r.online(); p != nil {
			p.Stop()
		}
	}
	if m.opts.Remote != nil {
		m.opts.Remote.EachChanged(prev, next, func(topic meta.ID, index int32) {
			if r := m.topics.replica(election.PartitionID{Topic: topic, Index: index}); r != nil {
				c.updated = append(c.updated, r)
			}
		})
	}
	for _, r := range c.updated {
		m.update(r)
	}
	m.updateReplicasOf(changedBrokers(prev, next))
	// Deletions are queued first, because a new partition may reuse the directory name of a deleted one.
	m.queueDeletions(c.removed)
	m.queueOpens(c.added, next)
}

// Applied returns the image of the latest call to Apply or Load, which may still be in progress. It does not block.
func (m *Manager) Applied() *meta.Image { return m.cluster.image.Load() }

// AwaitLogs waits until the logs of the images applied so far have been opened or deleted, or ctx is done. It does not
// wait for a stalled log dir.
func (m *Manager) AwaitLogs(ctx context.Context) {
	for _, q := range m.queues {
		q.wait(ctx)
	}
}

// removeTopic notes that a topic and its replicas must go. The caller holds m.mu.
func (m *Manager) removeTopic(c *imageChanges, id meta.ID) {
	t := m.topics.byID(id)
	if t == nil {
		return
	}
	c.removedTopics = append(c.removedTopics, t)
	if len(m.deletedNames) >= maxDeletedNames {
		m.deletedNames = map[string]bool{}
	}
	m.deletedNames[t.name] = true
	for _, r := range *t.replicas.Load() {
		if r != nil {
			c.removed = append(c.removed, r)
		}
	}
}

// updateTopic creates or updates the table entry of a topic. The caller holds m.mu.
func (m *Manager) updateTopic(c *imageChanges, now *meta.Topic, self int32, b *config.Broker) {
	t := m.topics.byID(now.ID)
	replicas := make([]*localReplica, len(now.Partitions))
	if t == nil {
		t = &Topic{name: now.Name, id: now.ID, recreated: m.deletedNames[now.Name]}
		delete(m.deletedNames, now.Name)
		c.addedTopics = append(c.addedTopics, t)
	} else {
		copy(replicas, *t.replicas.Load())
	}
	old, oldLogConfig := t.metadata, t.logConfig
	t.metadata, t.logConfig = now, logConfig(now, b, m.opts.Policies)
	t.logConfig.Recreated = t.recreated
	t.refusal.Store(new(t.logConfig.Refusal))
	t.config.Store(now.Config)
	for i, r := range replicas {
		switch listed := slices.Contains(now.Partitions[i].Replicas, self); {
		case r == nil && listed:
			replicas[i] = &localReplica{topic: t, index: int32(i)}
			c.added = append(c.added, replicas[i])
		case r == nil:
		case !listed:
			replicas[i] = nil
			t.noteRemoval(r)
			c.removed = append(c.removed, r)
		default:
			if p := r.online(); p != nil && t.logConfig != oldLogConfig {
				p.Log().SetConfig(t.logConfig)
			}
			if old.Config != now.Config || old.Partitions[i].PartitionEpoch != now.Partitions[i].PartitionEpoch {
				c.updated = append(c.updated, r)
			}
		}
	}
	t.replicas.Store(&replicas)
}

// changedBrokers returns the brokers that have registered or become active between two images. prev may be nil. A broker
// that stops being active needs no attention, because the controller changes its partitions.
func changedBrokers(prev, next *meta.Image) (ids []int32) {
	for _, b := range next.Brokers {
		oldEpoch, wasActive := brokerState(prev, b.ID)
		if epoch, active := brokerState(next, b.ID); epoch != oldEpoch || active && !wasActive {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// updateReplicasOf updates the partitions that have a replica on one of the brokers. The caller holds m.mu.
func (m *Manager) updateReplicasOf(brokers []int32) {
	if len(brokers) == 0 {
		return
	}
	for r := range m.topics.replicas() {
		if slices.ContainsFunc(r.metadata().Replicas, func(id int32) bool { return slices.Contains(brokers, id) }) {
			m.update(r)
		}
	}
}

// update passes the applied metadata to a replica whose log is open, and corrects the log dir that the metadata names.
// It does neither until the image has this process's registration. A replica that the metadata relies on although it
// cannot serve is reported. The caller holds m.mu.
func (m *Manager) update(r *localReplica) {
	if m.needsReport(r) {
		m.wakeReporter()
	}
	im, is := m.cluster.image.Load(), r.loadState()
	epoch, _ := brokerState(im, im.NodeID)
	if is == opening || is == offline || m.epoch == isr.NoBrokerEpoch || epoch != isr.NoBrokerEpoch && epoch < m.epoch {
		return
	}
	p := r.partition
	if epoch == m.epoch && p.Err() == nil && r.metadata().Directory(im.NodeID) != m.placement.ids[p.Log().Dir()] {
		m.mover.recordDir(p)
	}
	s := r.topic.metadata.PartitionState(r.index)
	if m.opts.Remote != nil {
		s.Tier = m.opts.Remote.TierOf(im, r.topic.metadata, r.index)
	}
	p.Update(s)
}
