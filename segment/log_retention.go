package segment

import (
	"errors"
	"io/fs"
	"os"
	"sync"

	"millrace/segment/vfs"
)

// trimState is the state of AdvanceStartOffset.
type trimState struct {
	mu        sync.Mutex // serializes AdvanceStartOffset; taken before Log.mu
	deletedTo int64      // highest start offset that it has stored on disk since the log was opened
}

// ApplyRetention deletes the oldest segments that the configuration no longer wants and says how many. One pass;
// running it again changes nothing. The active segment is rolled first, if all of it is too old or retention.bytes is 0.
func (l *Log) ApplyRetention() (segments int, err error) {
	now := l.dir.opts.ExpiryMs()
	if err := l.learnOldTimes(); err != nil {
		return 0, err
	}
	for {
		n, err := l.dropDue(now, true)
		segments += n
		if n == 0 || err != nil {
			return segments, err
		}
	}
}

// dropAtOnce is how many segments are dropped under one hold of the log's lock: appenders wait meanwhile.
const dropAtOnce = 4

// dropDue drops the first of the segments that are due and says how many. It rolls an active one that is due only if that is said.
func (l *Log) dropDue(now int64, roll bool) (n int, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	if l.lifecycle.stopping() || l.truncating() || l.compaction.swapping || l.dir.closed.Load() {
		return 0, nil
	}
	passed := l.countStart()
	n = passed
	if n == 0 && l.holdsOnlyDeleted() {
		return 0, l.rollExpired(l.segments[0], now)
	}
	if l.cfg.DeleteByRetention {
		if n, err = l.countRetained(n, now, roll); err != nil {
			return 0, err
		}
	}
	if n = min(n, dropAtOnce); n > 0 && !l.followed(n) {
		n--
	}
	if n == 0 {
		return 0, nil
	}
	if err := l.dropSegments(n); err != nil {
		return 0, err
	}
	l.dir.log.Info("segments deleted", "topic", l.topic, "partition", l.partition, "segments", n, "startOffset", l.start.Load(),
		"belowStartOffset", min(passed, n), "byRetention", max(n-passed, 0))
	return n, nil
}

// worthRolling is how many bytes of deleted records a segment that is appended to may go on holding: Kafka Streams deletes what it has
// read every 30 s, and there need not be a new segment each time.
const worthRolling = 1 << 20

// holdsOnlyDeleted says that the log is one segment, and all of it below the log start offset: its space is what whoever deleted the
// records wants back. Under l.mu.
func (l *Log) holdsOnlyDeleted() bool {
	if len(l.segments) != 1 {
		return false
	}
	s := l.segments[0]
	return !s.sealed() && !s.rolled() && !s.rebuildingIndex && s.size > 0 && s.nextOffset <= min(l.start.Load(), l.durable.Load()) &&
		(s.size >= worthRolling || l.dir.space.Released())
}

// followed says that a start would know where the log goes on without its first n segments: by the next one, or by the recovery
// point if that has no name yet, which on a full disk may take long. Under l.mu.
func (l *Log) followed(n int) bool {
	if n == len(l.segments) || l.segments[n].named {
		return true
	}
	return l.checkpoint.recoveryPoint >= l.segments[n].baseOffset && l.dir.space.RetryWithReserve(l.dir.recoveryPoints.Write) == nil
}

// countStart is how many segments are wholly below the log start offset.
func (l *Log) countStart() (n int) {
	start := l.start.Load()
	for n < len(l.segments)-1 && l.segments[n+1].baseOffset <= start && l.segments[n].sealed() {
		n++
	}
	return n
}

// learnOldTimes makes the largest timestamps known of the segments that retention by time will look at. No lock is
// held: indexes may have to be read.
func (l *Log) learnOldTimes() error {
	l.mu.Lock()
	segments, cfg := append([]*segment(nil), l.segments...), l.cfg
	l.mu.Unlock()
	if !cfg.DeleteByRetention || cfg.RetentionMs < 0 {
		return nil
	}
	for _, s := range segments {
		ts, _, err := l.largestTimestamp(s)
		if errors.Is(err, ErrClosed) || errors.Is(err, ErrOffsetOutOfRange) || errors.Is(err, errReplaced) {
			return nil // deleted or compacted meanwhile: the next pass sees what is there then
		}
		if err != nil {
			return err
		}
		if age := l.dir.opts.AgeMs(ts); ts >= 0 && age >= 0 && age <= cfg.RetentionMs {
			return nil
		}
	}
	return nil
}

// countRetained adds to n the segments that are too old or too many bytes.
func (l *Log) countRetained(n int, now int64, roll bool) (int, error) {
	durable := l.durable.Load()
	excess := int64(-1)
	if l.cfg.RetentionBytes >= 0 {
		excess = l.sizeLocked() - l.cfg.RetentionBytes
		for _, s := range l.segments[:n] {
			excess -= s.size
		}
	}
	for ; n < len(l.segments); n++ {
		s := l.segments[n]
		if s.nextOffset > durable || s.size == 0 && !s.sealed() {
			break
		}
		bySize := excess >= s.size && excess > 0
		if !bySize {
			old, err := l.tooOld(n)
			if err != nil || !old {
				return n, err
			}
		}
		if !s.sealed() {
			if n > 0 {
				return n, nil // those before it first: on a full disk the next one finds room only then
			}
			if s.rolled() || s.rebuildingIndex || !roll {
				break // next time
			}
			return n, l.rollExpired(s, now) // the next pass takes it
		}
		excess -= s.size
	}
	return n, nil
}

// rollExpired ends the active segment, because all of it is too old or deleted, or to have it read for damage. The log rests for
// that, also if it was appended to a moment ago: what is to be deleted may be all that the disk is full of, and only a log that
// rests begins a segment without space. Under l.mu.
func (l *Log) rollExpired(s *segment, now int64) error {
	var err error
	if s.idle() || l.closeIdle() {
		err = l.rollIdle(s, now)
	} else if err = l.rollActive(now); errors.Is(err, ErrNoSpace) {
		l.dir.checkpointer.request() // what is not in its own file yet keeps the log from resting
	}
	if err == nil {
		l.dir.fileWorker.submit(l.retain) // after it is sealed
	}
	return err
}

// retain is ApplyRetention for the keeper. It rolls nothing: with retention.bytes=0 what was appended since the last roll would
// have it called again and again. Each segment costs a flush, so after a few the keeper's other jobs have their turn.
func (l *Log) retain() {
	n, err := 0, l.learnOldTimes()
	if err == nil {
		n, err = l.dropDue(l.dir.opts.ExpiryMs(), false)
	}
	if n > 0 {
		l.dir.fileWorker.submit(l.retain)
	}
	l.reportRetention(err)
}

// reportRetention logs the error of a pass that nobody waits for, if it had one.
func (l *Log) reportRetention(err error) {
	if err != nil && !l.isClosed() {
		l.dir.log.Warn("retention", "topic", l.topic, "partition", l.partition, "err", err)
	}
}

// tooOld says that segment i is past retention.ms by its largest timestamp. Where that lies in the future, which a
// client's clock can cause, the time of the file's last change counts, so that such records do not stay for ever.
func (l *Log) tooOld(i int) (bool, error) {
	s := l.segments[i]
	if l.cfg.RetentionMs < 0 || !s.timesKnown {
		return false, nil
	}
	ts := s.maxTimestamp
	age := l.dir.opts.AgeMs(ts)
	if age < 0 || ts < 0 {
		if ts > l.dir.nowMs() && !s.warnedOfFutureTimestamps {
			s.warnedOfFutureTimestamps = true
			l.dir.log.Warn("timestamps in the future; retention goes by the time of the last write", "file", s.path+logSuffix, "timestamp", ts)
		}
		var err error
		if age, err = l.unwrittenFor(i); err != nil {
			return false, err
		}
	}
	return age > l.cfg.RetentionMs, nil
}

// unwrittenFor is how long segment i was not written any more, ms, by the time of its file. If that lies in the future the clock of
// this machine was wrong, and that of the first sealed one behind it counts which was written with a right one.
func (l *Log) unwrittenFor(i int) (age int64, err error) {
	for j := i; j < len(l.segments) && (j == i || l.segments[j].sealed()); j++ {
		fi, err := os.Stat(l.segments[j].path + logSuffix)
		if err != nil {
			return 0, err
		}
		if age = l.dir.opts.AgeMs(fi.ModTime().UnixMilli()); age >= 0 {
			break
		}
	}
	return age, nil
}

// dropSegments takes the first n segments out of the log and has their files removed. After an error those are out whose files
// were renamed. Under l.mu, which it gives up meanwhile: the file system may take its time, and event loops wait for l.mu.
func (l *Log) dropSegments(n int) error {
	gone := l.segments[:n:n]
	l.segments = append([]*segment(nil), l.segments[n:]...)
	for _, s := range gone {
		s.dropped = true
		s.closeHandle()
		s.closeOut()
		s.forgetIndexes()
	}
	before := l.start.Load()
	start := before
	if len(l.segments) > 0 {
		start = max(start, l.segments[0].baseOffset)
	} else {
		start = l.end.Load() // the last one ended damaged and was not appended to
	}
	l.start.Store(start)
	delay := l.cfg.deleteDelay()
	apart := len(l.segments) > 0 // else the next append could give the name of the last one to a new segment
	if apart {
		l.compaction.swapping = true
		l.mu.Unlock()
	}
	paths, n, err := l.renameDropped(gone)
	if apart {
		l.mu.Lock()
		l.compaction.swapping = false
		l.changed.Broadcast()
	}
	if stay := gone[n:]; len(stay) > 0 {
		for _, s := range stay {
			s.dropped = false
		}
		l.segments = append(stay, l.segments...)
		l.start.CompareAndSwap(start, max(before, stay[0].baseOffset, l.trim.deletedTo))
	}
	l.epochs.TruncateFromStart(l.start.Load())
	l.dir.fileWorker.submit(l.saveEpochs)
	l.dir.stats.segmentsDeleted.Add(int64(n))
	l.dir.deleter.Schedule(delay, paths...)
	if l.dir.space.Released() {
		l.dir.deleter.Expedite()
	}
	return err
}

// renameDropped marks the files of segments for removal, in order, and says which they are and of how many segments. It stops at
// one whose files cannot be renamed.
func (l *Log) renameDropped(segments []*segment) (paths []string, n int, err error) {
	for i, s := range segments {
		renamed, failed := l.dir.renameDeleted(s.path, l.dir.space.RetryWithReserve)
		paths = append(paths, renamed...)
		if failed != nil {
			return paths, i, failed
		}
		if len(s.badRanges()) > 0 {
			l.removeCorruptMarker(s)
		}
		if failed := l.dir.disk.Remove(s.path + snapshotSuffix); failed != nil && !errors.Is(failed, fs.ErrNotExist) {
			err = failed // a start removes it
		}
		// Else a loss of power could bring this one back without the next, or without its leader epochs. That is risked where
		// space or descriptors are lacking: deleting is what frees them.
		if failed := vfs.SyncDir(l.dir.disk, l.path); failed != nil && !IsTransient(failed) && !errors.Is(failed, fs.ErrNotExist) {
			l.dir.failSoon(failed)
			return paths, i + 1, failed
		}
	}
	return paths, len(segments), err
}

// renameDeleted gives a segment's files the suffix that marks them for removal. A crash in between leaves either a segment, whose indexes are
// rebuilt, or none. That of aborted transactions is not, so it comes behind the log; without one a start removes it. The longer names may take
// a block of a full disk: try is how to go about that.
func (d *Dir) renameDeleted(path string, try func(func() error) error) (renamed []string, err error) {
	for _, suffix := range []string{offsetSuffix, timeSuffix, logSuffix, txnSuffix} {
		from := path + suffix
		err := try(func() error { return d.disk.Rename(from, from+deletedSuffix) })
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil && suffix == txnSuffix {
			d.log.Warn("index of a deleted segment is left until the next start", "file", from, "err", err)
			continue
		}
		if err != nil {
			return renamed, err
		}
		renamed = append(renamed, from+deletedSuffix)
	}
	return renamed, nil
}

// AdvanceStartOffset makes offset the first that can be read (DeleteRecords). When it returns nil that is on the
// disk; after an error all is there as before, but a start after a crash may have deleted it. Segments wholly below are
// deleted by the next retention pass, which it asks for. Blocking. The offset may be inside a batch; the batch then still comes whole. Going back does nothing.
func (l *Log) AdvanceStartOffset(offset int64) error {
	l.trim.mu.Lock()
	defer l.trim.mu.Unlock()
	l.mu.Lock()
	if l.lifecycle.closed() {
		l.mu.Unlock()
		return ErrClosed
	}
	if offset > l.end.Load() {
		l.mu.Unlock()
		return ErrOffsetOutOfRange
	}
	// Where retention has moved the start the disk need not know.
	if there, _ := l.dir.startOffsets.Get(l.topic, l.partition); offset <= min(there, l.start.Load()) {
		l.mu.Unlock()
		return nil
	}
	l.dir.startOffsets.Set(l.topic, l.partition, offset)
	l.mu.Unlock()
	err := l.dir.space.RetryWithReserve(l.dir.startOffsets.Write)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err == nil && offset > l.end.Load() {
		err = ErrOffsetOutOfRange // it was truncated meanwhile
	}
	if err != nil {
		if !l.lifecycle.closed() { // else the entry is gone, or another log's
			l.dir.startOffsets.Set(l.topic, l.partition, l.start.Load())
		}
		return err
	}
	// Only now: retention deletes what is below, and a start after a crash that did not know would begin the offsets anew.
	l.trim.deletedTo = offset
	l.dir.log.Info("records deleted on request", "topic", l.topic, "partition", l.partition, "below", offset)
	l.start.Store(max(l.start.Load(), offset))
	l.checkOffsets()
	l.epochs.TruncateFromStart(offset)
	l.dir.fileWorker.submit(l.retain)
	return nil
}
