package segment

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/dirmeta"
	"millrace/segment/vfs"
)

// A roll must not wait for the disk, so a new segment takes appends while its file still has a temporary name. The segment
// creator then "names" the segment in the background: it renames the file to BASE.log and syncs the directory. The writer
// does not write to a segment before that, so no record becomes durable in a file that a crash could lose.
//
// A full disk only postpones the naming. Any other error takes the log dir offline. A closing log dir cannot wait for space,
// so it frees its reserve, a file that holds back some disk space, and tries one last time.

// pendingSegment is a new segment whose file needs its final name and a durable directory entry before it is written.
type pendingSegment struct {
	log         *Log
	seg         *segment
	currentPath string // of the segment's file
	// lastAttempt is set once the closing log dir has freed its reserve for this segment.
	lastAttempt bool
}

// segmentCreator names and syncs new segments in batches, so that the first appends to a thousand partitions share
// their flushes. Its work runs on the log dir's file worker, which does file operations in the background.
type segmentCreator struct {
	dir *Dir

	mu            sync.Mutex
	queued        []pendingSegment // segments for the next call of run
	awaitingSpace []pendingSegment // segments whose naming failed on a full disk; retry queues them again
	closing       bool             // Dir.Close has begun, and cannot wait for space
}

// add queues a new segment to be named. If no other segment is waiting, it also schedules a call of run. It does not
// block, so Log.mu may be held.
func (sc *segmentCreator) add(p pendingSegment) {
	sc.mu.Lock()
	sc.queued = append(sc.queued, p)
	first := len(sc.queued) == 1
	sc.mu.Unlock()
	if first {
		sc.dir.fileWorker.SubmitUrgent(sc.run)
	}
}

// namingAttempt is a segment that one call of run tries to name, with the outcome so far.
type namingAttempt struct {
	pendingSegment
	dirIsNew bool // the segment's partition directory is new
	err      error
}

// run names all queued segments.
func (sc *segmentCreator) run() {
	sc.mu.Lock()
	pending := sc.queued
	sc.queued = nil
	sc.mu.Unlock()
	// For many segments, one sync of the whole file system replaces the syncs of the single directories.
	useSyncfs := vfs.PreferSyncfs(sc.dir.disk, len(pending))
	slices.SortFunc(pending, func(a, b pendingSegment) int { return cmp.Compare(a.seg.baseOffset, b.seg.baseOffset) })
	attempts := make([]namingAttempt, len(pending))
	byLog := map[*Log][]*namingAttempt{} // in offset order
	for i, p := range pending {
		attempts[i].pendingSegment = p
		byLog[p.log] = append(byLog[p.log], &attempts[i])
	}
	logs := slices.Collect(maps.Keys(byLog))

	// 1. Rename the files, for different logs in parallel.
	_ = vfs.Parallel(len(logs), func(i int) error {
		sc.renameInOrder(logs[i], byLog[logs[i]], !useSyncfs /* syncDir */)
		return nil // each attempt has its own error
	})

	// 2. Sync what the segments share: the whole file system, or the log dir if it has new partition directories.
	var sharedSyncErr error
	if useSyncfs {
		sharedSyncErr = sc.dir.syncAll()
	} else if slices.ContainsFunc(attempts, func(a namingAttempt) bool { return a.dirIsNew }) {
		sharedSyncErr = sc.dir.retryOnEMFILE(func() error { return vfs.SyncDir(sc.dir.disk, sc.dir.opts.Path) })
	}

	// 3. Finish each segment, or keep it for a retry if the disk is full.
	for _, a := range attempts {
		needsSharedSync := a.dirIsNew || useSyncfs
		if a.err == nil && needsSharedSync {
			a.err = sharedSyncErr
		}
		if vfs.IsNoSpace(a.err) {
			sc.retryLater(a.pendingSegment)
		} else {
			a.finish(a.err)
		}
	}
}

// renameInOrder renames the files of one log's attempts, which are in offset order, and stores each outcome in its attempt.
//
// A segment is not renamed before all earlier segments of its log are. Otherwise a crash could leave only a later segment,
// and the log would begin there, after offsets that consumers have yet to read.
func (sc *segmentCreator) renameInOrder(l *Log, attempts []*namingAttempt, syncDir bool) {
	// unnamed also has the segments that are not in attempts because they wait for disk space. It is empty for a closed log,
	// where rename does nothing.
	unnamed := l.segmentsAwaitingName()
	for _, a := range attempts {
		earlierIsUnnamed := len(unnamed) > 0 && unnamed[0] != a.seg
		if earlierIsUnnamed {
			a.err = unix.ENOSPC // makes run pass the segment to retryLater, to wait with the earlier one
			continue
		}
		a.err = sc.dir.retryOnEMFILE(func() (err error) {
			a.dirIsNew, err = a.rename(syncDir)
			return err
		})
		if a.err == nil && len(unnamed) > 0 {
			unnamed = unnamed[1:]
		}
	}
}

// retryLater keeps a segment that found no disk space. Its records are not acknowledged meanwhile, and the log dir stays
// online. A closing log dir cannot wait for space: it releases the reserve and tries once more, and then abandons the log.
func (sc *segmentCreator) retryLater(p pendingSegment) {
	sc.dir.space.NoteFull()
	sc.mu.Lock()
	closing := sc.closing
	if !closing {
		sc.awaitingSpace = append(sc.awaitingSpace, p)
	}
	sc.mu.Unlock()
	if !closing {
		return // retry will queue the segment again
	}
	if p.lastAttempt {
		p.abandon() // takes Log.mu, so sc.mu must not be held
		return
	}
	p.lastAttempt = true
	sc.dir.space.Release() // removes the reserve file, which frees its space
	sc.add(p)
}

// close retries the segments that found no space one last time, using the reserve if necessary. If that fails too, the
// log ends with its previous segment.
func (sc *segmentCreator) close() {
	sc.mu.Lock()
	sc.closing = true
	sc.mu.Unlock()
	sc.retry()
}

// retry queues the segments that wait for disk space for another attempt. Housekeeping calls it.
func (sc *segmentCreator) retry() {
	sc.mu.Lock()
	hasWork := len(sc.awaitingSpace) > 0
	sc.queued = append(sc.queued, sc.awaitingSpace...)
	sc.awaitingSpace = nil
	sc.mu.Unlock()
	if hasWork {
		sc.dir.fileWorker.SubmitUrgent(sc.run)
	}
}

// segmentsAwaitingName returns the segments that are not named yet, in order. A closed log has none.
func (l *Log) segmentsAwaitingName() (waiting []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() {
		return nil
	}
	// Only the segments after the newest sealed one can be unnamed.
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		if s := l.segments[i]; !s.hasFinalName {
			waiting = append(waiting, s)
		}
	}
	slices.Reverse(waiting)
	return waiting
}

// rename gives the file its final name and, if syncDir is set, syncs the partition directory. dirIsNew reports that the
// partition directory is new, so the caller must sync the log dir too. rename may be called again after a failure.
func (p *pendingSegment) rename(syncDir bool) (dirIsNew bool, err error) {
	l := p.log
	l.mu.Lock()
	path := p.seg.path
	gone := l.lifecycle.closed() || p.seg.dropped
	dirIsNew = !l.directory.durable()
	l.mu.Unlock()
	if gone {
		return false, nil // the log was closed or the segment removed, so there is nothing to name
	}
	if to := path + logSuffix; p.currentPath != to { // the file may have its final name already
		if err := l.dir.disk.Rename(p.currentPath, to); err != nil {
			return false, err
		}
		p.currentPath = to
	}
	if !syncDir {
		return dirIsNew, nil
	}
	if dirIsNew { // partition.metadata was created with the directory, and has not been synced yet
		if err := vfs.SyncFile(l.dir.disk, filepath.Join(filepath.Dir(path), dirmeta.PartitionFile)); err != nil {
			return false, err
		}
	}
	return dirIsNew, vfs.SyncDir(l.dir.disk, filepath.Dir(path))
}

// finish marks the segment as named and queues its log for the writer. If err is not nil, it takes the log dir offline
// instead. It does neither if the log was closed or the segment removed in the meantime.
func (p pendingSegment) finish(err error) {
	l := p.log
	l.mu.Lock()
	gone := l.lifecycle.closed() || p.seg.dropped
	if err == nil && !gone {
		p.seg.hasFinalName = true
		l.directory.set(directoryDurable)
		l.write.submit()
	}
	l.mu.Unlock()
	if err != nil && !gone {
		l.dir.fail(fmt.Errorf("create segment %s: %w", p.seg.path, err))
	}
}

// abandon closes a log whose last batches cannot be written, so that Dir.Close does not wait for them.
func (p pendingSegment) abandon() {
	l := p.log
	l.mu.Lock()
	lostRecords := l.end.Load() - p.seg.baseOffset
	if !l.lifecycle.closed() {
		l.setLifecycle(logAbandoned)
	}
	l.changed.Broadcast() // wakes the goroutines that wait for the log's batches to be written
	l.mu.Unlock()
	l.dir.log.Error("disk is full at shutdown; records that were waiting for a new segment file are not written",
		"file", p.seg.path+logSuffix, "records", lostRecords)
}
