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

// pendingSegment is a new segment whose file needs its final name and a durable directory entry before it is written.
type pendingSegment struct {
	log  *Log
	seg  *segment
	from string // current path of the file
	// lastAttempt is set when the log dir is closing and the reserve was released for this segment.
	lastAttempt bool
}

// segmentCreator names and syncs new segments in batches, so that the first appends to a thousand partitions share
// their flushes. Its work runs on the file worker.
type segmentCreator struct {
	dir *Dir

	mu      sync.Mutex
	waiting []pendingSegment
	noSpace []pendingSegment // segments that wait for disk space
	closing bool             // Dir.Close has begun, and cannot wait for space
}

// add queues a new segment. The writer begins with it once it is named. Log.mu must be held.
func (n *segmentCreator) add(c pendingSegment) {
	n.mu.Lock()
	n.waiting = append(n.waiting, c)
	first := len(n.waiting) == 1
	n.mu.Unlock()
	if first {
		n.dir.fileWorker.SubmitUrgent(n.run)
	}
}

// run names all waiting segments. The segments of one log are named in order. If a crash left only a later one, the log
// would begin there, after offsets that consumers have yet to read.
func (n *segmentCreator) run() {
	n.mu.Lock()
	batch := n.waiting
	n.waiting = nil
	n.mu.Unlock()
	errs := make([]error, len(batch))
	fresh := make([]bool, len(batch))
	together := vfs.PreferSyncfs(n.dir.disk, len(batch))
	slices.SortFunc(batch, func(a, b pendingSegment) int { return cmp.Compare(a.seg.baseOffset, b.seg.baseOffset) })
	byLog := map[*Log][]int{}
	for i, c := range batch {
		byLog[c.log] = append(byLog[c.log], i)
	}
	logs := slices.Collect(maps.Keys(byLog))
	_ = vfs.Parallel(len(logs), func(k int) error {
		next := logs[k].segmentsAwaitingName()
		for _, i := range byLog[logs[k]] {
			if len(next) > 0 && next[0] != batch[i].seg {
				errs[i] = unix.ENOSPC // an earlier segment of the log still waits for space
				continue
			}
			errs[i] = n.dir.retryOnEMFILE(func() (err error) {
				fresh[i], err = batch[i].rename(!together)
				return err
			})
			if errs[i] == nil && len(next) > 0 {
				next = next[1:]
			}
		}
		return nil
	})
	var rootErr error
	if together {
		rootErr = n.dir.syncAll()
	} else if slices.Contains(fresh, true) {
		rootErr = n.dir.retryOnEMFILE(func() error { return vfs.SyncDir(n.dir.disk, n.dir.opts.Path) })
	}
	for i, c := range batch {
		needsRootSync := fresh[i] || together
		if errs[i] == nil && needsRootSync {
			errs[i] = rootErr
		}
		if vfs.IsNoSpace(errs[i]) {
			n.retryLater(c)
		} else {
			c.finish(errs[i])
		}
	}
}

// retryLater keeps a segment that found no disk space. Its records are not acknowledged meanwhile, and the log dir
// stays online.
func (n *segmentCreator) retryLater(c pendingSegment) {
	n.dir.space.NoteFull()
	n.mu.Lock()
	closing := n.closing
	if !closing {
		n.noSpace = append(n.noSpace, c)
	}
	n.mu.Unlock()
	switch {
	case !closing:
	case c.lastAttempt:
		c.abandon() // takes Log.mu, so n.mu must not be held
	default:
		c.lastAttempt = true
		n.dir.space.Release()
		n.add(c)
	}
}

// close retries the segments that found no space one last time, using the reserve if necessary. If that fails too, the
// log ends with its previous segment.
func (n *segmentCreator) close() {
	n.mu.Lock()
	n.closing = true
	n.mu.Unlock()
	n.retry()
}

// retry queues the segments that found no space again. Housekeeping calls it.
func (n *segmentCreator) retry() {
	n.mu.Lock()
	retry := len(n.noSpace) > 0
	n.waiting = append(n.waiting, n.noSpace...)
	n.noSpace = nil
	n.mu.Unlock()
	if retry {
		n.dir.fileWorker.SubmitUrgent(n.run)
	}
}

// segmentsAwaitingName returns the segments that are not named yet, in order. A closed log has none.
func (l *Log) segmentsAwaitingName() (waiting []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed() && !l.lifecycle.closed(); i-- {
		if s := l.segments[i]; !s.named {
			waiting = append(waiting, s)
		}
	}
	slices.Reverse(waiting)
	return waiting
}

// rename gives the file its final name and, if sync is set, syncs the partition directory. fresh reports that the
// partition directory is new, so the caller must sync the log dir too.
func (c *pendingSegment) rename(sync bool) (fresh bool, err error) {
	l := c.log
	l.mu.Lock()
	path := c.seg.path
	gone := l.lifecycle.closed() || c.seg.dropped
	fresh = !l.directory.durable()
	l.mu.Unlock()
	if gone {
		return false, nil
	}
	if to := path + logSuffix; c.from != to {
		if err := l.dir.disk.Rename(c.from, to); err != nil {
			return false, err
		}
		c.from = to
	}
	if !sync {
		return fresh, nil
	}
	if fresh {
		if err := vfs.SyncFile(l.dir.disk, filepath.Join(filepath.Dir(path), dirmeta.PartitionFile)); err != nil {
			return false, err
		}
	}
	return fresh, vfs.SyncDir(l.dir.disk, filepath.Dir(path))
}

// finish lets the writer begin with the segment or, after an error, takes the log dir offline.
func (c pendingSegment) finish(err error) {
	l := c.log
	l.mu.Lock()
	gone := l.lifecycle.closed() || c.seg.dropped
	if err == nil && !gone {
		c.seg.named = true
		l.directory.set(directoryDurable)
		l.write.submit()
	}
	l.mu.Unlock()
	if err != nil && !gone {
		l.dir.fail(fmt.Errorf("create segment %s: %w", c.seg.path, err))
	}
}

// abandon closes a log whose last batches cannot be written, so that Dir.Close does not wait for them.
func (c pendingSegment) abandon() {
	l := c.log
	l.mu.Lock()
	lost := l.end.Load() - c.seg.baseOffset
	if !l.lifecycle.closed() {
		l.setLifecycle(logAbandoned)
	}
	l.changed.Broadcast()
	l.mu.Unlock()
	l.dir.log.Error("disk is full at shutdown; records that were waiting for a new segment file are not written", "file", c.seg.path+logSuffix, "records", lost)
}
