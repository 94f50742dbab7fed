package replica

import (
	"millrace/broker/meta"
	"millrace/replication"
)

// A Tracker tells a feature which replicas of its topics have come, changed or gone, at a cost that does not depend on
// the number of other topics. It belongs to one goroutine.
type Tracker struct {
	*Followed
	manager *Manager
	known   map[meta.ID][]*replication.Partition // the replicas that Advance has reported as present
	// changed holds the topics of which a replica has been opened or removed since Advance. Guarded by Manager.mu.
	changed map[meta.ID]bool
}

// Track returns a Tracker of the wanted topics. It lasts as long as the Manager, and its owner must keep calling Advance.
func (m *Manager) Track(wanted func(*meta.Topic) bool) *Tracker {
	t := &Tracker{Followed: Follow(wanted), manager: m, known: map[meta.ID][]*replication.Partition{}, changed: map[meta.ID]bool{}}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.trackers = append(m.trackers, t)
	return t
}

// markChanged tells the trackers that a replica has been opened or removed. The caller holds m.mu.
func (m *Manager) markChanged(r *localReplica) {
	for _, t := range m.trackers {
		t.changed[r.topic.id] = true
	}
}

// Advance takes the place of Update. For each topic whose metadata or replicas have changed, it calls gone with the
// replicas that are no longer open or wanted, and then present with all that are. The image may be older or newer than
// the one that the Manager has applied.
func (t *Tracker) Advance(image *meta.Image, gone func(*replication.Partition), present func(*meta.Topic, *replication.Partition)) {
	t.manager.mu.Lock()
	changed := t.changed
	t.changed = map[meta.ID]bool{}
	t.manager.mu.Unlock()
	t.update(image, func(id meta.ID) { changed[id] = true })
	for id := range changed {
		now := t.openReplicas(id)
		remains := make(map[*replication.Partition]bool, len(now))
		for _, p := range now {
			remains[p] = true
		}
		for _, p := range t.known[id] {
			if !remains[p] {
				gone(p)
			}
		}
		for _, p := range now {
			present(t.Topics[id], p)
		}
		t.known[id] = now
		if len(now) == 0 {
			delete(t.known, id)
		}
	}
}

// openReplicas returns the open replicas of a wanted topic, for the partitions that the Tracker's image has.
func (t *Tracker) openReplicas(id meta.ID) (open []*replication.Partition) {
	wanted, local := t.Topics[id], t.manager.topics.byID(id)
	if wanted == nil || local == nil {
		return nil
	}
	for i := range wanted.Partitions {
		if p := local.replica(int32(i)).online(); p != nil {
			open = append(open, p)
		}
	}
	return open
}
