package segment

import (
	"errors"
	"math"
	"path/filepath"

	"golang.org/x/sys/unix"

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

// What is appended since the last checkpoint is what a restart after kill -9 has to read again, so it is bounded, in
// bytes: for each log, and for all logs of a dir together. To that comes what is written while a checkpoint is taken.
const (
	defaultCheckpointBytes = 64 << 20
	// snapshotBytes is how many bytes of a log a start has to look through for its producers, at most, besides those
	// behind the recovery point: small enough to be quick, large enough that ten thousand logs do not write a file each for
	// every checkpoint.
	snapshotBytes = 1 << 20
	// snapshotShare is how many times its own size that is at least: a log with 100,000 producers would write a snapshot of
	// several MiB for each MiB of records.
	snapshotShare = 16
)

// checkpointShare is how much of CheckpointBytes each log being written should have got, in the mean, before there is another
// checkpoint: that costs a write and a flush for each.
const checkpointShare = 128

// checkpointDue counts n appended bytes and says whether the logs of the dir need a checkpoint.
func (d *Dir) checkpointDue(n int) bool {
	sum := d.uncheckpointed.Add(int64(n))
	if sum < 2*d.opts.CheckpointBytes || sum < d.openLogs.count.Load()*(d.opts.CheckpointBytes/checkpointShare) {
		return false
	}
	return d.uncheckpointed.CompareAndSwap(sum, 0)
}

// checkpoint is a recovery point being made: everything below offset goes to the segment files and the disk, and the
// producer state as it was there is written, before the offset is.
type checkpoint struct {
	log      *Log
	offset   int64
	snapshot []byte // until it is written
	path     string // where it is; empty: there is none this time
	obsolete string // the one before, to be removed
	epochs   int    // which writing of the leader epochs is flushed too; 0: none
}

// checkpointScope says what a round is for.
type checkpointScope int8

const (
	scopeAll          checkpointScope = iota
	scopeAllAndRotate                 // and the journal's file is ended, however little is in it
	scopeOldestFile                   // what the journal's oldest file has, so that it can be used again
)

// runCheckpoint is one round. It says whether the journal's files that were full, or ended, are free again; with oldestFile that one.
func (d *Dir) runCheckpoint(x checkpointScope) (freed bool) {
	defer func() { d.backpressure.CheckpointEnded(freed) }()
	generation, upTo := d.journal.Rotate(x == scopeAllAndRotate), uint64(math.MaxUint64)
	if x == scopeOldestFile {
		generation = d.journal.Oldest()
		upTo = generation
	}
	recyclable := true
	var points []*checkpoint
	for _, l := range d.all() {
		c, ok := l.beginCheckpoint(upTo)
		recyclable = recyclable && ok
		if c != nil {
			c.log.writeCheckpointSnapshot(c) // before the next log's is made: all of them may be more than there is memory
			points = append(points, c)
			d.backpressure.CheckpointStep()
		}
	}
	written := points[:0]
	for _, c := range points {
		if c.log.awaitWritten(c) {
			written = append(written, c)
		} else {
			recyclable = false
		}
		d.backpressure.CheckpointStep()
	}
	points = written
	d.fileWorker.drain() // segments that were rolled are sealed: recovery points must not pass others
	if d.offline() != nil {
		return false // what failed may be what is relied on below; asking again would not tell
	}
	if err := d.flushWritten(points); outOfFiles(err) {
		d.log.Warn("no checkpoint for want of open files; it is tried again", "dir", d.opts.Path, "err", err)
		d.housekeeping.wakeUp()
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
			c.log.endCheckpoint(c)
		}
	}
	err := d.recoveryPoints.Write()
	if errors.Is(err, unix.ENOSPC) && d.space.Release() {
		err = d.recoveryPoints.Write()
	}
	if err != nil {
		d.log.Warn("recovery points not written; the next start reads more", "err", err)
	}
	for _, c := range points {
		if c.obsolete != "" {
			_ = d.disk.Remove(c.obsolete)
		}
	}
	d.stats.checkpoints.Add(1)
	if !recyclable || generation == 0 || d.offline() != nil {
		return recyclable && d.offline() == nil
	}
	if err := d.journal.Recycle(generation); err != nil {
		d.fail(err)
		return false
	}
	return true
}

// beginCheckpoint has what is appended so far written, or what the journal has of it up to a generation. c is nil if there is nothing to
// gain. Not ok: the log has something in the journal alone, and is being changed.
func (l *Log) beginCheckpoint(upTo uint64) (c *checkpoint, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.lifecycle.closed() {
		return nil, l.lifecycle != logAbandoned // what an abandoned log has in the journal is nowhere else
	}
	if l.truncating() {
		return nil, l.write.journalGeneration < l.dir.journal.Live() || l.firstUnflushed() == nil
	}
	end := l.end.Load()
	if l.recovery.needsSync || l.firstUnflushed() == nil && end <= l.checkpoint.recoveryPoint {
		return nil, true
	}
	c = &checkpoint{log: l, offset: end}
	if part, ok := l.journalOnlyUpTo(upTo); ok {
		if l.first(func(s *segment) bool {
			return s.flushed < s.written || s.writtenOffset < part && s.written < s.durablePos
		}) == nil {
			return nil, true
		}
		c.offset = part
		l.checkpoint.pending = c
		l.submit()
		return c, true
	}
	if unborn := l.first(func(s *segment) bool { return !s.named }); unborn != nil {
		// It waits for its name, on a full disk for long, and nothing of it is committed.
		if unborn.baseOffset <= l.checkpoint.recoveryPoint {
			return nil, true
		}
		c.offset = unborn.baseOffset
	} else if l.snapshotDue() {
		c.snapshot = l.producers.AppendSnapshot(nil)
		c.path = filepath.Join(l.path, baseName(end)+snapshotSuffix)
		l.checkpoint.bytesSinceSnapshot = 0
	}
	l.checkpoint.pending = c
	l.checkpoint.bytesSinceCheckpoint = 0
	l.submit()
	return c, true
}

// snapshotDue says that so much was appended since the last producer snapshot that there should be another. Under l.mu.
func (l *Log) snapshotDue() bool {
	return l.checkpoint.bytesSinceSnapshot >= max(snapshotBytes, snapshotShare*int64(l.producers.SnapshotBytes()))
}

// writeCheckpointSnapshot writes the snapshot of a checkpoint, if it has one, unless the log has ended or was cut meanwhile. Whoever does
// either waits for it: the file may be one that closing writes as well, and its name that of a log made anew. A start does
// not believe it before what it tells of is on the disk.
func (l *Log) writeCheckpointSnapshot(c *checkpoint) {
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
	if err := l.replaceSnapshot(path, snapshot); err == nil { // else the next start looks through more; that is all
		c.path = path
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.checkpoint.writingSnapshot = false
	l.changed.Broadcast()
}

// awaitWritten waits until everything below the checkpoint is in segment files, which the writer sees to. False: that is
// not going to be.
func (l *Log) awaitWritten(c *checkpoint) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for {
		if l.lifecycle.closed() {
			return l.lifecycle != logAbandoned
		}
		if l.checkpoint.pending != c || l.dir.offline() != nil {
			return false
		}
		if seg := l.firstUnwritten(); seg == nil || seg.writtenOffset >= c.offset {
			return true
		}
		l.changed.Wait()
	}
}

// unflushed is a segment file with bytes that are written and maybe not on the disk.
type unflushed struct {
	log    *Log
	seg    *segment
	out    *file
	pos    int64
	offset int64
}

// flushWritten flushes the segment files that need it, and with them the snapshots and leader epochs.
func (d *Dir) flushWritten(points []*checkpoint) error {
	var files []unflushed
	var times []unsyncedTimeIndex
	var paths []string // with their directories
	for _, c := range points {
		files = c.log.unflushedFiles(files)
		times = c.log.unsyncedTimeIndexes(times)
		if c.path != "" {
			paths = append(paths, c.path)
		}
		if c.epochs = c.log.unsyncedEpochVersion(); c.epochs != 0 {
			paths = append(paths, filepath.Join(c.log.path, epochFileName))
		}
	}
	for _, t := range times {
		paths = append(paths, t.seg.path+timeSuffix)
	}
	d.backpressure.CheckpointIOStarted()
	err := d.flushAll(len(files)+len(paths), func(i int) error {
		if i < len(files) {
			return files[i].out.flush(files[i].log, files[i].seg.path)
		}
		return flushIfThere(d.disk, paths[i-len(files)])
	})
	d.backpressure.CheckpointIOEnded()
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
			c.log.markEpochsSynced(c.epochs)
		}
	}
	return err
}

// timestampScanBytes is how many bytes before the recovery point a start looks through for the largest timestamp: the time index may have
// reached the disk later than the log. By that timestamp a segment is deleted, so one that is older than half of the window is on
// the disk in the index before the recovery point moves on.
const timestampScanBytes = 1 << 20

// unsyncedTimeIndex is a segment whose largest timestamp is that of a batch at position at, long before its end.
type unsyncedTimeIndex struct {
	log *Log
	seg *segment
	at  int64
}

// unsyncedTimeIndexes appends the log's.
func (l *Log) unsyncedTimeIndexes(times []unsyncedTimeIndex) []unsyncedTimeIndex {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		s := l.segments[i]
		if s.timesAt < 0 || s.size-s.timesAt <= timestampScanBytes/2 {
			continue
		}
		entered := s.idle()
		if x := s.indexes.Load(); x != nil {
			ts, _, ok := x.times.Last()
			entered = ok && ts == s.maxTimestamp && !x.times.Young() // without a file a start reads all of the segment
		}
		if entered {
			times = append(times, unsyncedTimeIndex{l, s, s.timesAt})
		}
	}
	return times
}

// flushed notes that the time index has it on the disk.
func (t *unsyncedTimeIndex) flushed() {
	t.log.mu.Lock()
	defer t.log.mu.Unlock()
	if t.seg.timesAt == t.at {
		t.seg.timesAt = -1
	}
}

// flushIfThere flushes a file and its directory. A log that was deleted meanwhile took it along.
func flushIfThere(disk Disk, path string) error {
	err := vfs.SyncFile(disk, path)
	if err == nil {
		err = vfs.SyncDir(disk, filepath.Dir(path))
	}
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}

// unflushedFiles appends the log's files that have to be flushed, with a reference to each.
func (l *Log) unflushedFiles(files []unflushed) []unflushed {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := len(l.segments) - 1; i >= 0 && !l.segments[i].sealed(); i-- {
		s := l.segments[i]
		if l.lifecycle.closed() || s.flushed >= s.written {
			continue
		}
		if out := s.retainOut(); out != nil {
			files = append(files, unflushed{l, s, out, s.written, s.writtenOffset})
		}
	}
	return files
}

// flushed notes that a file was flushed.
func (f *unflushed) flushed() {
	l := f.log
	l.mu.Lock()
	if l.lifecycle.closed() || f.seg.dropped {
		l.mu.Unlock()
		return
	}
	f.seg.flushed = max(f.seg.flushed, f.pos)
	owed := int64(-1)
	if oldest := l.firstUnflushed(); l.cfg.Durability == Async && (oldest == nil || oldest == f.seg) {
		owed = l.flushedTo(f.offset)
	}
	l.changed.Broadcast()
	l.mu.Unlock()
	l.notifyDurable(owed)
}

// endCheckpoint advances the recovery point, whose data is on the disk.
func (l *Log) endCheckpoint(c *checkpoint) {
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
	for _, s := range l.segments {
		if c.obsolete == s.path+snapshotSuffix {
			c.obsolete = ""
		}
	}
	if c.obsolete == c.path {
		c.obsolete = ""
	}
}

// replaceSnapshot writes a producer snapshot, not durably. It only makes a start quicker, which is not what the reserve is for.
func (l *Log) replaceSnapshot(path string, snapshot []byte) error {
	return l.dir.space.Admit(l.opts.Config.SpacePriority, func() error { return vfs.Replace(l.dir.disk, path, snapshot, false) })
}

// writeSnapshot writes a producer snapshot durably. Without one the next start reads more; that is all.
func (l *Log) writeSnapshot(path string, snapshot []byte) bool {
	err := vfs.WriteAtomic(l.dir.disk, path, snapshot)
	if err != nil && !l.isClosed() {
		l.dir.log.Warn("producer snapshot not written", "file", path, "err", err)
	}
	return err == nil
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

// advanceRecoveryPoint notes that everything below offset is on the disk and need not be read at the next start.
// Under l.mu. The file is written at the end of the round, or when the keeper is done with what it has.
func (l *Log) advanceRecoveryPoint(offset int64) {
	if offset > l.checkpoint.recoveryPoint {
		l.checkpoint.recoveryPoint = offset
		l.dir.recoveryPoints.Set(l.topic, l.partition, offset)
	}
}
