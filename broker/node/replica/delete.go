package replica

import (
	"errors"
	"io/fs"

	"millrace/replication"
	"millrace/segment"
)

// deletion is the work that one metadata change causes in one log dir.
type deletion struct {
	// hosted are the replicas whose logs are open in the dir, or may be by the time the task runs.
	hosted []*localReplica
	// leftovers are the replicas that may have a directory here without an open log.
	leftovers []*localReplica
	// swaps are the swaps in progress that move a replica out of the dir or into it.
	swaps []pendingSwap
	done  <-chan struct{} // closed when the logs of hosted are deleted
}

// pendingSwap is the last phase of a move, which cannot be canceled.
type pendingSwap struct {
	from  *segment.Dir
	ended <-chan struct{}
}

// queueDeletions queues the deletion of replicas. Tasks that are queued later find nothing under the names of these
// replicas. The caller holds m.mu.
func (m *Manager) queueDeletions(removed []*localReplica) {
	work := map[*segment.Dir]*deletion{}
	in := func(d *segment.Dir) *deletion {
		if work[d] == nil {
			work[d] = &deletion{}
		}
		return work[d]
	}
	for _, r := range removed {
		dir, failed := r.location.dir, r.loadState() == offline
		candidates := []*segment.Dir{dir}
		if p := r.online(); p != nil {
			mv, swapEnded := m.mover.cancel(p)
			dir, failed = p.Log().Dir(), p.Err() != nil
			candidates[0] = dir
			if swapEnded != nil {
				dir, candidates = mv.source.Dir(), []*segment.Dir{mv.source.Dir(), mv.to}
				for _, d := range candidates {
					in(d).swaps = append(in(d).swaps, pendingSwap{dir, swapEnded})
				}
			}
		}
		if dir != nil {
			in(dir).hosted = append(in(dir).hosted, r)
		}
		if failed { // for example, because the log could not be opened in the dir that it was moved to
			candidates = m.dirs
		}
		for _, d := range candidates {
			in(d).leftovers = append(in(d).leftovers, r)
		}
	}
	// A task waits only for swaps and for tasks that were queued before it, so the queues cannot deadlock.
	for d, x := range work {
		x.done = m.queues[d].submit(func() {
			for _, s := range x.swaps {
				<-s.ended
			}
			m.deleteLogs(x.hosted)
		})
	}
	for d, x := range work {
		m.queues[d].submit(func() {
			for _, s := range x.swaps {
				<-work[s.from].done
			}
			m.deleteLeftovers(d, x)
		})
	}
}

// deleteLogs deletes the open logs of the replicas, all in one step.
func (m *Manager) deleteLogs(replicas []*localReplica) {
	var open []*replication.Partition
	for _, r := range replicas {
		if r.partition != nil {
			open = append(open, r.partition)
		}
	}
	if len(open) == 0 {
		return
	}
	m.placement.remove(open)
	for i, err := range replication.Delete(open) {
		if err != nil {
			m.log.Error("failed to delete log", "topic", open[i].Topic, "partition", open[i].Index, "err", err)
		}
	}
}

// deleteLeftovers removes from d the directories of replicas that never opened or that failed. Otherwise a new topic
// with the same name could not be opened either. A directory with a different or unknown topic ID is renamed, not
// deleted.
func (m *Manager) deleteLeftovers(d *segment.Dir, x *deletion) {
	for _, r := range x.leftovers {
		if p := r.online(); d.Err() != nil || p != nil && p.Err() == nil {
			continue
		}
		name := r.name().String()
		if err := discardIf(d.BelongsTo(name, r.topic.id), d, name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.log.Error("failed to delete log", "topic", r.topic.name, "partition", r.index, "err", err)
		}
		m.queues[d].progress.Mark()
	}
}
