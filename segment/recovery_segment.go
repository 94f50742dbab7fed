package segment

import (
	"fmt"
	"math"
	"math/bits"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// This file scans a segment that may have been written to when the process crashed. segmentRecovery.run has the outline.
//
// The recovery point is the offset below which the log was on disk. The scan begins at the last index entry below that
// point, or at the start of the segment. Its main task is to tell two kinds of invalid data apart (classifyInvalid):
//
//   - A torn write, which the crash interrupted, was never acknowledged. The segment is truncated there.
//   - Data that had been on disk is corrupt. It becomes a badRange of the segment, and the batches after it are kept.
//
// For example, let the recovery point be 100. An invalid batch at offset 90 had been on disk, so it is corrupt. An invalid
// batch at offset 120 counts as a torn write, unless there is evidence that its write had completed.
//
// The CRC of a batch covers neither its base offset nor its leader epoch, so those are checked against the neighboring
// batches (checkJump).
//
// The scan reads batches with scan.Scanner.BatchAt. That returns nil for an invalid batch, and for one whose base offset or
// leader epoch is below the given minimum. Its result is valid only until the next call of the scanner.

// largeRecoveryBytes is the amount to read above which a segment's recovery counts against RecoveryThreads, the limit
// on concurrent recoveries.
const largeRecoveryBytes = 1 << 20

// segmentRecovery finds the end of one segment and rebuilds the missing part of its indexes. In its methods, minOffset
// is the offset at which the segment ends so far, and so the lowest base offset that the batch at position pos may have.
type segmentRecovery struct {
	*logRecovery
	seg             *segment
	recoveryPoint   int64 // everything below it was on disk, so missing or invalid data there is corruption
	nextSegmentBase int64 // base offset of the next segment if any later segment has batches; otherwise -1
	scannedBytes    int64 // bytes scanned

	scanner    *scan.Scanner
	segIndexes *indexes // the segment's offset index and time index; nil if there is no disk space for them
	lastEpoch  int32    // leader epoch of the last accepted batch
	// The batches between these positions may be only in the page cache (recovery_rewrite.go).
	rewriteFrom, rewriteTo int64
}

// isLastSegment reports whether the log ends in this segment, because no later segment has batches.
func (r *segmentRecovery) isLastSegment() bool { return r.nextSegmentBase < 0 }

// run recovers the segment, whose file has fileSize bytes. It fills in r.seg, and truncates the file to the segment's
// end.
func (r *segmentRecovery) run(fileSize int64) (err error) {
	if r.scanner, err = r.dir.scanFile(r.seg); err != nil {
		return err
	}
	defer r.scanner.Close()
	// Refuse a file that begins in an old message format, before its indexes are replaced.
	if err := refuseOldMessage(r.scanner, r.seg.path+logSuffix, 0); err != nil {
		return err
	}

	// 1. Scan from the last trusted index entry to the end of the data.
	pos, minOffset, err := r.openIndexes(fileSize)
	if err != nil {
		return err
	}
	startPos := pos
	if fileSize-pos > largeRecoveryBytes {
		r.dir.recoverySlots <- struct{}{} // waits while RecoveryThreads other large recoveries are running
		defer func() { <-r.dir.recoverySlots }()
	}
	pos, minOffset, err = r.scanBatches(pos, minOffset, fileSize)
	if err != nil {
		return err
	}
	r.scannedBytes = pos - startPos

	// 2. Record where the segment ends, and load its aborted transactions below the recovery point.
	seg := r.seg
	seg.size, seg.nextOffset = pos, minOffset
	seg.lastEpoch = r.lastEpoch
	seg.timestampsKnown = true
	seg.createdMs = r.dir.nowMs()
	if err := r.loadAborts(); err != nil {
		return err
	}

	// 3. Make the log file and the indexes agree with the result.
	if err := r.truncateFile(fileSize); err != nil {
		return err
	}
	keptOldIndexes := startPos > 0
	return r.completeIndexes(keptOldIndexes)
}

// completeIndexes seals the indexes that the scan has filled, and gives them to the segment.
func (r *segmentRecovery) completeIndexes(keptOldIndexes bool) error {
	seg := r.seg
	if r.segIndexes == nil { // there was no disk space for them; the last segment keeps its entries in memory
		if !r.isLastSegment() {
			seg.pendingEntries = nil // the first lookup that finds disk space rebuilds the indexes
		}
		return nil
	}
	// End the time index with the largest timestamp, as sealing does. The last segment needs this entry too, because it
	// may get no further append before the next clean shutdown.
	if err := r.segIndexes.addLargestTimestamp(seg); err != nil {
		r.dir.log.Warn("failed to write the last time index entry", "file", seg.path, "err", err)
	}
	if err := r.sealIndexes(seg, r.segIndexes); err != nil {
		return err
	}
	seg.indexes.Store(r.segIndexes)
	if keptOldIndexes { // write them again, because their flush before the crash may have failed
		return r.rewriteIndexes()
	}
	return nil
}

// truncateFile makes the file end where the segment ends, which removes preallocated zeros and a torn write. It also
// makes sure that the content reaches the disk. The steps depend on why the recovery runs:
//
//	startup after a crash           rewrite, truncate, and leave the flush for later
//	startup after a clean shutdown  truncate, and leave the flush for later
//	Log.Truncate                    truncate, and flush at once
//
// The last two cases do nothing if the file has the right size and no batch above the recovery point. A flush that is left
// for later happens before the next append (recovery_sync.go).
//
// To rewrite is to write the batches above the recovery point again, unchanged. If their flush failed before the crash,
// Linux has marked their pages clean, and another flush alone would not write them.
func (r *segmentRecovery) truncateFile(fileSize int64) error {
	end := r.seg.size
	if r.seg.endsBad() {
		end = fileSize // a corrupt range at the end is kept
	}
	hasNewBatches := r.seg.nextOffset > r.recoveryPoint
	changed := end != fileSize || hasNewBatches
	if r.mustRewrite() { // a startup after a crash
		setSize := end == fileSize // the size on disk may be stale too, and no truncation below will set it
		if err := r.rewrite(setSize); err != nil {
			return err
		}
	} else if !changed {
		return nil
	}
	if end < fileSize {
		if err := r.dir.disk.Truncate(r.scanner.Fd(), end); err != nil {
			return fmt.Errorf("truncate to %d: %w", end, err)
		}
	}
	if !r.afterTruncation { // at startup, only note that a flush is due
		r.seg.unsynced = true
		r.pending.modified = r.pending.modified || changed
		return nil
	}
	if err := r.dir.disk.Fsync(r.scanner.Fd()); err != nil {
		return fmt.Errorf("fsync: %w", err)
	}
	return nil
}

// openIndexes opens the trusted part of the indexes, or creates new ones. It returns the position and offset from which
// the segment must be scanned.
func (r *segmentRecovery) openIndexes(fileSize int64) (pos, minOffset int64, err error) {
	const anyEpoch, headerOnly = math.MinInt32, false
	seg := r.seg
	// Size the offset index for the most entries that a file of this size can need, with two to spare.
	entries := fileSize/r.cfg.IndexStride() + 2
	indexBytes := min(int(entries*offsetIndexEntryBytes), maxIndexBytes(&r.cfg))
	// Read the first timestamp, which lastTrustedEntry needs. An unreadable first batch is left for readers to report.
	if first, err := r.scanner.BatchAt(0, seg.baseOffset, anyEpoch, headerOnly); err == nil && first != nil {
		seg.firstTimestamp = first.MaxTimestamp()
	}
	// Keep the existing indexes if they can be trusted.
	if existing, err := reopenIndexes(seg.path, seg.baseOffset, indexBytes); err == nil {
		if pos, minOffset, ok := r.lastTrustedEntry(existing); ok {
			r.segIndexes = existing
			return pos, minOffset, nil
		}
		if existing.offsets.Entries() == 0 && existing.times.Entries() == 0 {
			r.segIndexes = existing // the indexes of a small log are empty, so they cannot be wrong
			return 0, seg.baseOffset, nil
		}
		existing.release()
	}
	// Otherwise replace them with empty ones, and scan the whole segment. If the disk is nearly full, only remove them, and
	// continue as if creating new ones had failed.
	if r.dir.canRebuildIndexes(indexBytes) {
		const noTempSuffix = ""
		r.segIndexes, err = createIndexes(seg.path, noTempSuffix, seg.baseOffset, indexBytes)
	} else {
		err = removeFiles(r.dir.disk, seg.path, offsetSuffix, timeSuffix)
		if err == nil {
			err = unix.ENOSPC
		}
	}
	if vfs.IsNoSpace(err) {
		// A full disk must not keep the log from opening: operators start the broker to read and delete data.
		r.dir.log.Warn("no disk space for an index; reads scan the segment until it is rebuilt", "file", seg.path, "err", err)
	} else if err != nil {
		return 0, 0, err
	}
	return 0, seg.baseOffset, nil
}

// lastTrustedEntry finds the last index entry below the recovery point, checks it against the log, and drops the entries
// after it. It returns the position and the base offset of that entry's batch, and sets the segment's largest timestamp
// so far. ok is false if there is no such entry or the indexes cannot be trusted.
func (r *segmentRecovery) lastTrustedEntry(existing *indexes) (pos, minOffset int64, ok bool) {
	const anyEpoch, headerOnly = math.MinInt32, false
	seg := r.seg
	// An entry has the last offset and the position of a batch. entryPos is 0 if there is no entry.
	lastOffset, entryPos := existing.offsets.Lookup(r.recoveryPoint - 1)
	// The time index is lost if it is empty although the records have timestamps.
	timeIndexLost := existing.times.Entries() == 0 && seg.firstTimestamp >= 0
	if entryPos == 0 || r.recoveryPoint <= seg.baseOffset || timeIndexLost {
		return 0, 0, false
	}
	b, err := r.scanner.BatchAt(int64(entryPos), seg.baseOffset, anyEpoch, headerOnly)
	if err != nil || b == nil || b.LastOffset() != lastOffset {
		return 0, 0, false
	}
	minOffset = b.BaseOffset()
	if existing.offsets.Truncate(lastOffset+1) != nil || existing.times.Truncate(lastOffset+1) != nil {
		return 0, 0, false
	}
	if ts, offset, found := existing.times.Last(); found {
		seg.maxTimestamp, seg.maxTimestampOffset = ts, offset
	}
	// If both indexes end with the same batch, the time index is up to date. Otherwise it may lack its last entries.
	if seg.maxTimestampOffset != lastOffset {
		r.scanRecentTimestamps(existing, int64(entryPos))
	}
	return int64(entryPos), minOffset, true
}

// scanRecentTimestamps looks for a larger timestamp than the time index has, because that index may have reached the disk
// later than the offset index. It scans about timestampScanBytes of the log, up to endPos. It stops at anything it
// cannot read, which is left for readers to report.
func (r *segmentRecovery) scanRecentTimestamps(existing *indexes, endPos int64) {
	const anyEpoch, withCRC = math.MinInt32, true
	seg := r.seg
	// Begin at an entry of the offset index, or at position 0. indexedLastOffset is what that entry says of the batch
	// at startPos.
	indexedLastOffset, startPos := existing.offsets.LookupPosition(uint32(max(endPos, timestampScanBytes) - timestampScanBytes))
	for pos, minOffset := int64(startPos), seg.baseOffset; pos < endPos; {
		b, err := r.scanner.BatchAt(pos, minOffset, anyEpoch, withCRC)
		if err != nil || b == nil || b.NextOffset() > r.recoveryPoint {
			return
		}
		atIndexEntry := pos == int64(startPos) && startPos > 0
		if atIndexEntry && b.LastOffset() != indexedLastOffset {
			return // the offset index is wrong
		}
		if seg.countTimestamp(b) {
			seg.maxTimestampPos = pos
		}
		pos, minOffset = pos+int64(b.Size()), b.NextOffset()
	}
}

// scanBatches accepts batches from pos on, and returns the position and offset at which the segment ends.
func (r *segmentRecovery) scanBatches(pos, minOffset, fileSize int64) (endPos, endOffset int64, err error) {
	const headerOnly, withCRC = false, true
	r.lastEpoch = math.MinInt32 // below any epoch, so that the first batch begins a new one and goes through checkJump
	for pos < fileSize {
		// Read the header. The CRC is checked only for a batch that reaches the recovery point, because earlier batches
		// were on disk before the crash, and so cannot be torn.
		b, err := r.scanner.BatchAt(pos, minOffset, r.lastEpoch, headerOnly)
		if err != nil {
			return 0, 0, err
		}
		if b != nil && b.LastOffset() >= r.recoveryPoint {
			if b, err = r.scanner.BatchAt(pos, minOffset, r.lastEpoch, withCRC); err != nil {
				return 0, 0, err
			}
		}
		// A jump of the offset or the epoch may be real, or may be a corrupt header.
		if b != nil && r.hasJump(b, minOffset) {
			toPos, toOffset, corrupt, err := r.checkJump(b, pos, minOffset)
			if err != nil {
				return 0, 0, err
			}
			if corrupt {
				r.recordCorrupt(badRange{From: pos, To: toPos, FromOffset: minOffset, ToOffset: toOffset})
				pos, minOffset = toPos, toOffset
				continue
			}
			// Read the header again, because checkJump has used the scanner.
			if b, err = r.scanner.BatchAt(pos, minOffset, r.lastEpoch, headerOnly); err != nil {
				return 0, 0, err
			}
		}
		if b != nil {
			pos, minOffset = r.accept(b, pos)
			continue
		}
		// There is no valid batch at pos. Either the segment ends here, or the scan continues after a corrupt range.
		toPos, toOffset, corrupt, err := r.classifyInvalid(pos, minOffset, fileSize)
		if err != nil {
			return 0, 0, err
		}
		if !corrupt {
			return pos, minOffset, nil
		}
		r.recordCorrupt(badRange{From: pos, To: toPos, FromOffset: minOffset, ToOffset: toOffset})
		pos, minOffset = toPos, toOffset
	}
	endPos, endOffset = r.checkLostEnd(pos, minOffset)
	return endPos, endOffset, nil
}

// checkLostEnd returns where the segment ends, after the scan has reached the end of the file at pos. If the file is too
// short, the lost offsets become a corrupt range of one byte beyond its end, so that the segment still ends at requiredEnd.
func (r *segmentRecovery) checkLostEnd(pos, minOffset int64) (endPos, endOffset int64) {
	gapIsLegal := !r.isLastSegment() && r.nextSegmentBase <= r.gapsBelow // Kafka's compaction leaves gaps between segments
	if r.endsEarly(minOffset) && !gapIsLegal {
		r.dir.log.Error("segment has lost records at its end; reads of these offsets will fail",
			"file", r.seg.path+logSuffix, "position", pos, "from_offset", minOffset, "to_offset", r.requiredEnd())
		r.addBadRange(badRange{From: pos, To: pos + 1, FromOffset: minOffset, ToOffset: r.requiredEnd()})
		return pos + 1, r.requiredEnd()
	}
	return pos, minOffset
}

// recordCorrupt logs a corrupt range and adds it to the segment.
func (r *segmentRecovery) recordCorrupt(b badRange) {
	r.dir.log.Error("segment has a corrupt range; reads of these offsets will fail", "file", r.seg.path+logSuffix,
		"from", b.From, "to", b.To, "from_offset", b.FromOffset, "to_offset", b.ToOffset)
	r.addBadRange(b)
}

// addBadRange adds a corrupt range to the segment, and leaves a marker file for later startups, which may not scan the
// segment. The range may hide transaction markers, so the aborted transactions are rebuilt from there on.
func (r *segmentRecovery) addBadRange(b badRange) {
	r.seg.badAtRecovery = append(r.seg.badAtRecovery, b)
	r.noteAbortsMissing(b.FromOffset)
	r.seg.writeCorruptMarker(r.dir.disk)
	r.dir.stats.CorruptRanges.Add(1)
}

// hasJump reports whether a batch skips offsets or begins a new leader epoch. The CRC covers neither field.
func (r *segmentRecovery) hasJump(b batch.Batch, minOffset int64) bool {
	return b.BaseOffset() != minOffset || b.LeaderEpoch() > r.lastEpoch
}

// These bound how far the leader epoch of a segment's last batch may exceed the newest epoch in the file
// leader-epoch-checkpoint. A batch with a higher epoch counts as corrupt.
const (
	// maxEpochJump applies below the recovery point, where leader-epoch-checkpoint was flushed after the batch.
	maxEpochJump = 1000
	// maxUnflushedEpochJump applies above the recovery point, where leader-epoch-checkpoint may be stale. The bound is high
	// because a new replica of an old partition skips many epochs. It allows for ten years of one election every five minutes.
	maxUnflushedEpochJump = 1 << 20
)

// plausibleEpoch reports whether the batch that ends just before endOffset can have this leader epoch. If the log has no
// epochs yet, any epoch is plausible.
func (r *segmentRecovery) plausibleEpoch(epoch int32, endOffset int64) bool {
	latestKnown := int64(r.epochs.Latest())
	maxJump := int64(maxEpochJump)
	if endOffset > r.recoveryPoint {
		maxJump = maxUnflushedEpochJump
	}
	return latestKnown < 0 || int64(epoch) <= latestKnown+maxJump
}

// checkJump decides whether the header of b, a batch at pos for which hasJump is true, is corrupt. Accepting a corrupt
// offset or epoch would make all later batches look like a torn write. The header is corrupt if the following batch
// contradicts it or, when none follows, if its offset or epoch is impossible. In that case the corrupt range ends at
// position toPos, and toOffset is the first offset after it.
func (r *segmentRecovery) checkJump(b batch.Batch, pos, minOffset int64) (toPos, toOffset int64, corrupt bool, err error) {
	const withCRC = true
	claimedEnd, epoch := b.NextOffset(), b.LeaderEpoch()
	flipped := r.hasFlippedOffset(b, minOffset)
	toPos = pos + int64(b.Size())
	toOffset = minOffset + int64(b.LastOffsetDelta()) + 1                       // where b would end without the jump
	following, err := r.scanner.BatchAt(toPos, minOffset, r.lastEpoch, withCRC) // invalidates b
	if err != nil {
		return 0, 0, false, err
	}
	if following == nil {
		overlapsNextSegment := !r.isLastSegment() && claimedEnd > r.nextSegmentBase
		flippedAtLogEnd := r.isLastSegment() && flipped
		corrupt = overlapsNextSegment || flippedAtLogEnd || !r.plausibleEpoch(epoch, toOffset)
		return toPos, toOffset, corrupt, nil
	}
	corrupt = following.BaseOffset() < claimedEnd || following.LeaderEpoch() < epoch
	return toPos, following.BaseOffset(), corrupt, nil
}

// hasFlippedOffset reports whether a flipped bit is the likely cause of the gap before b. All of these must hold:
//
//   - b ends above the recovery point.
//   - Its base offset differs from the expected one in a single bit.
//   - Deletion does not explain the gap. A gap from deletion ends at or below the log start offset.
//   - Compaction does not explain the gap. A gap from compaction spans less than 2^31 offsets.
func (r *segmentRecovery) hasFlippedOffset(b batch.Batch, minOffset int64) bool {
	base := b.BaseOffset()
	oneBitDiffers := bits.OnesCount64(uint64(base^minOffset)) == 1
	mayBeDeleted := base <= r.start
	mayBeCompacted := r.cfg.Compact && base-minOffset <= math.MaxInt32
	return oneBitDiffers && b.NextOffset() > r.recoveryPoint && !mayBeDeleted && !mayBeCompacted
}

// requiredEnd returns the offset that this segment is known to have reached. That is the base offset of the next segment.
// For the last segment, it is the offset up to which the log is known to have been on disk.
func (r *segmentRecovery) requiredEnd() int64 {
	if !r.isLastSegment() {
		return r.nextSegmentBase
	}
	return max(r.recoveryPoint, r.endBeforeCrash)
}

// endsEarly reports whether a segment that ends at endOffset has lost records. It returns false if all missing records
// are below the log start offset, because a log with the durability Async may delete records that it has never written.
func (r *segmentRecovery) endsEarly(endOffset int64) bool {
	return endOffset < r.requiredEnd() && r.start < r.requiredEnd()
}

// classifyInvalid decides whether invalid data at pos is corruption or a torn write. If corrupt is true, the data had
// been acknowledged, and the corrupt range ends at position toPos and offset toOffset. Otherwise the log ends at pos.
//
// Only one write is in flight at a time, and it is at most maxDirectCommitBytes long unless it is a single batch. Its blocks may reach
// the disk in any order. A valid batch within maxDirectCommitBytes after pos may therefore belong to the same unacknowledged write, and
// does not prove that the data at pos was ever complete. The data counts as corrupt in three cases:
//
//  1. The segment is known to have reached a later offset.
//  2. A valid batch lies further away than one write, so the write at pos had completed.
//  3. The invalid batch is intact except for one bit (diagnoseInvalid).
func (r *segmentRecovery) classifyInvalid(pos, minOffset, fileSize int64) (toPos, toOffset int64, corrupt bool, err error) {
	if err := refuseOldMessage(r.scanner, r.seg.path+logSuffix, pos); err != nil {
		return 0, 0, false, err
	}
	// Search for the next valid batch.
	validPos, validFollows, restIsZeros, err := r.scanner.Next(pos+1, minOffset, r.lastEpoch)
	if err != nil {
		return 0, 0, false, err
	}
	if validFollows {
		toOffset, corrupt, err = r.classifyBeforeBatch(pos, minOffset, validPos)
		return validPos, toOffset, corrupt, err
	}
	// No valid batch follows, so a corrupt range reaches to the end of the file.
	if r.endsEarly(minOffset) {
		return fileSize, r.requiredEnd(), true, nil
	}
	if restIsZeros { // the normal end of a preallocated file
		return 0, 0, false, nil
	}
	toOffset, corrupt, err = r.diagnoseInvalid(pos, minOffset)
	return fileSize, toOffset, corrupt, err
}

// classifyBeforeBatch is classifyInvalid for invalid data at pos that is followed by a valid batch at validPos. validOffset
// is the base offset of that batch.
func (r *segmentRecovery) classifyBeforeBatch(pos, minOffset, validPos int64) (validOffset int64, corrupt bool, err error) {
	const headerOnly = false
	b, err := r.scanner.BatchAt(validPos, minOffset, r.lastEpoch, headerOnly)
	if err != nil {
		return 0, false, err
	}
	validOffset = b.BaseOffset()

	// Case 1: the segment is known to have reached a later offset.
	if r.endsEarly(minOffset) {
		return validOffset, true, nil
	}
	// endsEarly ignores deleted records, which lie below the log start offset. Invalid data that holds only those still counts
	// as corrupt if it begins below requiredEnd, so that the valid batches after it are kept.
	//
	// Data that includes the log start offset does not count this way, because it can be a torn write. The batch with that
	// offset may have been written after the recovery point was set, even if it begins below that point.
	holdsOnlyDeleted := validOffset <= r.start
	if holdsOnlyDeleted && minOffset < r.requiredEnd() {
		return validOffset, true, nil
	}

	// Case 2: the batch at validPos, or a later one, lies further away than one write.
	endOfWrite := pos + maxDirectCommitBytes + blockSize
	if validPos > endOfWrite {
		return validOffset, true, nil
	}
	_, foundLater, _, err := r.scanner.Next(endOfWrite, validOffset, r.lastEpoch)
	if err != nil {
		return 0, false, err
	}
	if foundLater {
		return validOffset, true, nil
	}

	// Case 3: the invalid batch is intact except for one bit.
	_, corrupt, err = r.diagnoseInvalid(pos, minOffset)
	return validOffset, corrupt, err
}

// diagnoseInvalid examines the invalid batch at pos. If the batch was written completely and has only a flipped bit, complete
// is true and nextOffset is the offset after it. Otherwise the log ends at pos. diagnoseInvalid then logs the truncation, and marks
// the log as damaged unless an incomplete write explains the batch.
func (r *segmentRecovery) diagnoseInvalid(pos, minOffset int64) (nextOffset int64, complete bool, err error) {
	cause, nextOffset, err := r.scanner.Diagnose(pos, minOffset)
	switch {
	case err != nil:
		return 0, false, err
	case cause == scan.FlippedBit && nextOffset > minOffset:
		return nextOffset, true, nil
	case cause == scan.Changed: // all sectors of the batch were written, so a torn write does not explain it
		r.dir.log.Error("truncating a corrupt batch at the end of the log; its records and later ones may have been acknowledged",
			"file", r.seg.path+logSuffix, "position", pos, "offset", minOffset)
		r.noteDamage(max(minOffset, r.start))
		r.dir.saveDamage() // now, because the truncation removes the evidence
	default:
		r.dir.log.Warn("truncating an incomplete write at the end of the log", "file", r.seg.path+logSuffix, "position", pos, "offset", minOffset)
	}
	return 0, false, nil
}

// accept adds a batch to the segment and returns the position and offset after it.
func (r *segmentRecovery) accept(b batch.Batch, pos int64) (nextPos, nextOffset int64) {
	seg := r.seg
	r.lastEpoch = b.LeaderEpoch()
	lastOffset := b.LastOffset()
	if lastOffset >= r.recoveryPoint {
		r.markForRewrite(pos, pos+int64(b.Size()))
		// Above the recovery point, the transaction index may lack this marker.
		if b.IsControl() {
			r.noteAbortsMissing(b.BaseOffset())
		}
	}
	if seg.countTimestamp(b) {
		seg.maxTimestampPos = pos
	}
	// addIndexEntry finds the indexes in the segment. If r.segIndexes is nil, it collects the entries in seg.pendingEntries.
	seg.indexes.Store(r.segIndexes)
	seg.addIndexEntry(lastOffset, pos, b.Size(), r.cfg.IndexIntervalBytes)
	// Make the leader epochs agree with the batch. leader-epoch-checkpoint may predate a truncation, and then has newer
	// epochs that must be dropped.
	if lastOffset >= r.recoveryPoint && r.lastEpoch >= 0 {
		r.epochs.DropNewer(r.lastEpoch, lastOffset+1)
	}
	// The file may also be older than the batch, and then lacks its epoch.
	if e := b.LeaderEpoch(); lastOffset >= r.start && e > r.epochs.At(lastOffset) {
		r.epochs.Assign(e, b.BaseOffset())
	}
	return pos + int64(b.Size()), lastOffset + 1
}
