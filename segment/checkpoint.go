package segment

import (
	"path/filepath"
	"slices"

	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// checkpointState is the recovery point of one log, and its progress towards the next. Guarded by Log.mu.
type checkpointState struct {
	recoveryPoint        int64
	pending              *checkpoint // the checkpoint in progress, or nil
	bytesSinceCheckpoint int64       // appended since the last checkpoint began
	bytesSinceSnapshot   int64       // appended since the last producer snapshot; recovery scans these for producers
	snapshotPath         string      // of the newest producer snapshot that a checkpoint wrote
	writingSnapshot      bool        // a checkpoint is writing its producer snapshot
}

// countAppend counts n appended bytes.
func (s *checkpointState) countAppend(n int) {
	s.bytesSinceCheckpoint += int64(n)
	s.bytesSinceSnapshot += int64(n)
}

// due reports whether limit bytes were appended since the last checkpoint, and no checkpoint is in progress.
func (s *checkpointState) due(limit int64) bool {
	return s.bytesSinceCheckpoint >= limit && s.pending == nil
}

// waitsFor reports whether the checkpoint in progress needs the record at offset to be in its segment file.
func (s *checkpointState) waitsFor(offset int64) bool {
	return s.pending != nil && s.pending.offset > offset
}

// Crash recovery reads everything appended since the last checkpoint, so that amount is bounded per log and per log
// dir. Data appended during a checkpoint comes on top.
const (
	defaultCheckpointBytes = 64 << 20
	// snapshotBytes is how much is appended to a log between producer snapshots. Recovery scans that much for
	// producers. A smaller value would make 10,000 logs write a file each in every checkpoint.
	snapshotBytes = 1 << 20
	// At least snapshotShare times the size of a snapshot is appended between two snapshots. A log with 100,000 producers
	// would otherwise write several MiB of snapshot for each MiB of records.
	snapshotShare = 16
)

// A checkpoint costs a write and a flush per log. It is therefore not due until the open logs have received
// 1/checkpointShare of CheckpointBytes on average.
const checkpointShare = 128

// checkpointDue counts n appended bytes and reports whether the log dir needs a checkpoint.
func (d *Dir) checkpointDue(n int) bool {
	sum := d.uncheckpointed.Add(int64(n))
	if sum < 2*d.opts.CheckpointBytes || sum < d.openLogs.count.Load()*(d.opts.CheckpointBytes/checkpointShare) {
		return false
	}
	return d.uncheckpointed.CompareAndSwap(sum, 0)
}

// checkpoint is one log's part of a checkpoint in progress. offset becomes the recovery point once the records below it
// are on disk in their segment files, and the producer snapshot, if any, is written.
type checkpoint struct {
	log      *Log
	offset   int64
	snapshot []byte // producer snapshot, until it is written
	path     string // of the snapshot; empty if there is none
	obsolete string // path of the previous snapshot, to be removed
	epochs   int    // version of the leader epoch file to flush; 0 for none
}

// runCheckpoint takes one checkpoint of all logs. It reports whether the journal files that were full at its start were recycled.
// With rotate, the current file counts as full.
func (d *Dir) runCheckpoint(rotate bool) (freed bool) {
	d.writer.CheckpointStarted()
	defer d.writer.CheckpointEnded()
	generation := d.journal.Rotate(rotate)
	recyclable := true
	var points []*checkpoint
	for _, l := range d.Logs() {
		c, ok := l.beginCheckpoint()
		recyclable = recyclable && ok
		if c != nil {
			defer c.abandon()
			c.writeSnapshot() // one at a time: all snapshots together may not fit in memory
			points = append(points, c)
		}
	}
	written := points[:0]
	for _, c := range points {
		if c.awaitWritten() {
			written = append(written, c)
		} else if c.log.write.needsJournal() {
			recyclable = false
		}
	}
	points = written
	d.fileWorker.Drain() // a recovery point must not pass a rolled segment that is not sealed
	if d.offline() != nil {
		return false // a failed flush is reported only once, so a later success proves nothing
	}
	logs := make([]*Log, len(points))
	for i, c := range points {
		logs[i] = c.log
	}
	d.replaceStaleEpochFiles(logs)
	if err := d.flushWritten(points); vfs.IsOutOfFiles(err) {
		d.log.Warn("checkpoint failed because too many files are open; retrying", "dir", d.opts.Path, "err", err)
		d.housekeeping.wake()
		return false
	} else if err != nil {
		d.fail(err)
		return false
	}
	if d.offline() != nil {
		return false
	}
	for _, c := range points {
		if c.log.syncDerivedState() {
			c.end()
		}
	}
	err := d.recoveryPoints.Write()
	if vfs.IsNoSpace(err) && d.space.Release() {
		err = d.recoveryPoints.Write()
	}
	if err != nil {
		d.log.Warn("failed to write recovery points; the next startup will take longer",
			"dir", d.opts.Path, "err", err)
	}
	for _, c := range points {
		if c.obsolete != "" {
			_ = d.disk.Remove(c.obsolete)
		}
	}
	d.stats.Checkpoints.Add(1)
	if !recyclable || generation == 0 || d.offline() != nil {
		return recyclable && d.offline() == nil
	}
	if err := d.journal.Recycle(generation); err != nil {
		d.fail(err)
		return false
	}
	return true
}

// beginCheckpoint starts the write-back of the log's data. c is nil if there is nothing to do.
// ok is false if the journal must be kept for this log.
func (l *Log) beginCheckpoint() (c *checkpoint, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() {
		return nil, l.lifecycle != logAbandoned // the journal has the only copy of an abandoned log's data
	}
	if l.truncation == truncationCutting {
		return nil, true // the journal holds nothing of the log
	}
	end := l.end.Load()
	if l.recovery.needsSync {
		return nil, true // the recovery point must not move yet; see recovery_sync.go
	}
	if l.segments.firstUnflushed() == nil && end <= l.checkpoint.recoveryPoint {
		return nil, true // nothing is new since the last checkpoint
	}
	c = &checkpoint{log: l, offset: end}
	if unnamed := l.segments.first(func(s *segment) bool { return !s.named }); unnamed != nil {
		// Nothing in this segment is committed until its file has its final name, which can take long on a full disk.
		if unnamed.baseOffset <= l.checkpoint.recoveryPoint {
			return nil, true
		}
		c.offset = unnamed.baseOffset
	} else if l.checkpoint.snapshotDue(l.producers) {
		c.snapshot = l.producers.AppendSnapshot(nil)
		c.path = l.files.snapshotPath(end)
		l.checkpoint.bytesSinceSnapshot = 0
	}
	l.checkpoint.pending = c
	l.checkpoint.bytesSinceCheckpoint = 0
	l.write.submit()
	return c, true
}

// snapshotDue reports whether enough was appended for a new snapshot of the producers.
func (s *checkpointState) snapshotDue(producers *producer.State) bool {
	return s.bytesSinceSnapshot >= max(snapshotBytes, snapshotShare*int64(producers.SnapshotBytes()))
}

// writeSnapshot writes the checkpoint's producer snapshot, if any, unless the log was closed or truncated
// since. Closing, deletion and truncation wait for this write: closing may write the same file, and a recreated log may
// use the same path. Recovery ignores a snapshot whose records are not on disk.
func (c *checkpoint) writeSnapshot() {
	l := c.log
	if c.snapshot == nil {
		return
	}
	snapshot, path := c.snapshot, c.path
	c.snapshot, c.path = nil, ""
	l.mu.Lock()
	if !l.canModify() || l.checkpoint.pending != c {
		l.mu.Unlock()
		return
	}
	l.checkpoint.writingSnapshot = true
	l.mu.Unlock()
	if err := l.files.replaceSnapshot(path, snapshot); err == nil { // a failure only slows down recovery
		c.path = path
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkpoint.writingSnapshot = false
	l.changed.Broadcast()
}

// awaitWritten waits until everything below c.offset is in the segment files. It returns false if that will not happen.
func (c *checkpoint) awaitWritten() bool {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if l.lifecycle.closed() {
			return l.lifecycle != logAbandoned
		}
		if l.checkpoint.pending != c || l.dir.offline() != nil {
			return false
		}
		if seg := l.segments.firstUnwritten(); seg == nil || seg.writtenOffset >= c.offset {
			return true
		}
		l.changed.Wait()
	}
}

// unflushed is a segment file with written bytes that may not be on disk.
type unflushed struct {
	log *Log
	seg *segment
	out *file
	pos int64
}

// flushWritten flushes the segment files, time indexes, producer snapshots and leader epoch files of a checkpoint.
func (d *Dir) flushWritten(points []*checkpoint) error {
	var files []unflushed
	var times []unsyncedTimeIndex
	var paths []string // flushed together with their directories
	for _, c := range points {
		files = c.log.unflushedFiles(files)
		unsynced := c.log.unsyncedTimeIndexes()
		if err := c.log.flushIndexes(); err != nil {
			d.log.Warn("failed to write an index; recovery after a crash will read more of the log", "err", err)
		} else {
			times = append(times, unsynced...)
		}
		if c.path != "" {
			paths = append(paths, c.path)
		}
		if c.epochs = c.log.epochFile.beginFlush(); c.epochs != 0 {
			paths = append(paths, c.log.files.epochPath())
		}
	}
	for _, t := range times {
		paths = append(paths, t.seg.path+timeSuffix)
	}
	err := d.flushAll(len(files)+len(paths), func(i int) error {
		if i < len(files) {
			return files[i].out.flush(files[i].log, files[i].seg.path)
		}
		return flushIfThere(d.disk, paths[i-len(files)])
	})
	for _, f := range files {
		f.out.Release()
		if err == nil {
			f.flushed()
		}
	}
	for _, t := range times {
		if err == nil {
			t.flushed()
		}
	}
	for _, c := range points {
		if c.epochs != 0 && err == nil {
			c.log.epochFile.endFlush(c.epochs)
		}
	}
	return err
}

// timestampScanBytes is how far before the recovery point recovery looks for a segment's largest timestamp, because the
// time index may reach the disk later than the log. Retention depends on that timestamp. If its batch is more than half
// of this distance back, the time index is flushed before the recovery point advances.
const timestampScanBytes = 1 << 20

// unsyncedTimeIndex is a time index that must be flushed. at is the position of the batch with the largest timestamp.
type unsyncedTimeIndex struct {
	log *Log
	seg *segment
	at  int64
}

// unsyncedTimeIndexes returns the log's time indexes that must be flushed.
func (l *Log) unsyncedTimeIndexes() (times []unsyncedTimeIndex) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		s := l.segments[i]
		if s.timesAt < 0 || s.size-s.timesAt <= timestampScanBytes/2 {
			continue
		}
		indexed := s.idle() // whether the index file has an entry for the largest timestamp
		if x := s.indexes.Load(); x != nil {
			ts, _, ok := x.times.Last()
			indexed = ok && ts == s.maxTimestamp && !x.times.InMemory() // without an index file, recovery reads it all
		}
		if indexed {
			times = append(times, unsyncedTimeIndex{l, s, s.timesAt})
		}
	}
	return times
}

// flushed records that the time index is on disk.
func (t *unsyncedTimeIndex) flushed() {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	if t.seg.timesAt == t.at {
		t.seg.timesAt = -1
	}
}

// flushIfThere flushes a file and its directory. A missing file is not an error: its log may have been deleted.
func flushIfThere(disk Disk, path string) error {
	err := vfs.SyncFile(disk, path)
	if err == nil {
		err = vfs.SyncDir(disk, filepath.Dir(path))
	}
	return ignoreMissing(err)
}

// unflushedFiles appends the log's segment files that must be flushed to files, and takes a reference to each.
func (l *Log) unflushedFiles(files []unflushed) []unflushed {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		s := l.segments[i]
		if l.lifecycle.closed() || s.flushed >= s.written {
			continue
		}
		if out := s.retainOut(); out != nil {
			files = append(files, unflushed{l, s, out, s.written})
		}
	}
	return files
}

// flushed records that the file is on disk.
func (f *unflushed) flushed() {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lifecycle.closed() && !f.seg.dropped {
		f.seg.flushed = max(f.seg.flushed, f.pos)
		l.changed.Broadcast()
	}
}

// end advances the recovery point to c.offset. The data below it must be on disk.
func (c *checkpoint) end() {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.checkpoint.pending != c || !l.canModify() {
		return
	}
	l.checkpoint.pending = nil
	l.advanceRecoveryPoint(c.offset)
	if c.path == "" {
		return
	}
	c.obsolete = l.checkpoint.snapshotPath
	l.checkpoint.snapshotPath = c.path
	beginsSegment := slices.ContainsFunc(l.segments, func(s *segment) bool { return c.obsolete == s.path+snapshotSuffix })
	if beginsSegment || c.obsolete == c.path {
		c.obsolete = ""
	}
}

// abandon forgets c unless it has ended. Otherwise the log could not become idle, and on a full disk retention needs it
// to.
func (c *checkpoint) abandon() {
	c.log.mu.Lock()
	defer c.log.mu.Unlock()
	if c.log.checkpoint.pending == c {
		c.log.checkpoint.pending = nil
	}
}

// queueSnapshot has the file worker durably write a producer snapshot for the segment that begins at base. The write may use
// the disk space reserve: once retention has deleted the older segments to free a full disk, the snapshot is the only record
// of their producers. Log.mu must be held.
func (l *Log) queueSnapshot(base int64) {
	path, snapshot := l.files.snapshotPath(base), l.producers.AppendSnapshot(nil)
	l.dir.fileWorker.Submit(func() {
		err := l.files.retryWithReserve(func() error { return vfs.WriteAtomic(l.dir.disk, path, snapshot) })
		if err != nil && !l.isClosed() {
			l.dir.log.Warn("failed to write producer snapshot", "file", path, "err", err)
		}
	})
}

func (l *Log) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lifecycle.closed()
}

func (l *Log) isClosing() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lifecycle.stopping()
}

// advanceRecoveryPoint records that everything below offset is on disk and needs no recovery. The recovery point file
// is written at the end of the checkpoint, or when the file worker becomes idle. Log.mu must be held.
func (l *Log) advanceRecoveryPoint(offset int64) {
	if offset > l.checkpoint.recoveryPoint {
		l.checkpoint.recoveryPoint = offset
		l.dir.recoveryPoints.Set(l.topic, l.partition, offset)
	}
}
