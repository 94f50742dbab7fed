package replica

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/replication/election"
	"millrace/replication/isr"
	"millrace/segment"
)

// dirScan lists what the log dirs contained at startup. It never changes.
type dirScan struct {
	directories map[*segment.Dir]map[string]bool
	futures     map[*segment.Dir][]segment.Future
}

func scanDirs(dirs []*segment.Dir, log *slog.Logger) *dirScan {
	s := &dirScan{directories: map[*segment.Dir]map[string]bool{}, futures: map[*segment.Dir][]segment.Future{}}
	for _, d := range dirs {
		var err error
		if s.directories[d], err = d.Subdirectories(); err != nil {
			log.Error("failed to list log dir", "dir", d.Path(), "err", err)
		}
		if s.futures[d], err = d.Futures(); err != nil {
			log.Error("failed to list log dir", "dir", d.Path(), "err", err)
		}
	}
	return s
}

// checkDistinct returns an error if symbolic links make one partition directory appear in two log dirs. The second
// appearance would be taken for the old log of a moved replica, and deleted.
func (s *dirScan) checkDistinct() error {
	paths := map[string][]string{} // by name
	for d, names := range s.directories {
		for name := range names {
			path := filepath.Join(d.Path(), name)
			for _, other := range paths[name] {
				a, errA := os.Stat(path)
				b, errB := os.Stat(other)
				if errA == nil && errB == nil && os.SameFile(a, b) {
					return fmt.Errorf("%s and %s are the same directory, but a partition can be in only one log dir: "+
						"remove the symbolic link to it", path, other)
				}
			}
			paths[name] = append(paths[name], path)
		}
	}
	return nil
}

// hasFuture reports whether d has a future log of a partition. d may be nil.
func (s *dirScan) hasFuture(d *segment.Dir, id meta.ID, index int32) (segment.Future, bool) {
	i := slices.IndexFunc(s.futures[d], func(f segment.Future) bool { return f.TopicID == id && f.Partition == index })
	if i < 0 {
		return segment.Future{}, false
	}
	return s.futures[d][i], true
}

// swapScan replaces the startup scan and returns the previous one.
func (pl *placement) swapScan(s *dirScan) *dirScan {
	pl.mu.Lock()
	defer pl.mu.Unlock()
	s, pl.scan = pl.scan, s
	return s
}

// loadReportInterval is the time between progress reports during Load.
const loadReportInterval = 10 * time.Second

// Load opens the partitions of the first image and makes the recovered logs durable. Unlike Apply, it waits however
// long that takes: after a crash of Apache Kafka, recovery reads up to a whole segment of each partition. deleted has
// the names of the topics that were deleted before im. After an error the broker must not start.
func (m *Manager) Load(im *meta.Image, deleted map[meta.ID]string) error {
	for _, name := range deleted {
		m.deletedNames[name] = true
	}
	scan := scanDirs(m.dirs, m.log)
	if err := scan.checkDistinct(); err != nil {
		return err
	}
	m.placement.swapScan(scan)
	m.Apply(nil, im)
	m.awaitLoad(im)
	m.mu.Lock()
	refusal := m.refusal
	m.mu.Unlock()
	if refusal != nil {
		return refusal
	}
	for _, d := range m.dirs {
		if err := d.SyncRecovered(); err != nil {
			m.log.Error("failed to sync recovered logs; the log dir cannot be used", "dir", d.Path(), "err", err)
		}
	}
	return nil
}

// awaitLoad waits until the queues are empty, and reports the progress.
func (m *Manager) awaitLoad(im *meta.Image) {
	report := time.NewTicker(loadReportInterval)
	defer report.Stop()
	var before int64
	for _, q := range m.queues {
		for done := q.drained(); done != nil; {
			select {
			case <-done:
				done = nil
			case <-report.C:
				opened := m.OnlinePartitions()
				m.log.Info("opening partitions", "opened", opened, "total_in_cluster", im.PartitionCount)
				if opened > before && m.opts.OnLoadProgress != nil {
					m.opts.OnLoadProgress()
				}
				before = opened
			}
		}
	}
}

// Damaged returns the partitions whose logs may lack records that were once on disk, for the broker's registration. It
// must be called between Load and Activate. Nothing is repaired before Activate, so a process that fails to register
// leaves the evidence for the next one. All partitions in the restored dirs count as damaged, open or not.
func (m *Manager) Damaged(restored []*segment.Dir) (ids []election.PartitionID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.damageListed = true
	for r := range m.topics.replicas() {
		p, isRestored := r.online(), slices.Contains(restored, r.location.dir)
		// Compaction may have removed tombstones and abort markers that this replica had, and that its copy lacks.
		if isRestored && p != nil && r.topic.Config().Compact && p.Log().Size() > 0 && len(r.metadata().Replicas) > 1 {
			p.DistrustLog()
		}
		if r.location.sourceLost || isRestored || p != nil && p.Log().Damaged() {
			ids = append(ids, r.id())
		}
	}
	return ids
}

// Activate lets the partitions take their roles, and starts to report their log dirs to the controller. It must be
// called once, when the broker has registered. Both take effect with the first image that has the registration.
func (m *Manager) Activate(epoch isr.BrokerEpoch) {
	m.node.SetBrokerEpoch(epoch)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.epoch = epoch
	if applied, _ := m.cluster.Broker(m.cluster.image.Load().NodeID); applied == epoch {
		for r := range m.topics.replicas() {
			m.update(r)
		}
	}
}

// FinishStartup deletes the logs that the broker no longer needs, resumes interrupted moves and starts to report faults.
// It must be called once, after the image with the broker's registration was applied and before the first
// request.
func (m *Manager) FinishStartup() {
	m.senders.Go(m.reportFaults)
	scan := m.placement.swapScan(nil)
	m.deleteUnlisted(scan)
	m.mover.requests.Lock()
	defer m.mover.requests.Unlock()
	// Stale logs go first, because a resumed move may put its log where the scan found a stale one.
	if len(m.dirs) > 1 {
		m.deleteMovedLogs(scan)
	}
	for d, futures := range scan.futures {
		for _, f := range futures {
			if err := m.resumeMove(d, f); err != nil {
				m.log.Error("failed to resume replica move", "dir", d.Path(), "future_log", f.Name, "err", err)
			}
		}
	}
}

// deleteUnlisted queues the deletion of the replicas that were taken away from this broker while it was down.
func (m *Manager) deleteUnlisted(scan *dirScan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	im := m.cluster.image.Load()
	unlisted := map[*segment.Dir]map[string]meta.ID{}
	for _, d := range m.dirs {
		unlisted[d] = map[string]meta.ID{}
	}
	for _, t := range im.Topics() {
		for i := range t.Partitions {
			if slices.Contains(t.Partitions[i].Replicas, im.NodeID) {
				continue
			}
			name := meta.TopicPartition{Topic: t.Name, Partition: int32(i)}.String()
			for _, d := range m.dirs {
				if scan.directories[d][name] {
					unlisted[d][name] = t.ID
				}
			}
		}
	}
	for d, names := range unlisted {
		m.queues[d].submit(func() {
			for name, id := range names {
				if d.TopicIDOf(name) != id {
					continue
				}
				m.log.Info("deleting a replica that is no longer assigned to this broker", "partition", name, "dir", d.Path())
				if err := d.Discard(name); err != nil {
					m.log.Error("failed to delete log", "partition", name, "dir", d.Path(), "err", err)
				}
				m.queues[d].progress.Mark()
			}
		})
	}
}

// resumeMove resumes the move that left future log f in d, or deletes f if the move is obsolete. It sets f aside if
// f may be the only copy: because its topic is unknown, or because the log that it was copied from is lost.
func (m *Manager) resumeMove(d *segment.Dir, f segment.Future) error {
	t := m.topics.byID(f.TopicID)
	if t.replica(f.Partition) == nil {
		_, deleted := m.Applied().Removed()[f.TopicID]
		return discardIf(t != nil || deleted || !hasRecords(d, f), d, f.Name)
	}
	p := t.replica(f.Partition).online()
	switch {
	case p == nil:
		return nil // the partition is offline; keep the copy for the operator
	case p.Log().Dir() == d || m.mover.moveOf(p) != nil:
		return discardIf(!t.replica(f.Partition).location.sourceLost, d, f.Name)
	}
	return m.mover.start(t, p, d, &f)
}

// discardIf deletes a directory if it is known to be obsolete, and otherwise sets it aside.
func discardIf(obsolete bool, d *segment.Dir, name string) error {
	if obsolete {
		return d.Discard(name)
	}
	_, err := d.SetAside(name)
	return err
}

// deleteMovedLogs deletes the logs of partitions that are served from another dir. Such a log remains when the process
// ends just before the last step of a move. It also remains on a disk that was missing for a while, and may then have
// records that its replacement has not copied yet.
func (m *Manager) deleteMovedLogs(scan *dirScan) {
	for _, current := range m.dirs {
		for _, p := range m.PartitionsIn(current) {
			name := meta.TopicPartition{Topic: p.Topic, Partition: p.Index}.String()
			for d, directories := range scan.directories {
				if d == current || !directories[name] || d.TopicIDOf(name) != p.TopicID {
					continue
				}
				end, known := d.RecordedEnd(p.Topic, p.Index)
				currentIsIntact := !p.Log().Damaged() && !p.Log().Corrupt()
				obsolete := known && end <= p.LogEndOffset() && currentIsIntact
				m.log.Warn("removing the old log of a moved replica", "partition", name, "dir", d.Path(), "current_dir", current.Path(),
					"set_aside", !obsolete)
				if err := discardIf(obsolete, d, name); err != nil {
					m.log.Error("failed to delete the old log of a moved replica", "partition", name, "dir", d.Path(), "err", err)
				}
			}
		}
	}
}
