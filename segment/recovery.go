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

// This file recovers one log from its partition directory; logRecovery.recover has the steps. The main rule concerns the
// recovery point, below which everything is known to have been on disk. Segments wholly below it are trusted without
// being read. The others are scanned (recovery_segment.go). Invalid data there is truncated if it can be a write that the
// crash interrupted, a torn write. Otherwise it is kept as a corrupt range: bytes whose offsets cannot be read. The log is
// then marked as damaged, which means that records may be missing from some offset on.

// recoveredLog is the state that recovery reads from the files of a log. newLog copies it into a Log.
//
// Invariants:
//   - start <= end.
//   - No segment is open for writing. All are sealed, except that the last may be idle: the next append reopens it.
//   - epochs and producers account for every readable batch.
//   - Until pending.needsSync is cleared, what lies above the recovery point may not be on disk.
type recoveredLog struct {
	start, end int64 // the log start offset and the log end offset
	plainFrom  int64 // no batch at or above this offset is empty or resets the producer state; see Log.PlainFrom
	gapsBelow  int64 // up to this offset, Kafka's compaction may have left gaps between segments
	damagedAt  int64 // records may be missing from this offset on; notDamaged if none are
	directory  partitionDirectory
	segments   segmentList
	epochs     epoch.Cache
	epochFile  epochFileStatus // whether leader-epoch-checkpoint is up to date and on disk
	producers  *producer.State
	checkpoint checkpointState // the recovery point and the newest producer snapshot
	pending    recoveryState   // what remains to be flushed; see recovery_sync.go
}

// logRecovery builds a recoveredLog, before a log is opened or after its files were truncated. It never sees a Log and takes none of
// its locks. One goroutine uses it, and nothing else may change the files meanwhile.
type logRecovery struct {
	logFiles
	recoveredLog
	cfg             LogConfig
	afterTruncation bool  // a truncation runs this recovery, not a startup, so nothing is rewritten and no flush is deferred
	endBeforeCrash  int64 // before the crash, the log had records on disk up to this offset

	abortsMissing     bool // the transaction indexes may lack the abort markers from offset abortsMissingFrom on
	abortsMissingFrom int64
	withoutTxnIndex   []*segment // recovered segments that begin below the recovery point, and have no transaction index

	skippedCorrupt     bool  // a corrupt batch was skipped when the producer state was rebuilt from the batches
	firstSkippedOffset int64 // the offset of the first such batch

	lostSnapshot bool // the oldest producer snapshot, the only record of the producers of deleted segments, was corrupt
}

func newRecovery(files logFiles, cfg LogConfig) *logRecovery {
	r := &logRecovery{logFiles: files, cfg: cfg}
	r.damagedAt = notDamaged
	r.epochFile.newest = epoch.None
	r.resetProducers()
	return r
}

// resetProducers gives the recovery an empty producer state, which counts against the node's limit of producers.
func (r *logRecovery) resetProducers() {
	r.producers = producer.New(r.cfg.ProducerExpirationMs)
	r.producers.SetBudget(r.dir.opts.ProducerBudget)
}

// recover opens the log from the files in its directory. It trusts the segments that are wholly below the recovery
// point. In the others it accepts a batch only if its length and CRC are valid, its offsets rise and its leader epoch
// does not fall. It is idempotent, so a crash during recovery does no harm. The caller has set r.start to the stored log
// start offset, and has set r.endBeforeCrash.
func (r *logRecovery) recover() error {
	var err error
	// Read the leader epochs, clean up after the crash, and list the segments.
	if r.epochs, err = epoch.ReadFile(r.epochPath()); err != nil {
		r.dir.log.Warn("failed to read leader-epoch-checkpoint; using the epochs of the recovered batches", "err", err)
	}
	baseOffsets, err := r.cleanDirectory()
	if err != nil {
		return err
	}
	epochsOnDisk := r.epochs.Format()                                  // to tell later whether recovery has changed the epochs
	recoveryPoint, _ := r.dir.recoveryPoints.Get(r.topic, r.partition) // 0 if the log has none
	r.checkpoint.recoveryPoint = recoveryPoint
	for _, base := range baseOffsets {
		r.segments = append(r.segments, newSegment(r.path, base))
	}
	if n := len(baseOffsets); n > 0 {
		r.gapsBelow = r.legalGapsBelow(baseOffsets[n-1])
	}

	// Recover the segments. The list may shrink during the loop.
	for i := 0; i < len(r.segments); i++ {
		if err := r.recoverSegment(i, recoveryPoint); err != nil {
			return err
		}
	}

	r.findStartAndEnd(recoveryPoint)

	// Drop the leader epochs that start beyond the end, and check the others. One that starts exactly at the end is kept:
	// it has no batch yet.
	r.epochs.TruncateFromEnd(r.end + 1)
	if err := r.checkEpochs(); err != nil {
		return err
	}
	r.epochFile.newest = r.epochs.Last() // saveRecoveredEpochs brings the file up to date

	// The log is damaged from its first corrupt range on, unless that is below the log start offset.
	for _, s := range r.segments {
		for _, b := range s.badAtRecovery {
			r.noteDamage(firstDamagedOffset(b, r.start))
		}
	}

	if err := r.recoverProducerState(); err != nil {
		return err
	}

	// The recovery point does not move until what was found above it has been flushed.
	r.pending.needsSync = r.end > recoveryPoint || len(r.segments.unsyncedRecoveredFiles()) > 0
	r.pending.recoveredTo = recoveryPoint
	r.saveDerivedState(epochsOnDisk, recoveryPoint)
	return nil
}

// recoverProducerState rebuilds the producer state and the aborted transactions, and records what they may lack.
func (r *logRecovery) recoverProducerState() error {
	if err := r.recoverProducers(r.segmentsEndOffset()); err != nil {
		return err
	}
	r.noteDamage(r.txnDamageOffset(r.start))
	// Batches that are lost or corrupt below the log start offset do not make the log damaged, but the producer state
	// lacks them. Log.LostProducers reports that.
	corruptBelowStart := r.skippedCorrupt && r.firstSkippedOffset < r.start
	lostBelowStart := r.segmentsEndOffset() < r.end
	r.pending.lostProducers = r.lostSnapshot || corruptBelowStart || lostBelowStart
	if lostBelowStart {
		// Without the lost batches, the producers' sequence numbers are unknown. Treat every producer as new.
		r.producers.SetBudget(nil) // the discarded producers no longer count against the limit
		r.resetProducers()
	}
	return nil
}

// findStartAndEnd sets the log start offset and the log end offset, once the segments are recovered.
func (r *logRecovery) findStartAndEnd(recoveryPoint int64) {
	end := r.start
	if n := len(r.segments); n > 0 {
		end = r.segments[n-1].nextOffset
		r.start = max(r.start, r.segments[0].baseOffset)
	} else if formerEnd := max(recoveryPoint, r.endBeforeCrash); formerEnd > end {
		// No segment is left, but the log once had records. It continues at its former end, so that no offset is used twice.
		r.dir.log.Error("all segments of the partition are missing; offsets continue after them", "dir", r.path, "offset", formerEnd)
		r.noteDamage(end)
		end = formerEnd
		r.start = end
	}
	// The segments can end below the log start offset, if the crash has lost records that were already deleted.
	r.end = max(end, r.start)
	r.plainFrom = r.end
}

// saveDerivedState writes what recovery has derived from the batches: the leader epochs, the transaction indexes and
// perhaps a producer snapshot. epochsOnDisk and recoveryPoint are the values that recovery began with.
//
// The log opens even if a write fails. But the next recovery point, pending.recoveredTo, is raised only if the epochs and the
// transaction indexes have both been written. The next recovery derives them only above the recovery point, and would miss
// those that were not written.
func (r *logRecovery) saveDerivedState(epochsOnDisk []byte, recoveryPoint int64) {
	if err := r.saveRecoveredEpochs(epochsOnDisk, recoveryPoint); err != nil {
		r.epochFile.setState(epochsNeedDurableWrite)
		r.dir.log.Warn("failed to write leader-epoch-checkpoint", "dir", r.path, "err", err)
		return
	}
	if err := r.writeTxnIndexes(); err != nil {
		r.dir.log.Warn("failed to write a rebuilt transaction index; retrying at the next checkpoint", "dir", r.path, "err", err)
		return
	}
	if !r.pending.needsSync {
		return // recovery has found nothing above the recovery point
	}
	r.pending.recoveredTo = min(r.end, r.segmentsEndOffset())
	if !r.checkpoint.snapshotDue(r.producers) {
		// The next start rereads the few batches since the last snapshot, which is cheaper than a snapshot for every log.
		return
	}
	path := r.snapshotPath(r.end)
	if err := r.replaceSnapshot(path, r.producers.AppendSnapshot(nil)); err != nil {
		r.dir.log.Warn("failed to write producer snapshot", "file", path, "err", err)
	} else {
		r.checkpoint.snapshotPath = path
		r.checkpoint.bytesSinceSnapshot = 0
	}
}

// saveRecoveredEpochs writes leader-epoch-checkpoint durably if recovery has changed the epochs. epochsOnDisk is the content
// that recovery began with.
func (r *logRecovery) saveRecoveredEpochs(epochsOnDisk []byte, recoveryPoint int64) error {
	content := r.epochs.Format()
	path := r.epochPath()
	if !bytes.Equal(content, epochsOnDisk) {
		return vfs.WriteAtomic(r.dir.disk, path, content)
	}
	if r.dir.wasClean || recoveryPoint > 0 { // a clean shutdown or a checkpoint has flushed the file
		return nil
	}
	// The process crashed before the log's first checkpoint, which flushes this file. The content may thus be only in the
	// page cache. If a flush of it has failed, another flush alone would not store it. So write it again first
	// (recovery_rewrite.go).
	r.epochFile.markUnsynced()
	return r.dir.rewriteFile(path)
}

// segmentsEndOffset returns the offset after the last one in the segments. It is below the log end offset only if
// records below the log start offset were lost.
func (r *logRecovery) segmentsEndOffset() int64 {
	if n := len(r.segments); n > 0 {
		return r.segments[n-1].nextOffset
	}
	return r.end
}

// cleanDirectory removes the temporary and orphaned files that a crash left, and returns the segments' base offsets.
// Some of those files are the evidence that segments were lost, so it records such losses first.
func (r *logRecovery) cleanDirectory() (baseOffsets []int64, err error) {
	entries, err := os.ReadDir(r.path)
	if err != nil {
		return nil, err
	}
	// Finish or undo compaction's interrupted replacements of segments. That renames files, so list them again
	// afterwards.
	if err := r.recoverSwaps(entries); err != nil {
		return nil, err
	}
	if entries, err = os.ReadDir(r.path); err != nil {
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
		temporary := strings.HasSuffix(name, deletedSuffix) || strings.HasSuffix(name, ".tmp") || strings.HasSuffix(name, cleanedSuffix)
		// A side file is one that a feature keeps beside the log, such as the key index of a queue.
		unusedSideFile := r.cfg.UnusedSideFiles != "" && strings.HasSuffix(name, r.cfg.UnusedSideFiles)
		if temporary || unusedSideFile {
			_ = r.dir.disk.Remove(filepath.Join(r.path, name)) // after a failure, the next recovery tries again
		}
	}
	return offsetsIn(entries, logSuffix), nil
}

// removeOrphanedIndexes removes the indexes and corruption markers whose segment is gone. The removal must be durable
// before the .log.deleted files are removed: after a crash, a time index alone would mean a lost segment (recovery_lostfiles.go).
func (r *logRecovery) removeOrphanedIndexes(entries []os.DirEntry) error {
	baseOffsets := offsetsIn(entries, logSuffix)
	removed := false
	for _, suffix := range []string{offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix, corruptMarkerSuffix} {
		for _, base := range offsetsIn(entries, suffix) {
			if _, found := slices.BinarySearch(baseOffsets, base); !found {
				_ = r.dir.disk.Remove(filepath.Join(r.path, baseName(base)+suffix)) // a failure does not stop the recovery
				removed = true
			}
		}
	}
	if !removed {
		return nil
	}
	return vfs.SyncDir(r.dir.disk, r.path)
}

// logEndsHere takes the place of the next segment's base offset if the log does not continue in a later segment.
const logEndsHere = -1

// recoverSegment recovers segment i. It may remove later segments that hold no valid batch.
//
// Before it scans the segment, it must know whether the log continues in a later one. A later segment is written only after
// all of this one. So if the log continues, invalid data at the end of this segment is corruption and not a torn write.
func (r *logRecovery) recoverSegment(i int, recoveryPoint int64) error {
	seg := r.segments[i]
	fi, err := os.Stat(seg.path + logSuffix)
	if err != nil {
		return err
	}
	isLast := i == len(r.segments)-1
	seg.suspect.Store(seg.hasCorruptMarker()) // the marker says that an earlier run has found corruption in the segment
	// Trust a sealed segment without reading it. A recovery point above the next segment's base offset was set after this
	// segment was sealed. A recovery point equal to that base offset is not enough: it may be older than the roll, so
	// this file may still have its preallocated tail.
	if !isLast && r.segments[i+1].baseOffset < recoveryPoint {
		if i > 0 && fi.Size() == 0 {
			return r.dropEmptySegment(i, recoveryPoint)
		}
		seg.size = fi.Size()
		seg.nextOffset = r.segments[i+1].baseOffset
		seg.endUnverified = true // a read must check that no file is missing between this segment and the next
		seg.markRecoveredSealed()
		return nil
	}

	// The log continues if a later segment begins with a valid batch. Even if none does, the next segment may have had
	// acknowledged records, and its first batch may be corrupt.
	laterHasBatch, err := r.anyBeginsWithBatch(r.segments[i+1:])
	if err != nil {
		return err
	}
	nextHadRecords := !isLast && r.endBeforeCrash > r.segments[i+1].baseOffset
	nextBase := int64(logEndsHere)
	if laterHasBatch || nextHadRecords {
		nextBase = r.segments[i+1].baseOffset
	}

	if err := r.scanSegment(seg, fi.Size(), recoveryPoint, nextBase); err != nil {
		return err
	}
	if err := r.checkLaterSegments(i, nextBase, laterHasBatch); err != nil {
		return err
	}
	seg.markRecoveredSealed()
	// The next append continues the last segment, unless that ends with a corrupt range. The list may have shrunk above.
	if i == len(r.segments)-1 && !seg.endsBad() {
		seg.setState(segmentIdle)
	}
	return nil
}

// scanSegment reads seg to find its end, and makes the leader epochs agree with its batches. nextBase is the next segment's
// base offset, or logEndsHere.
func (r *logRecovery) scanSegment(seg *segment, fileSize, recoveryPoint, nextBase int64) error {
	sr := &segmentRecovery{logRecovery: r, seg: seg, recoveryPoint: recoveryPoint, nextSegmentBase: nextBase}
	if err := sr.run(fileSize); err != nil {
		return fmt.Errorf("recover %s: %w", seg.path+logSuffix, err)
	}
	r.dir.stats.RecoveredBytes.Add(sr.scannedBytes)
	// sr.lastEpoch is the leader epoch of the segment's last batch. No newer epoch can have started before that batch ended, so
	// drop any entry of leader-epoch-checkpoint that claims so.
	if len(seg.badAtRecovery) == 0 { // the segment has no corrupt range
		if dropped := r.epochs.DropContradicted(sr.lastEpoch, seg.nextOffset, seg.baseOffset); dropped {
			r.dir.log.Warn("leader-epoch-checkpoint contradicts the batches; dropping its newer epochs", "dir", r.path, "epoch", sr.lastEpoch)
		}
	}
	return nil
}

// checkLaterSegments compares the end of segment i, which has just been scanned, with nextBase. If the log ends in segment i,
// it drops the later segments. If segment i overlaps a next segment that has been written to, it fails with ErrCorrupt.
func (r *logRecovery) checkLaterSegments(i int, nextBase int64, laterHasBatch bool) error {
	seg := r.segments[i]
	if nextBase == logEndsHere {
		return r.dropSegmentsAfter(i)
	}
	if seg.nextOffset <= nextBase {
		return nil
	}
	// The segments overlap. If no later segment has a batch, it was only inferred that the log continues. For example, with
	// endBeforeCrash 120 and a next segment at 100, the records 100 to 119 were expected in the next segment, but the scan
	// has found them in this one. That is harmless if nothing was ever written to the later files.
	if !laterHasBatch {
		blank, err := r.allUnwritten(r.segments[i+1:])
		if err != nil {
			return err
		}
		if blank { // the next file was created, but the log continued without it
			return r.dropSegmentsAfter(i)
		}
	}
	return fmt.Errorf("recover %s: %w: offsets up to %d overlap the next segment", seg.path+logSuffix, ErrCorrupt, seg.nextOffset)
}

// dropEmptySegment removes segment i, an empty file in the middle of the log, and recovers the segment that takes its
// place. If the segment ends at or below gapsBelow, it assumes that Kafka's cleaner has emptied the file. Otherwise the file
// does not belong to the log, or its content is lost. The log is then marked as damaged, and reads of lost offsets report
// that the previous segment ends too early.
func (r *logRecovery) dropEmptySegment(i int, recoveryPoint int64) error {
	seg := r.segments[i]
	if r.segments[i+1].baseOffset > r.gapsBelow {
		r.dir.log.Error("removing an empty segment in the middle of the log; reads of its offsets will fail", "file", seg.path+logSuffix)
		r.noteDamage(firstDamagedOffset(badRange{FromOffset: seg.baseOffset, ToOffset: r.segments[i+1].baseOffset}, r.start))
	}
	if err := removeSegmentFiles(r.dir.disk, seg.path); err != nil {
		return err
	}
	r.segments = append(r.segments[:i], r.segments[i+1:]...)
	r.segments[i-1].nextOffset = r.segments[i].baseOffset
	return r.recoverSegment(i, recoveryPoint)
}

// markRecoveredSealed marks a segment as sealed, with all of its size written and on disk. It takes no lock, so the
// segment must not be in use yet.
func (s *segment) markRecoveredSealed() {
	s.state = segmentSealed
	s.hasFinalName = true // the file has its final name
	s.durablePos, s.written, s.flushed, s.allocated = s.size, s.size, s.size, s.size
	s.durableOffset, s.writtenOffset = s.nextOffset, s.nextOffset
}

// dropSegmentsAfter removes the segments after i, none of which begins with a valid batch. It keeps segment i+1 if that
// begins exactly where segment i ends, as it does after a roll.
func (r *logRecovery) dropSegmentsAfter(i int) error {
	keep := i + 1 // the number of segments that remain
	for j := i + 1; j < len(r.segments); j++ {
		s := r.segments[j]
		if j == i+1 && s.baseOffset == r.segments[i].nextOffset {
			keep = j + 1
			continue
		}
		r.dir.log.Info("removing a segment beyond the log end offset", "file", s.path+logSuffix)
		if err := removeSegmentFiles(r.dir.disk, s.path); err != nil {
			return err
		}
	}
	if keep == len(r.segments) {
		return nil
	}
	r.segments = r.segments[:keep]
	return vfs.SyncDir(r.dir.disk, r.path)
}

// anyBeginsWithBatch reports whether one of the segments begins with a valid batch.
func (r *logRecovery) anyBeginsWithBatch(segments []*segment) (bool, error) {
	for _, seg := range segments {
		if found, err := r.beginsWithBatch(seg); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// beginsWithBatch reports whether a segment begins with a valid batch. It returns ErrOldMessageFormat if the segment
// begins with a message in format v0 or v1, because the caller might otherwise remove the segment.
func (r *logRecovery) beginsWithBatch(seg *segment) (bool, error) {
	s, err := r.dir.scanFile(seg)
	if err != nil {
		return false, err
	}
	defer s.Close()
	const anyEpoch, withCRC = math.MinInt32, true
	b, err := s.BatchAt(0, seg.baseOffset, anyEpoch, withCRC) // nil if there is no valid batch at position 0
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
