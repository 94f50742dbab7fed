package segment

import (
	"path/filepath"
	"slices"

	"millrace/segment/producer"
	"millrace/segment/vfs"
)

// A checkpoint flushes the segment files of all logs of a log dir. That has two purposes. Each log's recovery point
// advances, which shortens recovery after a crash. And the files of the journal, the log dir's write-ahead log, can be recycled,
// because they no longer hold the only durable copy of any data. Bytes that were committed to the journal must first be
// written from memory to their segment files, which is called write-back. Dir.runCheckpoint has the steps, and
// checkpoint_loop.go has the goroutine that calls it.
//
// Appends continue during a checkpoint, and a log may be truncated, closed or deleted between any two steps. The steps
// therefore check the state of the log again whenever they take Log.mu.
//
// Two more terms are used below. A segment is sealed once it takes no more appends and is durable together with its indexes.
// A log is abandoned if it was closed on a full disk without its write-back, so that it still needs the journal.

// checkpointState is the recovery point of one log, and its progress towards the next. Guarded by Log.mu.
type checkpointState struct {
	recoveryPoint        int64       // everything below this offset is on disk in the segment files
	pending              *checkpoint // the checkpoint in progress, or nil
	bytesSinceCheckpoint int64       // appended since the last checkpoint began
	bytesSinceSnapshot   int64       // appended since the last producer snapshot; recovery scans these to rebuild the producer state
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
	defaultCheckpointBytes = 64 << 20 // the default of DirOptions.CheckpointBytes
	// snapshotIntervalBytes is the least that is appended to a log between producer snapshots. Recovery scans that much to
	// rebuild the producer state. A smaller value would make 10,000 logs write a file each in every checkpoint.
	snapshotIntervalBytes = 1 << 20
	// At least snapshotSizeFactor times the size of a snapshot is appended between two snapshots. A log with 100,000
	// producers would otherwise write several MiB of snapshot for each MiB of records.
	snapshotSizeFactor = 16
)

// A checkpoint costs a write and a flush per log. It is therefore not due until the open logs have received
// 1/perLogCheckpointDivisor of CheckpointBytes on average.
const perLogCheckpointDivisor = 128

// countTowardsCheckpoint counts n appended bytes and reports whether the log dir needs a checkpoint. It does when the count
// has reached both of these:
//
//   - twice CheckpointBytes
//   - CheckpointBytes/perLogCheckpointDivisor for each open log
//
// The count then starts again from zero, and only one of several concurrent callers gets true.
func (d *Dir) countTowardsCheckpoint(n int) bool {
	sum := d.uncheckpointedBytes.Add(int64(n))
	if sum < 2*d.opts.CheckpointBytes || sum < d.openLogs.count.Load()*(d.opts.CheckpointBytes/perLogCheckpointDivisor) {
		return false
	}
	return d.uncheckpointedBytes.CompareAndSwap(sum, 0)
}

// checkpoint is one log's part of a checkpoint in progress. offset becomes the recovery point once the records below it
// are on disk in their segment files, and the producer snapshot, if any, is written.
type checkpoint struct {
	log              *Log
	offset           int64
	snapshot         []byte // producer snapshot, until it is written
	snapshotPath     string // of the snapshot; empty if there is none
	obsoleteSnapshot string // path of the previous snapshot, to be removed
	epochFileVersion int    // version of the leader epoch file to flush; 0 for none
}

// runCheckpoint takes one checkpoint of all logs. It reports true if the checkpoint has succeeded and has recycled every
// journal file that was full at its start. With rotate, the current file counts as full however little it holds.
//
// A log that cannot complete its write-back drops out, and the others go on. A failed flush ends the checkpoint for all logs.
func (d *Dir) runCheckpoint(rotate bool) (recycledAll bool) {
	// The checkpoint makes room in the journal only at its end, so the writer paces its commit groups until then.
	d.writer.CheckpointStarted()
	defer d.writer.CheckpointEnded()
	// Journal files are numbered by generation. generation is that of the newest full file, or 0 if no file is full.
	generation := d.journal.Rotate(rotate)
	recyclable := true // cleared if some log still needs the journal after this checkpoint

	// 1. Choose each log's new recovery point, start its write-back, and write its producer snapshot.
	var checkpoints []*checkpoint
	for _, l := range d.Logs() {
		c, releasesJournal := l.beginCheckpoint()
		recyclable = recyclable && releasesJournal
		if c != nil {
			defer c.abandon() // does nothing if c.end has completed c
			c.writeSnapshot() // at once, because the snapshots of all logs together may not fit in memory
			checkpoints = append(checkpoints, c)
		}
	}

	// 2. Wait for the write-back, and flush the files.
	checkpoints, journalNeeded := awaitAllWritten(checkpoints)
	recyclable = recyclable && !journalNeeded
	d.fileWorker.Drain() // a recovery point must not pass a rolled segment that is not sealed
	if flushed := d.flushCheckpoints(checkpoints); !flushed {
		return false
	}

	// 3. Advance the recovery points. A failure here does not keep the journal from being recycled, because the records are on
	// disk by now.
	d.advanceRecoveryPoints(checkpoints)

	// 4. Remove what the checkpoint has made unnecessary: the previous snapshots, and the full journal files.
	for _, c := range checkpoints {
		if c.obsoleteSnapshot != "" {
			_ = d.disk.Remove(c.obsoleteSnapshot) // a leftover snapshot only takes up space
		}
	}
	d.stats.Checkpoints.Add(1)
	if !recyclable || d.offline() != nil {
		return false
	}
	if generation == 0 {
		return true // no file was full, so there is nothing to recycle
	}
	if err := d.journal.Recycle(generation); err != nil {
		d.fail(err)
		return false
	}
	return true
}

// awaitAllWritten waits for the write-back of each log, and returns the checkpoints of the logs that have completed it. The
// result reuses the argument's array. journalNeeded reports whether one of the other logs still needs the journal.
func awaitAllWritten(checkpoints []*checkpoint) (written []*checkpoint, journalNeeded bool) {
	written = checkpoints[:0]
	for _, c := range checkpoints {
		if c.awaitWritten() {
			written = append(written, c)
		} else if c.log.write.needsJournal() {
			journalNeeded = true
		}
	}
	return written, journalNeeded
}

// flushCheckpoints flushes the files of the checkpoints, and reports whether they are certain to be on disk. Running out of file
// descriptors is temporary. Any other error takes the log dir offline.
func (d *Dir) flushCheckpoints(checkpoints []*checkpoint) bool {
	if d.offline() != nil {
		return false // the kernel reports a failed flush only once, so a successful flush below would prove nothing
	}
	logs := make([]*Log, len(checkpoints))
	for i, c := range checkpoints {
		logs[i] = c.log
	}
	d.replaceStaleEpochFiles(logs)
	err := d.flushWritten(checkpoints)
	if vfs.IsOutOfFiles(err) {
		d.log.Warn("checkpoint failed because too many files are open; retrying", "dir", d.opts.Path, "err", err)
		d.housekeeping.wake() // housekeeping closes idle logs if too many are open
		return false
	}
	if err != nil {
		d.fail(err)
		return false
	}
	return d.offline() == nil // another goroutine's flush may have failed during flushWritten
}

// advanceRecoveryPoints advances the recovery points of flushed checkpoints, first in memory and then on disk.
func (d *Dir) advanceRecoveryPoints(checkpoints []*checkpoint) {
	for _, c := range checkpoints {
		// Recovery derives leader epochs and aborted transactions only from the batches above the recovery point, so
		// syncDerivedState must make those durable first.
		if c.log.syncDerivedState() {
			c.end()
		}
	}
	err := d.recoveryPoints.Write()
	if vfs.IsNoSpace(err) {
		if madeRoom := d.space.Release(); madeRoom { // gives up the disk space reserve
			err = d.recoveryPoints.Write()
		}
	}
	if err != nil {
		d.log.Warn("failed to write recovery points; the next startup will take longer",
			"dir", d.opts.Path, "err", err)
	}
}

// beginCheckpoint chooses the log's next recovery point, and starts the write-back of its data. c is nil if the log takes
// no part in this checkpoint. releasesJournal is false if the journal must be kept for this log.
func (l *Log) beginCheckpoint() (c *checkpoint, releasesJournal bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() {
		return nil, l.lifecycle != logAbandoned
	}
	if l.truncation == truncationCutting {
		return nil, true // Truncate is changing the files, and has first emptied the journal of the log's data
	}
	end := l.end.Load()
	if l.recovery.needsSync {
		return nil, true // what recovery found may not be on disk yet, so the recovery point must stay (recovery_sync.go)
	}
	if l.segments.firstUnflushed() == nil && end <= l.checkpoint.recoveryPoint {
		return nil, true // nothing is new since the last checkpoint
	}
	c = &checkpoint{log: l, offset: end}
	if unnamed := l.segments.oldestUnsealed(func(s *segment) bool { return !s.hasFinalName }); unnamed != nil {
		// The file of a new segment has a temporary name at first. Nothing in the segment is committed until the file has its
		// final name, which can take long on a full disk. The checkpoint therefore ends where the segment begins. It gets no
		// snapshot, because the producer state in memory is for the log end offset, not for that earlier offset.
		if unnamed.baseOffset <= l.checkpoint.recoveryPoint {
			return nil, true // the recovery point cannot advance until the file has its name
		}
		c.offset = unnamed.baseOffset
	} else if l.checkpoint.snapshotDue(l.producers) {
		c.snapshot = l.producers.AppendSnapshot(nil)
		c.snapshotPath = l.files.snapshotPath(end)
		l.checkpoint.bytesSinceSnapshot = 0
	}
	l.checkpoint.pending = c
	l.checkpoint.bytesSinceCheckpoint = 0
	l.write.submit() // the writer sees the pending checkpoint, and writes the log's data back
	return c, true
}

// snapshotDue reports whether enough was appended for a new snapshot of the producers.
func (s *checkpointState) snapshotDue(producers *producer.State) bool {
	return s.bytesSinceSnapshot >= max(snapshotIntervalBytes, snapshotSizeFactor*int64(producers.SnapshotBytes()))
}

// writeSnapshot writes the checkpoint's producer snapshot, if any, unless the log was closed or truncated since the
// checkpoint began. Afterwards c.snapshotPath is set only if the file was written.
//
// Closing, deletion and truncation wait for this write: closing may write the same file, and a recreated log may use the
// same path.
//
// The snapshot may reach the disk before its records do. That is safe, because recovery ignores a snapshot whose records
// are missing.
func (c *checkpoint) writeSnapshot() {
	l := c.log
	if c.snapshot == nil {
		return
	}
	snapshot, path := c.snapshot, c.snapshotPath
	c.snapshot, c.snapshotPath = nil, "" // c.snapshotPath is set again once the file is written
	l.mu.Lock()
	if !l.canModify() || l.checkpoint.pending != c {
		l.mu.Unlock()
		return
	}
	l.checkpoint.writingSnapshot = true
	l.mu.Unlock()
	if err := l.files.replaceSnapshot(path, snapshot); err == nil { // a failure only slows down recovery
		c.snapshotPath = path
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkpoint.writingSnapshot = false
	l.changed.Broadcast()
}

// awaitWritten waits until everything below c.offset is in the segment files. It returns false if that will not happen,
// because the log was abandoned, c is no longer the log's pending checkpoint, or the log dir is offline. A log that was
// closed cleanly or deleted has nothing left to write.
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

// unflushedFile is a segment file with written bytes that may not be on disk.
type unflushedFile struct {
	log *Log
	seg *segment
	out *file // holds a reference, which flushWritten releases
	pos int64 // seg.written before the flush, and so how far the flush is certain to reach
}

// flushWritten flushes the segment files, time indexes, producer snapshots and leader epoch files of a checkpoint.
func (d *Dir) flushWritten(checkpoints []*checkpoint) error {
	// Collect the files of all logs.
	var files []unflushedFile
	var timeIndexes []unsyncedTimeIndex
	var paths []string // flushed together with their directories
	for _, c := range checkpoints {
		files = c.log.unflushedFiles(files)
		unsynced := c.log.unsyncedTimeIndexes()
		if err := c.log.flushIndexes(); err != nil { // writes buffered entries to the index files, without a sync
			d.log.Warn("failed to write an index; recovery after a crash will read more of the log", "err", err)
		} else {
			timeIndexes = append(timeIndexes, unsynced...)
		}
		if c.snapshotPath != "" {
			paths = append(paths, c.snapshotPath)
		}
		c.epochFileVersion = c.log.epochFile.beginFlush() // 0 if the file needs no flush
		if c.epochFileVersion != 0 {
			paths = append(paths, c.log.files.epochPath())
		}
	}
	for _, t := range timeIndexes {
		paths = append(paths, t.seg.path+timeSuffix)
	}
	// Flush them together. flushAll either calls the function for each file or, if there are many files, syncs the whole
	// file system.
	err := d.flushAll(len(files)+len(paths), func(i int) error {
		if i < len(files) {
			return files[i].out.flush(files[i].log, files[i].seg.path)
		}
		return flushIfExists(d.disk, paths[i-len(files)])
	})
	// Release the references, and record the flush if all of it has succeeded.
	for _, f := range files {
		f.out.Release()
		if err == nil {
			f.markFlushed()
		}
	}
	if err != nil {
		return err
	}
	for _, t := range timeIndexes {
		t.markFlushed()
	}
	for _, c := range checkpoints {
		if c.epochFileVersion != 0 {
			c.log.epochFile.endFlush(c.epochFileVersion)
		}
	}
	return nil
}

// timestampScanBytes is how much of a segment recovery scans for its largest timestamp.
//
// Retention depends on that timestamp, which is kept in the time index. The index may reach the disk later than the log,
// so a crash can lose the entry. Two rules together let recovery find the timestamp anyway:
//
//   - Recovery scans the last timestampScanBytes before the recovery point.
//   - If the batch with the timestamp is more than timestampScanBytes/2 from the segment's end, a checkpoint flushes the
//     time index before it advances the recovery point.
const timestampScanBytes = 1 << 20

// unsyncedTimeIndex is a time index that must be flushed. batchPos is the position of the batch with the largest timestamp.
type unsyncedTimeIndex struct {
	log      *Log
	seg      *segment
	batchPos int64
}

// unsyncedTimeIndexes returns the log's time indexes that must be flushed.
func (l *Log) unsyncedTimeIndexes() (times []unsyncedTimeIndex) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		s := l.segments[i]
		// maxTimestampPos is the position of the batch with the largest timestamp, or -1 if its index entry is already on disk. A
		// batch near the end needs no flush, because recovery finds it by scanning.
		if s.maxTimestampPos < 0 || s.size-s.maxTimestampPos <= timestampScanBytes/2 {
			continue
		}
		// A flush is of use only if the index file has an entry for the largest timestamp:
		//   - The closed index of an idle segment always has that entry.
		//   - An open index may lack it.
		//   - An index that is only in memory has no file to flush, and recovery reads the whole segment.
		hasEntry := s.idle()
		if x := s.indexes.Load(); x != nil {
			ts, _, ok := x.times.Last()
			hasEntry = ok && ts == s.maxTimestamp && !x.times.InMemory()
		}
		if hasEntry {
			times = append(times, unsyncedTimeIndex{log: l, seg: s, batchPos: s.maxTimestampPos})
		}
	}
	return times
}

// markFlushed records that the time index is on disk, unless a batch with a larger timestamp was appended meanwhile.
func (t *unsyncedTimeIndex) markFlushed() {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	if t.seg.maxTimestampPos == t.batchPos {
		t.seg.maxTimestampPos = -1 // no entry is waiting for a flush
	}
}

// flushIfExists flushes a file and its directory. A missing file is not an error: its log may have been deleted.
func flushIfExists(disk Disk, path string) error {
	err := vfs.SyncFile(disk, path)
	if err == nil {
		err = vfs.SyncDir(disk, filepath.Dir(path))
	}
	return ignoreMissing(err)
}

// unflushedFiles appends the log's segment files that must be flushed to files, and takes a reference to each.
func (l *Log) unflushedFiles(files []unflushedFile) []unflushedFile {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		s := l.segments[i]
		if l.lifecycle.closed() || s.flushed >= s.written {
			continue
		}
		if out := s.retainOut(); out != nil {
			files = append(files, unflushedFile{log: l, seg: s, out: out, pos: s.written})
		}
	}
	return files
}

// markFlushed records that the file is on disk up to f.pos.
func (f *unflushedFile) markFlushed() {
	l := f.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.lifecycle.closed() && !f.seg.dropped {
		f.seg.flushed = max(f.seg.flushed, f.pos)
		l.changed.Broadcast()
	}
}

// end advances the recovery point to c.offset in memory, unless the log was closed or truncated meanwhile. The data below
// c.offset must be on disk.
func (c *checkpoint) end() {
	l := c.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.checkpoint.pending != c || !l.canModify() {
		return
	}
	l.checkpoint.pending = nil
	l.advanceRecoveryPoint(c.offset)
	if c.snapshotPath == "" {
		return
	}
	// The new snapshot makes the previous one obsolete, unless both are the same file. A snapshot at the base offset of a
	// segment also stays; queueSnapshot says why it is needed.
	previous := l.checkpoint.snapshotPath
	l.checkpoint.snapshotPath = c.snapshotPath
	beginsSegment := slices.ContainsFunc(l.segments, func(s *segment) bool { return previous == s.path+snapshotSuffix })
	if !beginsSegment && previous != c.snapshotPath {
		c.obsoleteSnapshot = previous
	}
}

// abandon clears the log's pending checkpoint, unless c.end has done so. Otherwise the log could not become idle (close
// its files; see log_idle.go), which retention needs on a full disk.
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

// isClosing reports whether the log is closing or already closed.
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
