package segment

import (
	"bytes"
	"fmt"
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

// logRecovery builds the state of a log from its files, when the log is opened or has been truncated. No other goroutine
// knows that log, so it takes no lock. What outlives it is in the log's recoveryState.
type logRecovery struct {
	dir        *Dir
	log        *Log
	replayedTo int64 // before the crash, the log had records on disk up to this offset

	abortsMissing bool // the transaction indexes may lack the abort markers from offset abortsFrom on
	abortsFrom    int64
	unindexed     []*segment // recovered segments that begin below the recovery point, and have no transaction index

	unread     bool // the replay of producer state has skipped a corrupt batch, first at offset unreadFrom
	unreadFrom int64

	lostSnapshot bool // the only record of the producers of deleted segments was corrupt
}

// recover opens the log from the files in its directory. It trusts the segments that are wholly below the recovery
// point. In the others it accepts a batch only if its length and CRC are valid, its offsets rise and its leader epoch
// does not fall. It is idempotent, so a crash during recovery does no harm.
func (r *logRecovery) recover() error {
	l := r.log
	var err error
	if l.epochs, err = epoch.ReadFile(filepath.Join(l.path, epochFileName)); err != nil {
		r.dir.log.Warn("failed to read leader-epoch-checkpoint; using the epochs of the recovered batches", "err", err)
	}
	bases, err := r.cleanDirectory()
	if err != nil {
		return err
	}
	onDisk := l.epochs.Format()
	rp, _ := r.dir.recoveryPoints.Get(l.topic, l.partition)
	l.checkpoint.recoveryPoint = rp
	for _, base := range bases {
		l.segments = append(l.segments, newSegment(l.path, base))
	}
	if n := len(bases); n > 0 {
		l.compaction.gapsBelow = r.dir.compaction.gapsBelow(l, bases[n-1])
	}
	for i := 0; i < len(l.segments); i++ {
		if err := r.recoverSegment(i, rp); err != nil {
			return err
		}
	}
	end := l.start.Load()
	if n := len(l.segments); n > 0 {
		end = l.segments[n-1].nextOffset
		l.start.Store(max(l.start.Load(), l.segments[0].baseOffset))
	} else if reached := max(rp, r.replayedTo); reached > end {
		r.dir.log.Error("all segments of the partition are missing; offsets continue after them", "dir", l.path, "offset", reached)
		l.noteDamage(end)
		end = reached
		l.start.Store(end)
	}
	end = max(end, l.start.Load())
	l.plainFrom.Store(end)
	l.end.Store(end)
	l.durable.Store(end)
	l.epochs.TruncateFromEnd(end + 1) // an epoch that starts at the end has no batch yet
	if err := r.checkEpochs(); err != nil {
		return err
	}
	l.epochFile.newest = l.epochs.Last() // saveRecoveredEpochs makes it so
	for _, s := range l.segments {
		for _, b := range s.bad {
			l.noteUnrecovered(b)
		}
	}
	if err := r.recoverProducers(l.segmentsEndOffset()); err != nil {
		return err
	}
	r.checkTxns(l)
	skippedDeleted := r.unread && r.unreadFrom < l.start.Load()
	l.recovery.lostProducers = r.lostSnapshot || skippedDeleted || l.segmentsEndOffset() < end
	if l.segmentsEndOffset() < end {
		// Records below the log start offset were lost, so the sequence numbers are unknown. Treat every producer as
		// new.
		l.setProducers(producer.New(l.cfg.ProducerExpirationMs))
	}
	l.recovery.needsSync, l.recovery.recoveredTo = end > rp || len(l.unsyncedRecoveredFiles()) > 0, rp
	// The recovery point may advance only once the state derived from the batches is durable (see syncDerivedState).
	if err := r.saveRecoveredEpochs(onDisk, rp); err != nil {
		l.epochFile.set(epochsWriteFailed)
		r.dir.log.Warn("failed to write leader-epoch-checkpoint", "dir", l.path, "err", err)
		return nil
	}
	if err := l.writeTxnIndexes(); err != nil {
		r.dir.log.Warn("failed to write a rebuilt transaction index; retrying at the next checkpoint", "dir", l.path, "err", err)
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
		r.dir.log.Warn("failed to write producer snapshot", "file", path, "err", err)
	} else {
		l.checkpoint.snapshotPath, l.checkpoint.bytesSinceSnapshot = path, 0
	}
	return nil
}

// saveRecoveredEpochs writes leader-epoch-checkpoint durably if recovery has changed the epochs. onDisk is the content
// that recovery began with.
func (r *logRecovery) saveRecoveredEpochs(onDisk []byte, rp int64) error {
	content := r.log.epochs.Format()
	path := filepath.Join(r.log.path, epochFileName)
	if !bytes.Equal(content, onDisk) {
		return vfs.WriteAtomic(r.dir.disk, path, content)
	}
	if r.dir.clean || rp > 0 {
		return nil
	}
	r.log.epochFile.markUnsynced() // the first checkpoint flushes a new log's file, and there has been none
	return r.dir.rewriteFile(path)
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
func (r *logRecovery) cleanDirectory() (bases []int64, err error) {
	l := r.log
	entries, err := os.ReadDir(l.path)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	if err := r.recoverSwaps(names); err != nil {
		return nil, err
	}
	if entries, err = os.ReadDir(l.path); err != nil {
		return nil, err
	}
	if err := r.noteLostSegments(entries); err != nil {
		return nil, err
	}
	if err := r.noteLostStart(entries); err != nil {
		return nil, err
	}
	if err := r.removeOrphanedIndexes(entries); err != nil {
		return nil, err
	}
	for _, e := range entries {
		name := e.Name()
		if strings.HasSuffix(name, deletedSuffix) || strings.HasSuffix(name, ".tmp") || strings.HasSuffix(name, cleanedSuffix) ||
			l.cfg.UnusedSideFiles != "" && strings.HasSuffix(name, l.cfg.UnusedSideFiles) {
			_ = r.dir.disk.Remove(filepath.Join(l.path, name))
		}
	}
	return offsetsIn(entries, logSuffix), nil
}

// removeOrphanedIndexes removes the indexes and corruption markers whose segment is gone. That is durable before the deleted
// .log files are removed, or a crash could make those look lost.
func (r *logRecovery) removeOrphanedIndexes(entries []os.DirEntry) error {
	bases, removed := offsetsIn(entries, logSuffix), false
	for _, suffix := range []string{offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, corruptMarkerSuffix} {
		for _, base := range offsetsIn(entries, suffix) {
			if _, found := slices.BinarySearch(bases, base); !found {
				_ = r.dir.disk.Remove(filepath.Join(r.log.path, baseName(base)+suffix))
				removed = true
			}
		}
	}
	if !removed {
		return nil
	}
	return vfs.SyncDir(r.dir.disk, r.log.path)
}

func splitName(name string) (stem, suffix string) {
	if i := strings.IndexByte(name, '.'); i >= 0 {
		return name[:i], name[i:]
	}
	return name, ""
}

// recoverSegment recovers segment i, given recovery point rp. It may remove later segments that hold no valid batch.
func (r *logRecovery) recoverSegment(i int, rp int64) error {
	l := r.log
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
			return r.dropEmptySegment(i, rp)
		}
		seg.size = fi.Size()
		seg.nextOffset = l.segments[i+1].baseOffset
		seg.endUnverified = true
		seg.markRecoveredSealed()
		return nil
	}
	// A later segment is written only after all of this one. If one has batches, invalid data at the end of this
	// segment is corruption and not a torn write.
	next, begun := int64(-1), false
	for j := i + 1; j < len(l.segments) && !begun; j++ {
		if begun, err = r.beginsWithBatch(l.segments[j]); err != nil {
			return err
		}
	}
	if begun || !last && r.replayedTo > l.segments[i+1].baseOffset { // even if its first batch is corrupt
		next = l.segments[i+1].baseOffset
	}
	sr := &segmentRecovery{logRecovery: r, seg: seg, recoveryPoint: rp, next: next}
	if err := sr.run(fi.Size()); err != nil {
		return fmt.Errorf("recover %s: %w", seg.path+logSuffix, err)
	}
	r.dir.stats.recoveredBytes.Add(sr.read)
	if len(seg.bad) == 0 && l.epochs.DropContradicted(sr.epoch, seg.nextOffset, seg.baseOffset) {
		r.dir.log.Warn("leader-epoch-checkpoint contradicts the batches; dropping its newer epochs", "dir", l.path, "epoch", sr.epoch)
	}
	if next >= 0 && seg.nextOffset > next && !begun {
		if blank, err := r.allUnwritten(l.segments[i+1:]); err != nil {
			return err
		} else if blank {
			next = -1 // the next file was created, but the log continued without it
		}
	}
	if next < 0 {
		if err := r.dropSegmentsAfter(i); err != nil {
			return err
		}
	} else if seg.nextOffset > next {
		return fmt.Errorf("recover %s: %w: offsets up to %d overlap the next segment", seg.path+logSuffix, ErrCorrupt, seg.nextOffset)
	}
	seg.markRecoveredSealed()
	if i == len(l.segments)-1 && !seg.endsBad() {
		seg.setState(segmentIdle) // the next append continues it
	}
	return nil
}

// dropEmptySegment removes segment i, an empty file in the middle of the log, and recovers the segment that takes its
// place. Either Kafka's cleaner emptied the file, or it does not belong to the log, or its content is lost. In the last
// case reads report that the previous segment ends too early.
func (r *logRecovery) dropEmptySegment(i int, rp int64) error {
	l := r.log
	seg := l.segments[i]
	if l.segments[i+1].baseOffset > l.compaction.gapsBelow {
		r.dir.log.Error("removing an empty segment in the middle of the log; reads of its offsets will fail", "file", seg.path+logSuffix)
		l.noteUnrecovered(badRange{FromOffset: seg.baseOffset, ToOffset: l.segments[i+1].baseOffset})
	}
	if err := removeSegmentFiles(r.dir.disk, seg.path); err != nil {
		return err
	}
	l.segments = append(l.segments[:i], l.segments[i+1:]...)
	l.segments[i-1].nextOffset = l.segments[i].baseOffset
	return r.recoverSegment(i, rp)
}

// markRecoveredSealed gives a segment that is not in use yet the state of a sealed one of its size.
func (s *segment) markRecoveredSealed() {
	s.state, s.named = segmentSealed, true
	s.durablePos, s.written, s.flushed, s.allocated = s.size, s.size, s.size, s.size
	s.durableOffset, s.writtenOffset = s.nextOffset, s.nextOffset
}

// dropSegmentsAfter removes the segments after i, which hold no batch that counts. It keeps one that begins exactly
// where segment i ends.
func (r *logRecovery) dropSegmentsAfter(i int) error {
	l := r.log
	keep := i + 1
	for j := i + 1; j < len(l.segments); j++ {
		s := l.segments[j]
		if j == i+1 && s.baseOffset == l.segments[i].nextOffset {
			keep = j + 1
			continue
		}
		r.dir.log.Info("removing a segment beyond the log end offset", "file", s.path+logSuffix)
		if err := removeSegmentFiles(r.dir.disk, s.path); err != nil {
			return err
		}
	}
	if keep == len(l.segments) {
		return nil
	}
	l.segments = l.segments[:keep]
	return vfs.SyncDir(r.dir.disk, l.path)
}

// removeSegmentFiles unlinks a segment's files.
func removeSegmentFiles(disk Disk, path string) error {
	return removeFiles(disk, path, logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, corruptMarkerSuffix)
}

// beginsWithBatch reports whether a segment begins with a valid batch.
func (r *logRecovery) beginsWithBatch(seg *segment) (bool, error) {
	s, err := r.dir.scanFile(seg)
	if err != nil {
		return false, err
	}
	defer s.Close()
	b, err := s.BatchAt(0, seg.baseOffset, math.MinInt32, true)
	if b == nil && err == nil {
		err = refuseOldMessage(s, seg.path+logSuffix, 0)
	}
	return b != nil, err
}

// allUnwritten reports whether each of the segments is empty or begins with zeros.
func (r *logRecovery) allUnwritten(segments []*segment) (bool, error) {
	for _, seg := range segments {
		s, err := r.dir.scanFile(seg)
		if err != nil {
			return false, err
		}
		b, err := s.Bytes(0, headerSize)
		blank := scan.AllZero(b)
		s.Close()
		if err != nil || !blank {
			return false, err
		}
	}
	return true, nil
}
