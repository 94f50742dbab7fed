package segment

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/vfs"
)

// pendingSegment is a segment whose file has to get its name and a durable directory entry before it is written.
type pendingSegment struct {
	log  *Log
	seg  *segment
	from string // present path of the file
	// lastAttempt: the dir is closing, and the reserve was given up for it.
	lastAttempt bool
}

// segmentCreator collects newcomers, so that the first appends to a thousand partitions share flushes.
type segmentCreator struct {
	dir *Dir

	mu         sync.Mutex
	waiting    []pendingSegment
	noSpace    []pendingSegment // those that wait for space
	closing    bool             // there will be no space in time any more
	lastCount  int              // how many waited at the last look
	batchBegan time.Time        // when the first look at them was
}

const (
	// minBatchGrowth is how many newcomers between two looks are a rush, and others are waited for: each flush of new directory entries has all who
	// make some wait.
	minBatchGrowth = 8
	// batchPollInterval is the time between looks.
	batchPollInterval = 5 * time.Millisecond
	// maxBatchWindow is how long the first one waits for others at most.
	maxBatchWindow = 200 * time.Millisecond
)

// keepBatching says that more newcomers are coming in, and has the keeper look again. Under mu.
func (n *segmentCreator) keepBatching() bool {
	now, more := time.Now(), len(n.waiting)-n.lastCount
	if n.lastCount == 0 {
		n.batchBegan = now
	}
	if more < minBatchGrowth || n.closing || now.Sub(n.batchBegan) > maxBatchWindow {
		n.lastCount = 0
		return false
	}
	n.lastCount = len(n.waiting)
	time.AfterFunc(batchPollInterval, func() { n.dir.fileWorker.submitUrgent(n.run) })
	return true
}

// add hands a segment over; the keeper names it and lets the writer begin. Under the log's lock.
func (n *segmentCreator) add(c pendingSegment) {
	n.mu.Lock()
	n.waiting = append(n.waiting, c)
	first := len(n.waiting) == 1
	n.mu.Unlock()
	if first {
		n.dir.fileWorker.submitUrgent(n.run)
	}
}

// run names all that wait, on the keeper. Those of a log one after the other: if a crash left a later one alone the log would begin with it,
// behind offsets that consumers still have to read.
func (n *segmentCreator) run() {
	n.mu.Lock()
	if n.keepBatching() {
		n.mu.Unlock()
		return
	}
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
				errs[i] = unix.ENOSPC // it waits for another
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
		if errs[i] == nil && (fresh[i] || together) {
			errs[i] = rootErr
		}
		if vfs.IsNoSpace(errs[i]) {
			n.retryLater(c)
		} else {
			c.finish(errs[i])
		}
	}
}

// retryLater keeps a newcomer until there may be space: what was appended to it is not acknowledged meanwhile. Nothing has
// failed that would take the dir offline.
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
		c.abandon() // which takes the log's lock, and that comes first
	default:
		c.lastAttempt = true
		n.dir.space.Release()
		n.add(c)
	}
}

// close has those that were put off tried a last time, with the reserve if need be (putOff): a log whose new segment finds no space even now
// ends where its last one does.
func (n *segmentCreator) close() {
	n.mu.Lock()
	n.closing = true
	n.mu.Unlock()
	n.retry()
}

// retry has the keeper try those that were put off. Called by housekeeping.
func (n *segmentCreator) retry() {
	n.mu.Lock()
	retry := len(n.noSpace) > 0
	n.waiting = append(n.waiting, n.noSpace...)
	n.noSpace = nil
	n.mu.Unlock()
	if retry {
		n.dir.fileWorker.submitUrgent(n.run)
	}
}

// segmentsAwaitingName lists the segments that wait for their names, in order; none if the log is closed.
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

// rename gives the file its name and makes the log's directory durable, unless sync is false. fresh: the dir's own entry has to
// follow.
func (c *pendingSegment) rename(sync bool) (fresh bool, err error) {
	l := c.log
	l.mu.Lock()
	path, gone, fresh := c.seg.path, l.lifecycle.closed() || c.seg.dropped, !l.directory.durable()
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
		if err := vfs.SyncFile(l.dir.disk, filepath.Join(filepath.Dir(path), partitionMetaFile)); err != nil {
			return false, err
		}
	}
	return fresh, vfs.SyncDir(l.dir.disk, filepath.Dir(path))
}

// finish lets the writer begin, or takes the dir offline because files cannot be made in it.
func (c pendingSegment) finish(err error) {
	l := c.log
	l.mu.Lock()
	gone := l.lifecycle.closed() || c.seg.dropped
	if err == nil && !gone {
		c.seg.named = true
		l.directory.set(directoryDurable)
		l.submit()
	}
	l.mu.Unlock()
	if err != nil && !gone {
		l.dir.fail(fmt.Errorf("create segment %s: %w", c.seg.path, err))
	}
}

// abandon closes the log, whose last batches cannot be written any more, so that Dir.Close does not wait for them.
func (c pendingSegment) abandon() {
	l := c.log
	l.mu.Lock()
	lost := l.end.Load() - c.seg.baseOffset
	if !l.lifecycle.closed() {
		l.setLifecycle(logAbandoned)
	}
	l.changed.Broadcast()
	l.mu.Unlock()
	l.dir.log.Error("disk is full; records that wait for a segment are not written", "file", c.seg.path+logSuffix, "records", lost)
}
