package segment

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/space"
	"millrace/segment/vfs"
)

// A log that has not been appended to for a while becomes idle. It then holds no open file, memory map, slab (write
// buffer) or preallocated space, and its files look as they do after a clean shutdown. The next append activates it again.
// In this file, to close a log means to make it idle (closeIdle).
//
// Logs are also closed early, least recently used first, so that the process stays within its limit of open files (evictIdle).
// For example, with a limit of 10,000 files and one log dir:
//
//   - At most 5,700 logs may be open (openLogShare). A further log gets ErrBusy instead of being activated (checkOpenLimit).
//   - Eviction begins above 90% of those 5,700, and goes down to 80% or further.
//   - Connections need descriptors too. Once the process uses 9,400 (fdThreshold), the logs count as at their limit even if
//     far fewer are open.
//
// Closing and activating are file operations: they run through Log.runFileOp, one at a time for each log, and appends wait
// for them. They begin and end with Log.mu held, and release it around their system calls with withoutLock.

// idleTimeout is how long after its last append a log is closed.
const idleTimeout = time.Minute

// idleTimeoutDiskFull replaces idleTimeout while the disk is full, because other logs may need the preallocated space.
const idleTimeoutDiskFull = 2 * time.Second

// evictBatchSize is the least number of logs that evictIdle tries to close in one call, unless that is more than half of
// the open logs. Logs are closed in batches because a log can be closed only after a checkpoint has flushed its segment.
const evictBatchSize = 256

// openLogs is the set of logs whose active segment is open. The log dir's housekeeping goroutine visits them every second,
// and closes some (evictIdle) in three cases:
//
//   - The number of open logs is above 90% of openLogs.limit.
//   - The process is close to its limit of open files (nearFileLimit).
//   - A system call has failed for lack of a descriptor (outOfFiles).
type openLogs struct {
	limit       int         // how many logs may be open at once
	fdThreshold int         // nearFileLimit is true once this many descriptors are in use; 0 if there is no limit
	outOfFiles  atomic.Bool // the process ran out of file descriptors, however few logs were open

	mu    sync.Mutex
	logs  map[*Log]struct{}
	count atomic.Int64 // len(logs), readable without mu
}

// add adds a log, and reports whether more than 90% of the limit are open, so that evictIdle should close some. Log.mu
// must be held.
func (o *openLogs) add(l *Log) (crowded bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.logs[l] = struct{}{}
	o.count.Store(int64(len(o.logs)))
	return len(o.logs) > o.limit*9/10
}

// admits reports whether the log is already open, or there is room for it.
func (o *openLogs) admits(l *Log) bool {
	if o.count.Load() < int64(o.limit) {
		return true
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	_, open := o.logs[l]
	return open
}

// nearFileLimit reports whether the process is close to its limit of open files. The last descriptors must stay free for other
// nodes, the metadata log and files that are open briefly. openLogs.limit alone does not keep them free, because logs and
// connections together are allowed more descriptors than the process may have. While nearFileLimit is true, logs therefore give
// up descriptors even if they are below openLogs.limit.
//
// nearFileLimit opens a descriptor as a probe: the kernel gives it the lowest free number, so at least that many are in use.
func (o *openLogs) nearFileLimit() bool {
	if o.fdThreshold == 0 || o.count.Load() <= minOpenLogs {
		return false
	}
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err != nil {
		return err == unix.EMFILE
	}
	_ = unix.Close(fd) // nothing was written
	return fd >= o.fdThreshold
}

// fdThreshold returns the value for openLogs.fdThreshold, or 0 if the process's limit of open files is absent or unknown.
//
// The broker refuses clients when only an eighth of the descriptors, and at most 512, are free (clientFileLimit in package
// broker). fdThreshold keeps a few more free, so that logs give up descriptors before clients are refused.
func fdThreshold() int {
	var r unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &r) != nil || r.Cur >= math.MaxInt32 {
		return 0
	}
	keepFree := min(r.Cur/7, 600)
	return int(r.Cur - keepFree)
}

func (o *openLogs) remove(l *Log) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.logs, l)
	o.count.Store(int64(len(o.logs)))
}

func (o *openLogs) list() []*Log {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.AppendSeq(make([]*Log, 0, len(o.logs)), maps.Keys(o.logs))
}

// Shares of the process's limit of open files. Active segments get openLogShare, and files that are open for reading get
// readFileShare. The rest is for connections, for files that are open briefly, and for about thirty that every node keeps open.
const (
	openLogShare  = 0.57
	readFileShare = 0.15
	minOpenLogs   = 16 // the least number of files that either share gets
)

// fileLimits returns how many logs may be open in one log dir, and how many of its files may be open for reading. dirs is
// the number of log dirs, which share the process's limit equally.
func fileLimits(dirs int) (logs, reading int) {
	logs, reading = math.MaxInt32, math.MaxInt32
	var r unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &r) == nil && r.Cur < math.MaxInt32 {
		share := float64(r.Cur) / float64(max(dirs, 1))
		logs = max(int(share*openLogShare), minOpenLogs)
		reading = max(int(share*readFileShare), minOpenLogs)
	}
	return logs, reading
}

// MaxOpenLogs returns how many logs of one log dir can be open for appending at once. dirs is the number of log dirs, so
// MaxOpenLogs(1) is the limit of the whole process.
func MaxOpenLogs(dirs int) int {
	logs, _ := fileLimits(dirs)
	return logs
}

// MaxFilesPerReader returns how many segment files one reader should hold open at once. That is only a fraction of the
// limit for all readers, so that a stuck reader does not keep others from reading. dirs is the number of log dirs.
func MaxFilesPerReader(dirs int) int {
	_, reading := fileLimits(dirs)
	return max(reading/8, 1)
}

// checkOpenLimit returns ErrBusy if the log may not open its active segment because too many logs are open, and asks
// housekeeping to close some. Log.mu must be held.
func (l *Log) checkOpenLimit() error {
	if l.cfg.SpacePriority.UsesReserve() { // the broker cannot work without such a log, so the limit does not apply
		return nil
	}
	if l.dir.openLogs.admits(l) && !l.dir.openLogs.nearFileLimit() {
		return nil
	}
	l.dir.housekeeping.wake()
	return ErrBusy
}

// markOpen records that the active segment was opened. Log.mu must be held.
func (l *Log) markOpen() {
	l.roller.lastAppendMs = l.dir.nowMs()
	if l.dir.openLogs.add(l) {
		l.dir.housekeeping.wake()
	}
}

// evictIdle closes the least recently appended logs if too many are open.
func (d *Dir) evictIdle() {
	logs := d.openLogs.list()
	limit := d.openLogs.limit
	if d.openLogs.outOfFiles.Swap(false) || d.openLogs.nearFileLimit() {
		limit = min(limit, len(logs)) // connections hold the remaining descriptors, so the logs count as at their limit
		d.files.CloseUnused()
	}
	// Eviction begins above 90% of the limit, and goes down to 80% or further.
	if len(logs) <= limit*9/10 {
		return
	}
	minBatch := min(len(logs)/2, evictBatchSize)
	excess := max(len(logs)-limit*8/10, minBatch)
	d.closeLeastRecent(logs, excess)
}

// closeLeastRecent tries to close excess of the logs, beginning with the least recently appended. It skips busy logs.
func (d *Dir) closeLeastRecent(logs []*Log, excess int) {
	type aged struct {
		log          *Log
		lastAppendMs int64
	}
	all := make([]aged, len(logs))
	for i, l := range logs {
		l.mu.Lock()
		all[i] = aged{l, l.roller.lastAppendMs}
		l.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b aged) int { return cmp.Compare(a.lastAppendMs, b.lastAppendMs) })
	for _, a := range all {
		if excess <= 0 {
			return
		}
		a.log.mu.Lock()
		if a.log.closeIdle() {
			excess--
		}
		a.log.mu.Unlock()
	}
	// Too many logs were busy. A checkpoint flushes their segments, so that the next call can close them.
	d.checkpointer.request()
}

// busy reports whether the log has work in progress, or data that is not on disk in its own files. seg is the active
// segment. Log.mu must be held.
func (l *Log) busy(seg *segment) bool {
	changingFiles := l.fileOp.running || l.swapping // swapping: sealed segments are being replaced or removed
	writing := !l.write.idle() || l.checkpoint.pending != nil
	// In the background, the log dir's file worker gives seg its final name, preallocates it and enlarges its indexes.
	awaitsFileWorker := !seg.hasFinalName || seg.extending || seg.growingIndexes
	working := changingFiles || writing || awaitsFileWorker

	previousUnsealed := len(l.segments) > 1 && !l.segments[len(l.segments)-2].sealed()
	notDurable := l.recovery.needsSync || l.durable.Load() < l.end.Load()
	unsynced := notDurable || l.segments.firstUnflushed() != nil || previousUnsealed
	return !l.canMaintain() || working || unsynced
}

// closeIdle closes the files of the active segment unless the log is busy, and reports whether it did. Log.mu must be
// held, and is released meanwhile.
//
// On a full disk, retention may have to delete the last segment, and must roll it first. Only an idle log can roll without
// free space (rollIdle). closeIdle therefore closes the files even if index entries could not be written for lack of space.
func (l *Log) closeIdle() bool {
	seg := l.segments.active()
	if seg == nil || seg.out == nil { // no file is open for writing
		if seg != nil && seg.idle() {
			l.dir.openLogs.remove(l) // already idle, so housekeeping need not visit the log
		}
		return false
	}
	if l.busy(seg) {
		return false // the log stays in openLogs, so housekeeping tries again
	}
	err := l.runFileOp(func() error { return l.deactivate(seg) })
	return err == nil
}

// deactivate truncates the active segment's files to size and closes them. It is a file operation.
func (l *Log) deactivate(seg *segment) error {
	seg.setState(segmentIdle) // before Log.mu is released, so that a queued job does not enlarge the indexes
	x := seg.indexes.Load()   // may be nil, which its methods allow
	fd, size := seg.out.Fd, seg.size
	prepared := l.roller.takePrepared() // the file for the next segment, or nil
	_ = x.addLargestTimestamp(seg)      // a full index merely lacks its last entry
	indexesWritten := false
	err := l.withoutLock(func() error {
		prepared.discard(l.dir.disk)
		if err := l.dir.disk.Truncate(fd, size); err != nil {
			l.dir.log.Warn("failed to truncate an idle segment to its size", "file", seg.path+logSuffix, "err", err)
			return err
		}
		// On a full disk, indexes that have no files yet stay in memory. Neither that nor a failure to write them keeps
		// the log open.
		if x != nil && !l.files.staysInMemory(x) {
			err := errors.Join(x.times.Seal(), x.offsets.Seal())
			indexesWritten = err == nil
			if !indexesWritten {
				l.dir.log.Warn("failed to write the indexes of an idle segment", "file", seg.path, "err", err)
			}
		}
		return nil
	})
	if err != nil {
		seg.setState(segmentActive)
		return err
	}
	// Give up the memory maps, descriptors and slabs.
	x.release()         // unmaps the indexes until they are next used
	if indexesWritten { // otherwise the entries exist only in memory, and must be kept
		seg.indexes.Store(nil)
	}
	seg.closeOut()     // the descriptor for writing
	seg.handle.Close() // the descriptor for reading
	seg.allocated = seg.size
	l.tail.parkAll()                                        // the pool may now reuse the slabs
	l.write.marks, l.write.points = markQueue{}, markRing{} // frees the remembered batch boundaries
	l.dir.openLogs.remove(l)
	l.dir.stats.IdleCloses.Add(1)
	return nil
}

// retryOnEMFILE calls f until it no longer fails for lack of file descriptors. Clients can use up all descriptors, and
// that must not take the log dir offline. retryOnEMFILE blocks.
func (d *Dir) retryOnEMFILE(f func() error) error {
	for pause := time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := f()
		if !vfs.IsOutOfFiles(err) || d.offline() != nil {
			return err
		}
		if pause == 256*time.Millisecond { // warn only once, and not for a brief shortage
			d.log.Warn("too many open files; segment operations wait until descriptors are free", "dir", d.opts.Path, "err", err)
		}
		d.reclaimFiles()
		time.Sleep(pause)
	}
}

// reclaimFiles asks housekeeping to close files that logs and readers can do without. Any lock may be held.
func (d *Dir) reclaimFiles() {
	d.openLogs.outOfFiles.Store(true)
	d.housekeeping.wake()
}

// busyIfOutOfFiles turns a lack of file descriptors into ErrBusy, and has other logs close their files.
func (d *Dir) busyIfOutOfFiles(err error) error {
	if vfs.IsOutOfFiles(err) {
		d.reclaimFiles()
		return ErrBusy
	}
	return err
}

// activate opens the files of the idle last segment for appending. It is a file operation.
func (l *Log) activate(seg *segment, priority space.Priority) error {
	if err := l.checkOpenLimit(); err != nil {
		return err
	}
	// What recovery has found must be on disk before new batches follow it.
	if err := l.syncBeforeAppend(); err != nil {
		return err
	}
	var (
		out     *file
		partial []byte // the file's last, partial block, which the next direct write must repeat
		x       *indexes
	)
	size := seg.size
	indexBytes := indexBytesFor(seg.maxIndexEntries(&l.cfg), &l.cfg)
	err := l.withoutLock(func() (err error) {
		if out, partial, err = l.files.openForWriting(seg.path+logSuffix, size); err != nil {
			return err
		}
		err = l.files.allocateAs(priority, func() (err error) {
			x, err = openIndexesForAppend(seg.path, seg.baseOffset, indexBytes)
			return err
		})
		if err != nil {
			out.Release()
		}
		return err
	})
	if vfs.IsNoSpace(err) {
		return l.files.allocationFailed(seg.path, size, err)
	}
	if isPersistent(err) {
		// The file may be missing or unreadable, in which case checkFile takes the log dir offline. It runs on its own
		// goroutine because it takes seg.openMu, for which a file operation must not wait.
		go l.integrity.checkFile(seg)
	}
	if err != nil {
		return err
	}
	old := seg.indexes.Load()
	seg.setIndexes(x, indexBytes)
	old.release()
	seg.out = out
	l.tail.partialBlock = partial
	// The next append copies the partial block into a slab. The block came from the file and may be corrupt, but reads do not
	// verify what they take from slabs. So set sizeAtReopen: below that position, a replicated log reads from the file, and
	// verifies the data. That is unnecessary if an older slab still has the same bytes, which shows that the block is intact.
	if !l.tail.holds(seg, size-int64(len(partial)), partial) {
		seg.sizeAtReopen = size
	}
	seg.setState(segmentActive)
	l.markOpen()
	return nil
}
