package segment

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A log that was not appended to for a while rests: it holds no open file, no map, no slab and no preallocated space, and
// looks as it would after a clean stop. The next append opens its files again (activate). When very many logs are
// appended to, those that were not for longest rest sooner, so that the process keeps within its limit of open files.

// idleTimeout is how long after its last append a log rests.
const idleTimeout = time.Minute

// idleTimeoutDiskFull is the same while the disk is full: what it has preallocated may be all that others lack.
const idleTimeoutDiskFull = 2 * time.Second

// evictBatchSize is how many logs rest together, or half of those there are, if there are too many: first they need a checkpoint.
const evictBatchSize = 256

// openLogs is the logs whose active segment is open: the ones housekeeping has to look after each second.
type openLogs struct {
	limit      int         // there are to be at once
	outOfFiles atomic.Bool // the process was out of descriptors, however few there are

	mu    sync.Mutex
	logs  map[*Log]struct{}
	count atomic.Int64 // len(logs), for who does not want to wait for mu
}

// add enters a log and says whether there are so many that others should rest. Under Log.mu.
func (v *openLogs) add(l *Log) (crowded bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.logs[l] = struct{}{}
	v.count.Store(int64(len(v.logs)))
	return len(v.logs) > v.limit*9/10
}

// admits says that the log may be one of them: it is, or there is room.
func (v *openLogs) admits(l *Log) bool {
	if v.count.Load() < int64(v.limit) {
		return true
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	_, is := v.logs[l]
	return is
}

// crowded says that there are so many that none should have files for its next segment as well.
func (v *openLogs) crowded() bool { return v.count.Load() > int64(v.limit/8) }

func (v *openLogs) remove(l *Log) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.logs, l)
	v.count.Store(int64(len(v.logs)))
}

func (v *openLogs) list() []*Log {
	v.mu.Lock()
	defer v.mu.Unlock()
	out := make([]*Log, 0, len(v.logs))
	for l := range v.logs {
		out = append(out, l)
	}
	return out
}

// openLogShare of the open files the process may have go to active segments, an eighth as many to those after them, and
// readShare to files open for reading. The rest is for connections, for what is open for a moment, and for some thirty that
// every node has.
const (
	openLogShare  = 0.57
	readFileShare = 0.15
	minOpenLogs   = 16
)

// fileLimits is how many logs may be lively, and how many files open for reading, with dirs log dirs.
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

// MaxOpenLogs is how many logs of the process can have their files open for appending at once, in all of its log dirs
// together or, with the number of dirs, in each.
func MaxOpenLogs(dirs int) int {
	logs, _ := fileLimits(dirs)
	return logs
}

// MaxFilesPerReader is how many segment files one reader should have open at once, on a node with that many log dirs: others could
// not read while it does not go on.
func MaxFilesPerReader(dirs int) int {
	_, reading := fileLimits(dirs)
	return max(reading/8, 1)
}

// checkOpenLimit refuses to open the active segment while as many logs as may be have theirs open: readers and connections would
// have no files. ErrBusy: others are asked to rest. Under l.mu.
func (l *Log) checkOpenLimit() error {
	if l.cfg.SpacePriority.UsesReserve() || l.dir.openLogs.admits(l) {
		return nil
	}
	l.dir.housekeeping.wakeUp()
	return ErrBusy
}

// markOpen notes that the active segment was opened. Under l.mu.
func (l *Log) markOpen() {
	l.rollover.lastAppendMs = l.dir.nowMs()
	if l.dir.openLogs.add(l) {
		l.dir.housekeeping.wakeUp()
	}
}

// evictIdle has the logs rest that were not appended to for longest, if too many are lively.
func (d *Dir) evictIdle() {
	logs, most := d.openLogs.list(), d.openLogs.limit
	if d.openLogs.outOfFiles.Swap(false) {
		most = min(most, len(logs)) // clients have the rest
		d.files.closeUnused()
	}
	if len(logs) <= most*9/10 {
		return
	}
	excess := max(len(logs)-most*8/10, min(len(logs)/2, evictBatchSize))
	type aged struct {
		log *Log
		at  int64
	}
	all := make([]aged, len(logs))
	for i, l := range logs {
		l.mu.Lock()
		all[i] = aged{l, l.rollover.lastAppendMs}
		l.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b aged) int { return cmp.Compare(a.at, b.at) })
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
	d.checkpointer.request() // what is in the journal alone keeps a log from resting
}

// busy says that something of the log is under way, or not on the disk in its own files. Under l.mu.
func (l *Log) busy(seg *segment) bool {
	return !l.canMaintain() || l.fileOp.running || l.compaction.swapping || !l.write.idle() ||
		l.checkpoint.pending != nil || l.rollover.preparing || l.recovery.needsSync || l.durable.Load() < l.end.Load() || l.firstUnflushed() != nil ||
		!seg.named || seg.extending || seg.growing ||
		len(l.segments) > 1 && !l.segments[len(l.segments)-2].sealed()
}

// closeIdle closes the files of the active segment unless the log is busy, and reports whether it did. Index entries
// that found no space do not prevent it: on a full disk retention may be the only way to free space, and retention can
// delete the last segment only through rollIdle. Log.mu must be held, and is released meanwhile.
func (l *Log) closeIdle() bool {
	seg := l.active()
	if seg == nil || seg.out == nil {
		if seg != nil && seg.idle() {
			l.dir.openLogs.remove(l)
		}
		return false
	}
	return !l.busy(seg) && l.runFileOp(func() error { return l.deactivate(seg) }) == nil
}

// deactivate truncates the active segment's files to size and closes them. It is a file operation.
func (l *Log) deactivate(seg *segment) error {
	seg.setState(segmentIdle) // already now, so that a queued job does not enlarge the indexes
	x, fd, size, prepared := seg.indexes.Load(), seg.out.fd, seg.size, l.rollover.takePrepared()
	if x != nil && seg.maxTimestamp >= 0 {
		_ = x.times.Append(seg.maxTimestamp, seg.maxTimestampAt) // a full index merely lacks its last entry
	}
	sealed := false
	err := l.withoutLock(func() error {
		prepared.discard(l.dir.disk)
		if err := l.dir.disk.Truncate(fd, size); err != nil {
			l.dir.log.Warn("failed to truncate an idle segment to its size", "file", seg.path+logSuffix, "err", err)
			return err
		}
		if x != nil && !l.staysInMemory(x) {
			err := errors.Join(x.times.Seal(), x.offsets.Seal())
			if sealed = err == nil; !sealed {
				l.dir.log.Warn("failed to write the indexes of an idle segment", "file", seg.path, "err", err)
			}
		}
		return nil
	})
	if err != nil {
		seg.setState(segmentActive)
		return err
	}
	if x.release(); sealed { // otherwise the entries exist only in memory
		seg.indexes.Store(nil)
	}
	seg.closeOut()
	seg.closeHandle()
	seg.allocated = seg.size
	l.tail.drop()
	l.tail.slabs = nil
	l.write.marks, l.write.points, seg.journalOnly = markRing{}, pointRing{}, journalExtents{}
	l.dir.openLogs.remove(l)
	l.dir.stats.idleCloses.Add(1)
	return nil
}

// outOfFiles says that the process, or the machine, has no file descriptor left.
func outOfFiles(err error) bool { return errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) }

// retryOnEMFILE does f, on the keeper or another goroutine that may wait, until it does not lack file descriptors: clients can take
// them all, and nothing has failed then that would take the dir offline.
func (d *Dir) retryOnEMFILE(f func() error) error {
	for pause := time.Millisecond; ; pause = min(2*pause, time.Second) {
		err := f()
		if !outOfFiles(err) || d.offline() != nil {
			return err
		}
		if pause == 256*time.Millisecond {
			d.log.Warn("no open files left; segments wait for some", "dir", d.opts.Path, "err", err)
		}
		d.reclaimFiles()
		time.Sleep(pause)
	}
}

// reclaimFiles has logs and readers give up descriptors that they can do without. Any lock may be held.
func (d *Dir) reclaimFiles() {
	d.openLogs.outOfFiles.Store(true)
	d.housekeeping.wakeUp()
}

// busyIfOutOfFiles turns the lack of file descriptors into ErrBusy, and has other logs give up theirs.
func (l *Log) busyIfOutOfFiles(err error) error {
	if outOfFiles(err) {
		l.dir.reclaimFiles()
		return ErrBusy
	}
	return err
}
