package replica

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"millrace/broker/meta"
	"millrace/segment"
	"millrace/segment/vfs"
)

// dirScan lists what the log dirs contained at startup. It belongs to the goroutine that calls Load and FinishStartup.
type dirScan struct {
	directories map[*segment.Dir]map[string]bool
	futures     map[*segment.Dir][]segment.Future
	// unrecorded are the partitions whose log dir is missing from the metadata or differs from it.
	unrecorded []assignment
}

func scanDirs(dirs []*segment.Dir, log *slog.Logger) *dirScan {
	s := &dirScan{directories: map[*segment.Dir]map[string]bool{}, futures: map[*segment.Dir][]segment.Future{}}
	for _, d := range dirs {
		entries, err := os.ReadDir(d.Path())
		if err != nil {
			log.Error("failed to list log dir", "dir", d.Path(), "err", err)
		}
		s.directories[d] = map[string]bool{}
		for _, e := range entries {
			if vfs.IsDir(d.Path(), e) {
				s.directories[d][e.Name()] = true
			}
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

// takeFuture removes the future log of a partition from the scan of d and returns it. d may be nil.
func (s *dirScan) takeFuture(d *segment.Dir, id meta.ID, index int32) (segment.Future, bool) {
	i := slices.IndexFunc(s.futures[d], func(f segment.Future) bool { return f.TopicID == id && f.Partition == index })
	if i < 0 {
		return segment.Future{}, false
	}
	f := s.futures[d][i]
	s.futures[d] = slices.Delete(s.futures[d], i, i+1)
	return f, true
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

// Load opens the partitions of the first image. Unlike Apply, it waits however long that takes: after a crash of
// Apache Kafka, recovery reads up to a whole segment of each partition. deleted has the names of the topics that
// were deleted before im.
func (m *Manager) Load(im *meta.Image, deleted map[meta.ID]string) {
	for _, name := range deleted {
		m.deletedNames[name] = true
	}
	scan := scanDirs(m.dirs, m.log)
	if m.refusal = scan.checkDistinct(); m.refusal != nil {
		return // FinishStartup reports it
	}
	m.placement.swapScan(scan)
	report := time.NewTicker(loadReportInterval)
	defer report.Stop()
	var before int64
	for _, q := range m.apply(nil, im) {
		for done := q.drained(); done != nil; {
			select {
			case <-done:
				done = nil
			case <-report.C:
				opened := m.OnlinePartitions()
				m.log.Info("opening partitions", "opened", opened, "total", im.PartitionCount)
				if opened > before && m.onLoadProgress != nil {
					m.onLoadProgress()
				}
				before = opened
			}
		}
	}
}

// FinishStartup makes the recovered logs durable, records the log dir of each partition for which the metadata is
// missing or wrong, deletes the source logs of completed moves, and resumes interrupted moves. It must be called once,
// after Load and before the first request.
func (m *Manager) FinishStartup() error {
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
	scan := m.placement.swapScan(nil)
	if err := m.recordAssignments(scan.unrecorded); err != nil {
		return err
	}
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
	return nil
}

func (m *Manager) recordAssignments(list []assignment) error {
	if len(list) == 0 {
		return nil
	}
	err := m.metadata.Commit(func(im *meta.Image) ([]meta.Change, error) {
		var changes []meta.Change
		for _, a := range list {
			if c := a.change(im); c != nil {
				changes = append(changes, c)
			}
		}
		return changes, nil
	})
	if err != nil && !errors.Is(err, segment.ErrNoSpace) {
		return fmt.Errorf("record the log dirs of partitions: %w", err)
	}
	return nil // if the disk is full, the next startup tries again
}

// resumeMove resumes the move that left future log f in d, or deletes f if the move is obsolete.
func (m *Manager) resumeMove(d *segment.Dir, f segment.Future) error {
	t := m.topics.byID(f.TopicID)
	if t == nil || t.replica(f.Partition) == nil {
		return d.Discard(f.Name)
	}
	p := t.replica(f.Partition).online()
	switch {
	case p == nil:
		return nil // the partition is offline; keep the copy for the operator
	case p.Log().Dir() == d || m.mover.moveOf(p) != nil:
		return d.Discard(f.Name)
	}
	return m.mover.start(t, p, d, &f)
}

// deleteMovedLogs deletes the logs of partitions that are served from another dir. Such a log remains when the process
// ends just before the last step of a move.
func (m *Manager) deleteMovedLogs(scan *dirScan) {
	for _, current := range m.dirs {
		for _, p := range m.PartitionsIn(current) {
			name := topicPartition{p.Topic, p.Index}.String()
			for d, directories := range scan.directories {
				if d == current || !directories[name] || d.TopicIDOf(name) != p.TopicID {
					continue
				}
				m.log.Warn("deleting the old log of a moved replica", "partition", name, "dir", d.Path(), "current_dir", current.Path())
				if err := d.Discard(name); err != nil {
					m.log.Error("failed to delete the old log of a moved replica", "partition", name, "dir", d.Path(), "err", err)
				}
			}
		}
	}
}
