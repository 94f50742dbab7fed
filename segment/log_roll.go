package segment

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"millrace/segment/filecache"
	"millrace/segment/space"
	"millrace/segment/vfs"
)

// To roll a log is to end its last segment and begin a new one. The last segment is either active, with its files open for
// appends, or idle, with its files closed until the next append. After the roll, the old segment is sealed in the background:
// its files are truncated to size and synced. There are three ways to roll:
//
//   - roll is for an append, and makes no system call. If the next segment's file does not exist yet, the append returns
//     ErrWouldBlock, and is tried again after prepareNextFile has created the file.
//   - rollActive is for background work, which can wait. It calls prepareNextFile and then roll.
//   - rollIdle is for an idle segment. The new segment is an empty file, so this roll works on a full disk.
//
// An append makes no system call for space either. allocateAhead has space preallocated in the background, and extend
// provides it if the append comes first.
//
// Several functions in this file are file operations. They must be called through Log.runFileOp, which runs one at a time
// for each log and makes appends wait. They begin and end with Log.mu held, and release it around their system calls with
// withoutLock. The log may begin to close or to be truncated in that time, which canMaintain then reports.

// A segment file is preallocated in growing steps, so that thousands of small partitions do not fill the disk and a
// busy partition seldom has to allocate. The size doubles from firstStepBytes to maxStepBytes, and then grows by
// maxStepBytes at a time.
const (
	firstStepBytes = 1 << 20
	maxStepBytes   = 64 << 20
	minStepBytes   = 16 << 10 // for a new file on a disk that has no room for firstStepBytes
)

// roller decides when a log begins a new segment, and provides the files and the space that appends need. Log.mu guards it.
//
// Invariant: each roll queues a producer snapshot ahead of the job that seals the old segment.
type roller struct {
	log          *Log
	lastAppendMs int64         // when the last batch was appended, or the active segment was opened
	jitterMs     int64         // subtracted from segment.ms; drawn anew for each segment
	prepared     *preparedFile // the next segment's file, or nil
}

// drawJitter picks a random jitter of up to segment.jitter.ms, but no more than segment.ms.
func (r *roller) drawJitter(c *LogConfig) {
	r.jitterMs = 0
	if c.SegmentJitterMs > 0 {
		maxJitterMs := uint64(min(c.SegmentJitterMs, max(c.SegmentMs, 1)))
		r.jitterMs = int64(rand.Uint64N(maxJitterMs + 1)) // unsigned, because the sum may overflow an int64
	}
}

// maxAgeMs returns the age at which the active segment rolls.
func (r *roller) maxAgeMs(c *LogConfig) int64 { return c.SegmentMs - r.jitterMs }

// takePrepared returns the prepared file, or nil, and passes its ownership to the caller.
func (r *roller) takePrepared() *preparedFile {
	p := r.prepared
	r.prepared = nil
	return p
}

// preparedFile is a segment file that was created for the next roll, usually under a temporary name.
type preparedFile struct {
	path           string
	out            *file           // for writing
	read           *filecache.File // for reading
	allocatedBytes int64
}

// discard closes and removes the file. p may be nil. Log.mu must not be held.
func (p *preparedFile) discard(disk vfs.FS) {
	if p != nil {
		p.out.Release()
		p.read.Release()
		_ = disk.Remove(p.path) // otherwise the next start removes it
	}
}

// mustRoll reports whether a batch with the given size, last offset and largest timestamp belongs in a new segment. The
// rule is Kafka's LogSegment.shouldRoll, with one exception. To limit the number of small segments, mayRollEarly may
// postpone a roll that is due by age or for a full index.
func (r *roller) mustRoll(seg *segment, size, lastOffset, maxTimestamp, nowMs int64) bool {
	// Offsets within a segment are 32 bits relative to its base. That is the only reason to roll an empty segment.
	if seg.size == 0 {
		return lastOffset-seg.baseOffset > math.MaxInt32
	}
	// The age is measured between the timestamps of the records if they have any, and otherwise by the clock.
	ageMs := nowMs - seg.createdMs
	if seg.firstTimestamp >= 0 && maxTimestamp >= 0 {
		ageMs = maxTimestamp - seg.firstTimestamp
	}
	if seg.size+size > int64(r.log.cfg.SegmentBytes) || lastOffset-seg.baseOffset > math.MaxInt32 {
		return true
	}
	dueEarly := ageMs > r.maxAgeMs(&r.log.cfg) || seg.indexFull(&r.log.cfg)
	return dueEarly && r.mayRollEarly(seg, nowMs)
}

// nextAllocatedSize returns the size to which a file should grow next, so that it holds neededBytes. The file grows by at least
// one step, but beyond segment.bytes only as far as neededBytes requires.
func nextAllocatedSize(allocatedBytes, neededBytes int64, c *LogConfig) int64 {
	limit := alignUp(int64(c.SegmentBytes), blockSize)
	next := allocatedBytes
	for {
		switch {
		case c.Preallocate:
			next = limit
		case next < firstStepBytes:
			next = firstStepBytes
		case next < maxStepBytes:
			next *= 2
		default:
			next += maxStepBytes
		}
		if next >= neededBytes || next >= limit {
			return max(min(next, limit), alignUp(neededBytes, blockSize))
		}
	}
}

// extend preallocates the active segment up to neededBytes, unless extendAhead has done so. It is a file operation.
func (r *roller) extend(seg *segment, neededBytes int64, priority space.Priority) error {
	neededBytes = alignUp(neededBytes, blockSize)
	if neededBytes <= seg.allocated {
		return nil
	}
	from, to := seg.allocated, nextAllocatedSize(seg.allocated, neededBytes, &r.log.cfg)
	fd := seg.out.Fd
	err := r.log.withoutLock(func() (err error) {
		to, err = r.log.dir.space.Allocate(fd, from, to, neededBytes, priority) // stops at neededBytes if space is short
		return err
	})
	if err != nil {
		return r.log.files.allocationFailed(seg.path+logSuffix, from, err)
	}
	seg.allocated = max(seg.allocated, to)
	return nil
}

// allocateAhead has the log dir's file worker, which runs background jobs, preallocate the next step before an append needs it.
// It does so when the unused space has fallen to half of the file or half of maxStepBytes, whichever is less.
func (r *roller) allocateAhead(seg *segment) {
	minUnusedBytes := min(seg.allocated/2, maxStepBytes/2)
	if seg.size < seg.allocated-minUnusedBytes {
		return
	}
	if seg.allocated < int64(r.log.cfg.SegmentBytes) && !seg.extending {
		seg.extending = true
		r.log.dir.fileWorker.SubmitUrgent(func() { r.extendAhead(seg) })
	}
}

// extendAhead preallocates the next step, on the file worker. It ignores a full disk, which the append will report.
func (r *roller) extendAhead(seg *segment) {
	l := r.log
	l.mu.Lock()
	from, to := seg.allocated, nextAllocatedSize(seg.allocated, seg.size, &l.cfg)
	var out *file // the segment's file for writing; nil if it needs no more space
	if !seg.rolled() && l.canModify() && to > from {
		out = seg.retainOut()
	}
	l.mu.Unlock()
	extended := false
	if out != nil {
		if l.dir.space.HasRoom(to - from) {
			// The space is not needed yet, so ask with the lowest priority, which never uses the reserve.
			minTo := to // all or nothing
			var err error
			to, err = l.dir.space.Allocate(out.Fd, from, to, minTo, space.Data)
			extended = err == nil
		}
		out.Release()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.extending = false
	// The space may be gone again if the file was truncated or closed while Log.mu was released.
	if extended && !l.truncating() && seg.out == out {
		seg.allocated = max(seg.allocated, to)
	}
}

// prepareNextFile creates the next segment's file, unless it exists. It is a file operation.
// The base offset is not known until the roll, so the file gets a temporary name.
func (r *roller) prepareNextFile(priority space.Priority) error {
	l := r.log
	if r.prepared != nil {
		return nil
	}
	cfg := l.cfg
	cfg.SpacePriority = priority
	path := l.files.temporaryPath()
	if len(l.segments) == 0 && l.end.Load() == 0 {
		path = filepath.Join(l.path, baseName(0)+logSuffix) // the log's first segment needs no temporary name
	}
	var p *preparedFile
	err := l.withoutLock(func() (err error) {
		p, err = l.files.createFile(path, &cfg)
		return err
	})
	r.prepared = p
	return err
}

// createFirstActive creates an active segment for a log that has none. It is a file operation. The segment begins
// belowEnd offsets before the log end offset. belowEnd is 0 unless an empty follower gets a batch that begins before its
// log end offset.
func (r *roller) createFirstActive(priority space.Priority, belowEnd int64) error {
	l := r.log
	if err := l.checkOpenLimit(); err != nil {
		return err
	}
	if err := l.createDirectory(); err != nil {
		return err
	}
	if err := l.syncBeforeAppend(); err != nil {
		return err
	}
	if err := r.prepareNextFile(priority); err != nil {
		return err
	}
	if !l.canMaintain() {
		return nil // the log is closing, offline or being truncated; the append sees that when it tries again
	}
	base := l.end.Load() - belowEnd
	r.startSegment(base, l.dir.nowMs())
	if belowEnd > 0 && l.producers.Len() > 0 {
		// A producer snapshot is kept as long as a segment begins at its offset, so write one at the new base.
		l.queueSnapshot(base)
	}
	return nil
}

// startSegment makes the prepared file the active segment, which begins at offset base. It makes no system call: the
// log dir's segmentCreator renames the file and syncs the directory later, and only the writer waits for that.
func (r *roller) startSegment(base, nowMs int64) {
	p := r.takePrepared()
	seg := newSegment(r.log.path, base)
	seg.out, seg.allocated = p.out, p.allocatedBytes
	r.log.dir.files.Put(&seg.handle, p.read) // hands the file for reading to the file cache
	// The indexes begin in memory, because creating their files would take system calls.
	indexBytes := min(inMemoryIndexBytes, maxIndexBytes(&r.log.cfg))
	seg.setIndexes(newInMemoryIndexes(seg.path, seg.baseOffset, indexBytes), indexBytes)
	r.addSegment(seg, p.path, nowMs)
	r.log.markOpen()
}

// addSegment appends a new, empty segment to the log. Its file is at path.
func (r *roller) addSegment(seg *segment, path string, nowMs int64) {
	l := r.log
	seg.timestampsKnown = true
	seg.createdMs = nowMs
	l.segments = append(l.segments, seg)
	r.drawJitter(&l.cfg)
	l.dir.segmentCreator.add(pendingSegment{log: l, seg: seg, currentPath: path})
	l.dir.stats.SegmentsCreated.Add(1)
}

// roll ends the active segment and starts the next one in the prepared file. It makes no system call.
func (r *roller) roll(nowMs int64) {
	old := r.log.segments.active()
	r.startSegment(r.log.end.Load(), nowMs)
	// The tail holds the newest data of the log in buffers called slabs. The new segment begins in a new slab, and without the
	// old segment's last, partial block.
	r.log.tail.closeCurrent()
	r.log.tail.partialBlock = nil
	r.endSegment(old)
}

// rollActive is roll for background work, which may wait for the next file to be created. Log.mu must be held, and is
// released meanwhile. No file operation may be running.
func (r *roller) rollActive(nowMs int64) error {
	return r.log.runFileOp(func() error {
		if err := r.prepareNextFile(r.log.cfg.SpacePriority); err != nil {
			return err
		}
		if !r.log.canMaintain() {
			return r.log.cannotMaintainError()
		}
		r.roll(nowMs)
		return nil
	})
}

// rollIdle rolls an idle log, one whose files are closed. The log stays idle. The new segment is an empty file without
// indexes, so the roll works on a full disk, where deleting the old segment may be the only way to free space. Log.mu
// must be held, and is released meanwhile. No file operation may be running.
func (r *roller) rollIdle(old *segment, nowMs int64) error {
	l := r.log
	return l.runFileOp(func() error {
		if err := l.syncBeforeAppend(); err != nil {
			return err
		}
		next := newSegment(l.path, l.end.Load())
		var oldFd int
		err := l.withoutLock(func() (err error) {
			if oldFd, err = l.dir.disk.Open(old.path+logSuffix, unix.O_RDWR); err != nil { // sealing needs an open file
				return err
			}
			const syncNow = false // addSegment schedules the sync
			createEmpty := func() error { return vfs.Create(l.dir.disk, next.path+logSuffix, nil, syncNow) }
			if err = l.dir.space.RetryWithReserve(createEmpty); err != nil {
				unix.Close(oldFd)
			}
			return err
		})
		if err != nil {
			return err
		}
		// The file has its final name, so the roll is completed even if the log has begun to close.
		old.indexes.Swap(nil).release() // the index files were truncated to size when the log became idle
		old.out = newFile(oldFd, l.dir.files)
		next.state = segmentIdle
		r.addSegment(next, next.path+logSuffix, nowMs)
		r.endSegment(old)
		return nil
	})
}

// endSegment marks a segment as rolled, and schedules its sealing and a producer snapshot at its end.
func (r *roller) endSegment(old *segment) {
	l := r.log
	old.setState(segmentRolled)
	// A segment without aborted transactions gets no transaction index. A reader that finds no index needs the producer
	// snapshot at the segment's end to check that the index was not lost, but that snapshot is not written yet. So mark the
	// empty list of transactions as cached, which keeps readers from looking for the index.
	old.aborts.cached = len(old.aborts.txns) == 0
	l.checkpoint.bytesSinceSnapshot = 0
	l.queueSnapshot(l.end.Load())
	l.tail.park() // hands the slabs that are fully written to the pool
	l.sealWhenWritten(old)
	l.dir.stats.SegmentRolls.Add(1)
}

// createDirectory creates the partition directory if there is none. The directory is synced together with the first
// segment, because there is nothing in it to lose before that. It is a file operation.
func (l *Log) createDirectory() error {
	if !l.directory.absent() {
		return nil
	}
	priority := l.cfg.SpacePriority
	return l.withoutLock(func() error {
		// Leader epochs that were assigned before the directory existed are only in memory, so their file is written now.
		l.epochFile.mu.Lock()
		defer l.epochFile.mu.Unlock()
		l.mu.Lock()
		epochs := l.epochFile.content()
		hasEpochs := l.epochs.Latest() >= 0
		l.mu.Unlock()
		err := l.files.allocateAs(priority, func() error {
			if err := l.dir.disk.Mkdir(l.path); err != nil && !errors.Is(err, os.ErrExist) {
				return err
			}
			// checkPartitionMeta writes partition.metadata, or checks the topic ID in an existing one.
			if err := l.files.checkPartitionMeta(&l.directory); err != nil {
				return err
			}
			if !hasEpochs {
				return nil
			}
			const syncNow = false
			return vfs.Create(l.dir.disk, l.files.epochPath(), epochs.bytes, syncNow)
		})
		if vfs.IsNoSpace(err) {
			// Undo what was created. A later topic of the same name must not find this topic's ID.
			_ = l.dir.disk.Remove(l.files.metadataPath())
			_ = l.dir.disk.Remove(l.path) // succeeds only if the directory is empty
			return l.files.allocationFailed(l.path, 0, err)
		}
		if err != nil {
			return fmt.Errorf("create partition directory: %w", err)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.directory.set(directoryCreated)
		// Record which version of the epochs the file has (requiredChanges is a count of their changes), and that it is not synced.
		l.epochFile.savedChanges = epochs.requiredChanges
		l.epochFile.markUnsynced()
		return nil
	})
}

// rollExpired rolls the active segment so that it can be deleted or scrubbed. The segment may be what fills the disk, and
// only an idle log can roll without free space. So rollExpired first tries to make the log idle, even if the log was just
// appended to. Log.mu must be held, and is released meanwhile.
func (r *roller) rollExpired(s *segment, nowMs int64) error {
	idle := s.idle()
	if !idle {
		idle = r.log.closeIdle() // fails if the log is busy
	}
	var err error
	if idle {
		err = r.rollIdle(s, nowMs)
	} else {
		err = r.rollActive(nowMs)
		if errors.Is(err, ErrNoSpace) {
			r.log.dir.checkpointer.request() // flush the segment, so that the next attempt can make the log idle
		}
	}
	if err == nil {
		r.log.dir.fileWorker.Submit(r.log.retention.job) // runs after the segment is sealed
	}
	return err
}

// compactionOverdue reports whether an idle segment must roll so that its records are compacted within
// max.compaction.lag.ms. The active segment is never compacted. The broker lowers LogConfig.SegmentMs to that lag, so the
// segment is overdue when it exceeds maxAgeMs. Log.mu must be held.
func (r *roller) compactionOverdue(seg *segment, nowMs int64) bool {
	hasLagLimit := r.log.cfg.Compact && r.log.cfg.MaxCompactionLagMs != math.MaxInt64
	if !hasLagLimit || !seg.idle() {
		return false
	}
	if seg.rebuildingIndex || seg.size == 0 { // the segment cannot roll
		return false
	}
	sinceMs := seg.createdMs
	if r.lastAppendMs == 0 && seg.firstTimestamp >= 0 {
		// Nothing was appended since the broker started, so createdMs is only the time of that start.
		sinceMs = min(sinceMs, seg.firstTimestamp)
	}
	return nowMs-sinceMs > r.maxAgeMs(&r.log.cfg)
}
