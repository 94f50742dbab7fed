package segment

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"millrace/segment/epoch"
	"millrace/segment/producer"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// recoveryState is what recovery knows about a log until its findings are on disk. Guarded by Log.mu.
type recoveryState struct {
	needsSync   bool  // what recovery found may not be on disk yet
	modified    bool  // recovery found new batches or truncated a file
	recoveredTo int64 // becomes the recovery point after the sync
	replayedTo  int64 // the log had records on disk up to this offset; 0 once the log is open

	abortsMissing bool // the transaction indexes may lack the abort markers from offset abortsFrom on
	abortsFrom    int64
	unindexed     []*segment // recovered segments that begin below the recovery point, and have no transaction index

	unread     bool // the replay of producer state has skipped a corrupt batch, first at offset unreadFrom
	unreadFrom int64
}

// recover opens the log from the files in its directory. It trusts the segments that are wholly below the recovery
// point. In the others it accepts a batch only if its length and CRC are valid, its offsets rise and its leader epoch
// does not fall. It is idempotent, so a crash during recovery does no harm.
func (l *Log) recover() error {
	var err error
	if l.epochs, err = epoch.ReadFile(filepath.Join(l.path, epochFileName)); err != nil {
		l.dir.log.Warn("failed to read leader-epoch-checkpoint; using the epochs of the recovered batches", "err", err)
	}
	bases, err := l.cleanDirectory()
	if err != nil {
		return err
	}
	onDisk := l.epochs.Format()
	rp, _ := l.dir.recoveryPoints.Get(l.topic, l.partition)
	l.checkpoint.recoveryPoint = rp
	for _, base := range bases {
		l.segments = append(l.segments, newSegment(l.path, base))
	}
	if n := len(bases); n > 0 {
		l.compaction.gapsBelow = l.dir.compaction.gapsBelow(l, bases[n-1])
	}
	for i := 0; i < len(l.segments); i++ {
		if err := l.recoverSegment(i, rp); err != nil {
			return err
		}
	}
	end := l.start.Load()
	if n := len(l.segments); n > 0 {
		end = l.segments[n-1].nextOffset
		l.start.Store(max(l.start.Load(), l.segments[0].baseOffset))
	} else if reached := max(rp, l.recovery.replayedTo); reached > end {
		l.dir.log.Error("all segments of the partition are missing; offsets continue after them", "dir", l.path, "offset", reached)
		l.noteDamage(end)
		end = reached
		l.start.Store(end)
	}
	end = max(end, l.start.Load())
	l.end.Store(end)
	l.durable.Store(end)
	l.epochs.TruncateFromEnd(end + 1) // an epoch that starts at the end has no batch yet
	if err := l.checkEpochs(); err != nil {
		return err
	}
	l.epochFile.newest = l.epochs.Last() // saveRecoveredEpochs makes it so
	for _, s := range l.segments {
		for _, b := range s.bad {
			l.noteUnrecovered(b)
		}
	}
	if err := l.recoverProducers(l.segmentsEndOffset()); err != nil {
		return err
	}
	l.checkTxnsRecovered(&l.recovery)
	if l.segmentsEndOffset() < end {
		// Records below the log start offset were lost, so the sequence numbers are unknown. Treat every producer as
		// new.
		l.setProducers(producer.New(l.cfg.ProducerExpirationMs))
	}
	l.recovery.needsSync, l.recovery.recoveredTo = end > rp || len(l.unsyncedRecoveredFiles()) > 0, rp
	// The recovery point may advance only once the state derived from the batches is durable (see syncDerivedState).
	if err := l.saveRecoveredEpochs(onDisk, rp); err != nil {
		l.epochFile.set(epochsWriteFailed)
		l.dir.log.Warn("failed to write leader-epoch-checkpoint", "dir", l.path, "err", err)
		return nil
	}
	if err := l.writeTxnIndexes(); err != nil {
		l.dir.log.Warn("failed to write a rebuilt transaction index; retrying at the next checkpoint", "dir", l.path, "err", err)
		return nil
	}
	if !l.recovery.needsSync {
		return nil
	}
	l.recovery.recoveredTo = min(end, l.segmentsEndOffset())
	if !l.snapshotDue() {
		return nil // rereading so little at the next start is cheaper than writing a snapshot for every log
	}
	path := filepath.Join(l.path, baseName(end)+snapshotSuffix)
	if err := l.replaceSnapshot(path, l.producers.AppendSnapshot(nil)); err != nil {
		l.dir.log.Warn("failed to write producer snapshot", "file", path, "err", err)
	} else {
		l.checkpoint.snapshotPath, l.checkpoint.bytesSinceSnapshot = path, 0
	}
	return nil
}

// saveRecoveredEpochs writes leader-epoch-checkpoint durably if recovery has changed the epochs. onDisk is the content
// that recovery began with.
func (l *Log) saveRecoveredEpochs(onDisk []byte, rp int64) error {
	content := l.epochs.Format()
	path := filepath.Join(l.path, epochFileName)
	if !bytes.Equal(content, onDisk) {
		return vfs.WriteAtomic(l.dir.disk, path, content)
	}
	if l.dir.clean || rp > 0 {
		return nil
	}
	l.epochFile.markUnsynced() // the first checkpoint flushes a new log's file, and there has been none
	return l.dir.rewriteFile(path)
}

// segmentsEndOffset returns the offset after the last one in the segments. It is below the log end offset only if
// records below the log start offset were lost.
func (l *Log) segmentsEndOffset() int64 {
	if n := len(l.segments); n > 0 {
		return l.segments[n-1].nextOffset
	}
	return l.end.Load()
}

// cleanDirectory removes the temporary and orphaned files that a crash left, and returns the segments' base offsets.
func (l *Log) cleanDirectory() (bases []int64, err error) {
	entries, err := os.ReadDir(l.path)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if err := l.recoverSwaps(names); err != nil {
		return nil, err
	}
	if entries, err = os.ReadDir(l.path); err != nil {
		return nil, err
	}
	if err := l.noteLostSegments(entries); err != nil {
		return nil, err
	}
	if err := l.noteLostStart(entries); err != nil {
		return nil, err
	}
	if err := l.removeOrphanedIndexes(entries); err != nil {
		return nil, err
	}
	for _, e := range entries {
		name := e.Name()
		if strings.HasSuffix(name, deletedSuffix) || strings.HasSuffix(name, ".tmp") || strings.HasSuffix(name, cleanedSuffix) ||
			l.cfg.UnusedSideFiles != "" && strings.HasSuffix(name, l.cfg.UnusedSideFiles) {
			_ = l.dir.disk.Remove(filepath.Join(l.path, name))
		}
	}
	return offsetsIn(entries, logSuffix), nil
}

// removeOrphanedIndexes removes the indexes and corruption markers whose segment is gone. That is durable before the deleted
// .log files are removed, or a crash could make those look lost.
func (l *Log) removeOrphanedIndexes(entries []os.DirEntry) error {
	bases, removed := offsetsIn(entries, logSuffix), false
	for _, suffix := range []string{offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, corruptMarkerSuffix} {
		for _, base := range offsetsIn(entries, suffix) {
			if _, found := slices.BinarySearch(bases, base); !found {
				_ = l.dir.disk.Remove(filepath.Join(l.path, baseName(base)+suffix))
				removed = true
			}
		}
	}
	if !removed {
		return nil
	}
	return vfs.SyncDir(l.dir.disk, l.path)
}

func splitName(name string) (stem, suffix string) {
	if i := strings.IndexByte(name, '.'); i >= 0 {
		return name[:i], name[i:]
	}
	return name, ""
}

// recoverSegment recovers segment i, given recovery point rp. It may remove later segments that hold no valid batch.
func (l *Log) recoverSegment(i int, rp int64) error {
	seg := l.segments[i]
	fi, err := os.Stat(seg.path + logSuffix)
	if err != nil {
		return err
	}
	// A recovery point above the next segment's base offset was set after this segment was sealed. One equal to it may
	// be older than the roll, so this file may still have its preallocated tail.
	last := i == len(l.segments)-1
	seg.suspect.Store(seg.hasCorruptMarker())
	seg.scrubRequested.Store(false) // Truncate calls this function too
	if !last && l.segments[i+1].baseOffset < rp {
		if i > 0 && fi.Size() == 0 {
			return l.dropEmptySegment(i, rp)
		}
		seg.size = fi.Size()
		seg.nextOffset = l.segments[i+1].baseOffset
		seg.endUnverified = true
		l.markRecoveredSealed(seg)
		return nil
	}
	// A later segment is written only after all of this one. If one has batches, invalid data at the end of this
	// segment is corruption and not a torn write.
	next, begun := int64(-1), false
	for j := i + 1; j < len(l.segments) && !begun; j++ {
		if begun, err = l.beginsWithBatch(l.segments[j]); err != nil {
			return err
		}
	}
	if begun || !last && l.recovery.replayedTo > l.segments[i+1].baseOffset { // even if its first batch is corrupt
		next = l.segments[i+1].baseOffset
	}
	r := &segmentRecovery{log: l, seg: seg, recoveryPoint: rp, next: next, async: l.cfg.Durability == Async}
	if err := r.run(fi.Size()); err != nil {
		return fmt.Errorf("recover %s: %w", seg.path+logSuffix, err)
	}
	l.dir.stats.recoveredBytes.Add(r.read)
	if len(seg.bad) == 0 && l.epochs.DropContradicted(r.epoch, seg.nextOffset, seg.baseOffset) {
		l.dir.log.Warn("leader-epoch-checkpoint contradicts the batches; dropping its newer epochs", "dir", l.path, "epoch", r.epoch)
	}
	if next >= 0 && seg.nextOffset > next && !begun {
		if blank, err := l.allUnwritten(l.segments[i+1:]); err != nil {
			return err
		} else if blank {
			next = -1 // the next file was created, but the log continued without it
		}
	}
	if next >= 0 && !r.hasSuccessor() {
		l.dir.log.Warn("segment was not completely flushed before the crash; removing the later segments",
			"file", seg.path+logSuffix, "end_offset", seg.nextOffset, "next_base_offset", next)
		next = -1
	}
	if next < 0 {
		if err := l.dropSegmentsAfter(i); err != nil {
			return err
		}
	} else if seg.nextOffset > next {
		return fmt.Errorf("recover %s: %w: offsets up to %d overlap the next segment", seg.path+logSuffix, ErrCorrupt, seg.nextOffset)
	}
	l.markRecoveredSealed(seg)
	if i == len(l.segments)-1 && !seg.endsBad() {
		seg.setState(segmentIdle) // the next append continues it
	}
	return nil
}

// dropEmptySegment removes segment i, an empty file in the middle of the log, and recovers the segment that takes its
// place. Either Kafka's cleaner emptied the file, or it does not belong to the log, or its content is lost. In the last
// case reads report that the previous segment ends too early.
func (l *Log) dropEmptySegment(i int, rp int64) error {
	seg := l.segments[i]
	if l.segments[i+1].baseOffset > l.compaction.gapsBelow {
		l.dir.log.Error("removing an empty segment in the middle of the log; reads of its offsets will fail", "file", seg.path+logSuffix)
		l.noteUnrecovered(badRange{FromOffset: seg.baseOffset, ToOffset: l.segments[i+1].baseOffset})
	}
	if err := removeSegmentFiles(l.dir.disk, seg.path); err != nil {
		return err
	}
	l.segments = append(l.segments[:i], l.segments[i+1:]...)
	l.segments[i-1].nextOffset = l.segments[i].baseOffset
	return l.recoverSegment(i, rp)
}

func (l *Log) markRecoveredSealed(seg *segment) {
	seg.state, seg.named = segmentSealed, true
	seg.durablePos, seg.written, seg.flushed, seg.allocated = seg.size, seg.size, seg.size, seg.size
	seg.durableOffset, seg.writtenOffset = seg.nextOffset, seg.nextOffset
}

// dropSegmentsAfter removes the segments after i, which hold no batch that counts. It keeps one that begins exactly
// where segment i ends.
func (l *Log) dropSegmentsAfter(i int) error {
	keep := i + 1
	for j := i + 1; j < len(l.segments); j++ {
		s := l.segments[j]
		if j == i+1 && s.baseOffset == l.segments[i].nextOffset {
			keep = j + 1
			continue
		}
		l.dir.log.Info("removing a segment beyond the log end offset", "file", s.path+logSuffix)
		if err := removeSegmentFiles(l.dir.disk, s.path); err != nil {
			return err
		}
	}
	if keep == len(l.segments) {
		return nil
	}
	l.segments = l.segments[:keep]
	return vfs.SyncDir(l.dir.disk, l.path)
}

// removeSegmentFiles unlinks a segment's files.
func removeSegmentFiles(disk Disk, path string) error {
	for _, suffix := range []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, corruptMarkerSuffix} {
		if err := disk.Remove(path + suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// beginsWithBatch reports whether a segment begins with a valid batch.
func (l *Log) beginsWithBatch(seg *segment) (bool, error) {
	s, f, err := l.scanFile(seg)
	if err != nil {
		return false, err
	}
	defer f.Release()
	defer s.Close()
	b, err := s.BatchAt(0, seg.baseOffset, math.MinInt32, true)
	if b == nil && err == nil {
		err = refuseOldMessage(s, seg.path+logSuffix, 0)
	}
	return b != nil, err
}

// allUnwritten reports whether each of the segments is empty or begins with zeros.
func (l *Log) allUnwritten(segments []*segment) (bool, error) {
	for _, seg := range segments {
		s, f, err := l.scanFile(seg)
		if err != nil {
			return false, err
		}
		b, err := s.Bytes(0, headerSize)
		blank := scan.AllZero(b)
		s.Close()
		f.Release()
		if err != nil || !blank {
			return false, err
		}
	}
	return true, nil
}
