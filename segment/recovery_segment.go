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

// This file scans a segment that may have been written to when the process crashed. Its main task is to tell two kinds of
// invalid data apart (classifyInvalid):
//
//   - A torn write, which the crash interrupted, was never acknowledged. The segment is truncated there.
//   - Data that had been on disk is corrupt. It becomes a badRange of the segment, and the batches after it are kept.
//
// The CRC of a batch covers neither its base offset nor its leader epoch, so those are checked against the neighboring
// batches (checkGap).
//
// The arguments of Scanner.BatchAt are a position, the lowest acceptable base offset and leader epoch, and whether to
// check the CRC. It returns nil for an invalid batch. Its result is valid only until the next call of the scanner.

// largeRecoveryBytes is the amount to read above which a segment's recovery counts against RecoveryThreads.
const largeRecoveryBytes = 1 << 20

// segmentRecovery finds the end of one segment and rebuilds the missing part of its indexes. In its methods, least is
// the lowest offset that the next batch may have.
type segmentRecovery struct {
	*logRecovery
	seg           *segment
	recoveryPoint int64 // everything below it was on disk, so missing or invalid data there is corruption
	next          int64 // base offset of the next segment if any later segment has batches; otherwise -1
	read          int64 // bytes scanned

	scan  *scan.Scanner
	x     *indexes // nil if there is no space for them
	epoch int32    // leader epoch of the last accepted batch
	// The batches between these positions may be only in the page cache (recovery_rewrite.go).
	rewriteFrom, rewriteTo int64
}

// run recovers the segment, whose file has fileSize bytes. It fills in r.seg, and truncates the file to the segment's
// end.
func (r *segmentRecovery) run(fileSize int64) (err error) {
	if r.scan, err = r.dir.scanFile(r.seg); err != nil {
		return err
	}
	defer r.scan.Close()
	if err := refuseOldMessage(r.scan, r.seg.path+logSuffix, 0); err != nil { // before the indexes are replaced
		return err
	}

	// Scan from the last trusted index entry to the end of the data.
	pos, least, err := r.openIndexes(fileSize)
	if err != nil {
		return err
	}
	begin := pos
	if fileSize-pos > largeRecoveryBytes {
		r.dir.recoverySlots <- struct{}{}
		defer func() { <-r.dir.recoverySlots }()
	}
	pos, least, err = r.walk(pos, least, fileSize)
	if err != nil {
		return err
	}
	r.read = pos - begin
	seg := r.seg
	seg.size, seg.nextOffset = pos, least
	seg.lastEpoch = r.epoch
	seg.timesKnown = true
	seg.createdMs = r.dir.nowMs()
	if err := r.loadAborts(); err != nil {
		return err
	}
	if err := r.truncateFile(fileSize); err != nil {
		return err
	}

	// Complete the indexes. If there was no disk space for them, the last segment keeps its entries in memory.
	if r.x == nil {
		if r.next >= 0 {
			seg.pendingEntries = nil // the first lookup that finds disk space rebuilds the indexes
		}
		return nil
	}
	// End the time index with the largest timestamp, as sealing does. The last segment needs this entry too, because it
	// may get no further append before the next clean shutdown.
	if err := r.x.addLargestTimestamp(seg); err != nil {
		r.dir.log.Warn("failed to write the last time index entry", "file", seg.path, "err", err)
	}
	if err := r.sealIndexes(seg, r.x); err != nil {
		return err
	}
	seg.indexes.Store(r.x)
	if begin > 0 { // the old index files were kept, and their flush may have failed
		return r.rewriteIndexes()
	}
	return nil
}

// truncateFile makes the file end where the segment ends, which removes preallocated zeros and a torn write. After
// Log.Truncate it flushes the file at once. At startup it leaves the flush for later, but before the next append
// (recovery_sync.go).
func (r *segmentRecovery) truncateFile(fileSize int64) error {
	end := r.seg.size
	if r.seg.endsBad() {
		end = fileSize // a corrupt range at the end is kept
	}
	changed := end != fileSize || r.seg.nextOffset > r.recoveryPoint
	// After a crash, write the batches above the recovery point again, in case their flush had failed. If the file is not
	// truncated below, rewrite also sets its size again.
	if r.mustRewrite() {
		if err := r.rewrite(end == fileSize); err != nil {
			return err
		}
	} else if !changed {
		return nil
	}
	if end < fileSize {
		if err := r.dir.disk.Truncate(r.scan.Fd(), end); err != nil {
			return fmt.Errorf("truncate to %d: %w", end, err)
		}
	}
	if !r.afterTruncation {
		r.seg.unsynced = true // see recovery_sync.go
		r.pending.modified = r.pending.modified || changed
		return nil
	}
	if err := r.dir.disk.Fsync(r.scan.Fd()); err != nil {
		return fmt.Errorf("fsync: %w", err)
	}
	return nil
}

// openIndexes opens the trusted part of the indexes, or creates new ones. It returns the position and offset from which
// the segment must be scanned.
func (r *segmentRecovery) openIndexes(fileSize int64) (pos, least int64, err error) {
	seg := r.seg
	// Size the offset index for the most entries that a file of this size can need. An entry has 8 bytes.
	entries := fileSize/r.cfg.IndexStride() + 2
	bytes := min(int(entries*8), maxIndexBytes(&r.cfg))
	// An unreadable first batch is left for readers to report.
	if first, err := r.scan.BatchAt(0, seg.baseOffset, math.MinInt32, false); err == nil && first != nil {
		seg.firstTimestamp = first.MaxTimestamp()
	}
	if x, err := reopenIndexes(seg.path, seg.baseOffset, bytes); err == nil {
		if pos, least, ok := r.lastTrustedEntry(x); ok {
			r.x = x
			return pos, least, nil
		}
		if x.offsets.Entries() == 0 && x.times.Entries() == 0 {
			r.x = x // the indexes of a small log are empty, so they cannot be wrong
			return 0, seg.baseOffset, nil
		}
		x.release()
	}
	if r.dir.canRebuildIndexes(bytes) {
		r.x, err = createIndexes(seg.path, "", seg.baseOffset, bytes)
	} else if err = removeFiles(r.dir.disk, seg.path, offsetSuffix, timeSuffix); err == nil {
		err = unix.ENOSPC // the disk is nearly full, so do without indexes as if creating them had failed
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
func (r *segmentRecovery) lastTrustedEntry(x *indexes) (pos, least int64, ok bool) {
	seg := r.seg
	entry, at := x.offsets.Lookup(r.recoveryPoint - 1) // a batch's last offset and its position; at is 0 without an entry
	timeIndexLost := x.times.Entries() == 0 && seg.firstTimestamp >= 0
	if at == 0 || r.recoveryPoint <= seg.baseOffset || timeIndexLost {
		return 0, 0, false
	}
	b, err := r.scan.BatchAt(int64(at), seg.baseOffset, math.MinInt32, false)
	if err != nil || b == nil || b.LastOffset() != entry {
		return 0, 0, false
	}
	least = b.BaseOffset()
	if x.offsets.Truncate(entry+1) != nil || x.times.Truncate(entry+1) != nil {
		return 0, 0, false
	}
	if ts, offset, found := x.times.Last(); found {
		seg.maxTimestamp, seg.maxTimestampAt = ts, offset
	}
	// If both indexes end with the same batch, the time index is up to date. Otherwise it may lack its last entries.
	if seg.maxTimestampAt != entry {
		r.scanRecentTimestamps(x, int64(at))
	}
	return int64(at), least, true
}

// scanRecentTimestamps scans the timestampScanBytes before position at for a larger timestamp than the time index has,
// because that index may have reached the disk later than the offset index. It stops at anything it cannot read, which
// is left for readers to report.
func (r *segmentRecovery) scanRecentTimestamps(x *indexes, at int64) {
	seg := r.seg
	entry, from := x.offsets.LookupPosition(uint32(max(at, timestampScanBytes) - timestampScanBytes))
	for pos, least := int64(from), seg.baseOffset; pos < at; {
		b, err := r.scan.BatchAt(pos, least, math.MinInt32, true)
		if err != nil || b == nil || b.NextOffset() > r.recoveryPoint {
			return
		}
		atIndexEntry := pos == int64(from) && from > 0
		if atIndexEntry && b.LastOffset() != entry {
			return // the offset index is wrong
		}
		if seg.countTimestamp(b) {
			seg.timesAt = pos
		}
		pos, least = pos+int64(b.Size()), b.NextOffset()
	}
}

// walk accepts batches from pos on, and returns the position and offset at which the segment ends.
func (r *segmentRecovery) walk(pos, least, fileSize int64) (end, next int64, err error) {
	r.epoch = math.MinInt32 // the epoch of the first batch is checked like any other
	for pos < fileSize {
		// Read the header. The CRC is checked only for a batch that reaches the recovery point.
		b, err := r.scan.BatchAt(pos, least, r.epoch, false)
		if err != nil {
			return 0, 0, err
		}
		if b != nil && b.LastOffset() >= r.recoveryPoint {
			if b, err = r.scan.BatchAt(pos, least, r.epoch, true); err != nil {
				return 0, 0, err
			}
		}
		// A jump of the offset or the epoch may be real, or may be a corrupt header.
		if b != nil && r.hasGap(b, least) {
			if to, offset, wrong, err := r.checkGap(b, pos, least); err != nil {
				return 0, 0, err
			} else if wrong {
				r.recordCorrupt(badRange{From: pos, To: to, FromOffset: least, ToOffset: offset})
				pos, least = to, offset
				continue
			}
			if b, err = r.scan.BatchAt(pos, least, r.epoch, false); err != nil { // checkGap invalidated b
				return 0, 0, err
			}
		}
		if b != nil {
			pos, least = r.accept(b, pos)
			continue
		}
		// There is no valid batch at pos. Either the segment ends here, or the scan continues after a corrupt range.
		to, offset, found, err := r.classifyInvalid(pos, least, fileSize)
		if err != nil {
			return 0, 0, err
		}
		if !found {
			return pos, least, nil
		}
		r.recordCorrupt(badRange{From: pos, To: to, FromOffset: least, ToOffset: offset})
		pos, least = to, offset
	}
	gapIsLegal := r.next >= 0 && r.next <= r.gapsBelow // Kafka's compaction leaves gaps between segments
	if r.endsEarly(least) && !gapIsLegal {
		// Every batch in the file is valid, but the file is too short. Record the lost offsets as a corrupt range of one
		// byte beyond the end of the file, so that the segment still ends at the required offset.
		r.dir.log.Error("segment has lost records at its end; reads of these offsets will fail",
			"file", r.seg.path+logSuffix, "position", pos, "from_offset", least, "to_offset", r.requiredEnd())
		r.addBadRange(badRange{From: pos, To: pos + 1, FromOffset: least, ToOffset: r.requiredEnd()})
		return pos + 1, r.requiredEnd(), nil
	}
	return pos, least, nil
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
	r.seg.bad = append(r.seg.bad, b)
	r.replayAbortsFrom(b.FromOffset)
	r.seg.writeCorruptMarker(r.dir.disk)
	r.dir.stats.CorruptRanges.Add(1)
}

// hasGap reports whether a batch skips offsets or begins a new leader epoch. The CRC covers neither field.
func (r *segmentRecovery) hasGap(b batch.Batch, least int64) bool {
	return b.BaseOffset() != least || b.LeaderEpoch() > r.epoch
}

// These bound how far the leader epoch of the last batch may exceed the newest known one before it counts as corrupt.
const (
	// Below the recovery point, leader-epoch-checkpoint was flushed after the batch.
	maxEpochJump = 1000
	// Above it the file may be stale, and a new replica of an old partition skips many epochs. This many take ten years
	// at one election every five minutes.
	maxUnflushedEpochJump = 1 << 20
)

// plausibleEpoch reports whether the batch that ends before offset next can have this leader epoch.
func (r *segmentRecovery) plausibleEpoch(epoch int32, next int64) bool {
	known, limit := int64(r.epochs.Latest()), int64(maxEpochJump)
	if next > r.recoveryPoint {
		limit = maxUnflushedEpochJump
	}
	return known < 0 || int64(epoch) <= known+limit
}

// checkGap decides whether the header of b, a batch at pos for which hasGap is true, is corrupt. Accepting a corrupt
// offset or epoch would make all later batches look like a torn write. The header is corrupt if the following batch
// contradicts it or, when none follows, if its offset or epoch is impossible. In that case wrong is true, the corrupt
// range ends at position to, and offset is the first offset after it.
func (r *segmentRecovery) checkGap(b batch.Batch, pos, least int64) (to, offset int64, wrong bool, err error) {
	next, epoch := b.NextOffset(), b.LeaderEpoch()
	flipped := r.hasFlippedOffset(b, least)
	to, offset = pos+int64(b.Size()), least+int64(b.LastOffsetDelta())+1 // where b would end without the gap
	following, err := r.scan.BatchAt(to, least, r.epoch, true)           // invalidates b
	if err != nil {
		return 0, 0, false, err
	}
	if following == nil {
		overlapsNextSegment := r.next >= 0 && next > r.next
		flippedAtLogEnd := r.next < 0 && flipped
		wrong = overlapsNextSegment || flippedAtLogEnd || !r.plausibleEpoch(epoch, offset)
		return to, offset, wrong, nil
	}
	wrong = following.BaseOffset() < next || following.LeaderEpoch() < epoch
	return to, following.BaseOffset(), wrong, nil
}

// hasFlippedOffset reports whether a flipped bit is the likely cause of the gap before b. That requires that b ends above
// the recovery point, that its base offset differs from the expected one in a single bit, and that the gap has no other
// explanation. A real gap either ends at or below the log start offset, or comes from compaction and spans less than 2^31
// offsets.
func (r *segmentRecovery) hasFlippedOffset(b batch.Batch, least int64) bool {
	base := b.BaseOffset()
	oneBitDiffers := bits.OnesCount64(uint64(base^least)) == 1
	mayBeDeleted := base <= r.start
	mayBeCompacted := r.cfg.Compact && base-least <= math.MaxInt32
	return oneBitDiffers && b.NextOffset() > r.recoveryPoint && !mayBeDeleted && !mayBeCompacted
}

// requiredEnd returns the offset that this segment is known to have reached.
func (r *segmentRecovery) requiredEnd() int64 {
	if r.next >= 0 {
		return r.next
	}
	return max(r.recoveryPoint, r.replayedTo)
}

// endsEarly reports whether a segment that ends at offset least has lost records. It returns false if all missing records
// are below the log start offset, because an Async log may never have written records that were deleted.
func (r *segmentRecovery) endsEarly(least int64) bool {
	return least < r.requiredEnd() && r.start < r.requiredEnd()
}

// classifyInvalid decides whether invalid data at pos is corruption or a torn write. If found is true, the data had been
// acknowledged and is corrupt up to position to, where the log continues with offset. Otherwise the log ends at pos.
//
// A write is at most maxWrite long unless it is a single batch, only one write is in flight, and its blocks may reach the
// disk in any order. Valid batches within that distance may therefore belong to the same unacknowledged write, and prove
// nothing. The data counts as corrupt in three cases:
//
//   - The segment is known to have reached a later offset.
//   - A valid batch lies further away than one write, so the write at pos had completed.
//   - The invalid batch is intact except for one bit (wasComplete).
func (r *segmentRecovery) classifyInvalid(pos, least, fileSize int64) (to, offset int64, found bool, err error) {
	if err := refuseOldMessage(r.scan, r.seg.path+logSuffix, pos); err != nil {
		return 0, 0, false, err
	}
	// Search for the next valid batch. If there is one, later is true and at is its position. Otherwise zeros tells
	// whether the rest of the file has only zeros.
	at, later, zeros, err := r.scan.Next(pos+1, least, r.epoch)
	if err != nil {
		return 0, 0, false, err
	}
	if later {
		b, err := r.scan.BatchAt(at, least, r.epoch, false)
		if err != nil {
			return 0, 0, false, err
		}
		offset := b.BaseOffset()
		far := at-pos > maxWrite+blockSize
		// endsEarly ignores records below the log start offset. If the invalid data holds only such records and begins
		// below requiredEnd, treat it as corrupt too, so that the valid batches after it are kept. The invalid data must
		// not include the log start offset: that batch may begin below the recovery point and yet have been written after
		// it.
		deletedRangeWasOnDisk := least < r.requiredEnd() && offset <= r.start
		wasOnDisk := r.endsEarly(least) || deletedRangeWasOnDisk
		// The next valid batch is near. Look for another one beyond the reach of a single write.
		if !far && !wasOnDisk {
			if _, far, _, err = r.scan.Next(pos+maxWrite+blockSize, offset, r.epoch); err != nil {
				return 0, 0, false, err
			}
		}
		if wasOnDisk || far {
			return at, offset, true, nil
		}
		_, found, err = r.wasComplete(pos, least)
		return at, offset, found, err
	}
	// No valid batch follows, so a corrupt range reaches to the end of the file.
	if r.endsEarly(least) {
		return fileSize, r.requiredEnd(), true, nil
	}
	if zeros { // the normal end of a preallocated file
		return 0, 0, false, nil
	}
	offset, found, err = r.wasComplete(pos, least)
	return fileSize, offset, found, err
}

// wasComplete reports whether the invalid batch at pos was written completely and has only a flipped bit. If so, it returns the
// offset after the batch. Otherwise the log ends at pos, and is marked as damaged unless an incomplete write explains the batch.
func (r *segmentRecovery) wasComplete(pos, least int64) (next int64, complete bool, err error) {
	cause, next, err := r.scan.Diagnose(pos, least)
	switch {
	case err != nil:
		return 0, false, err
	case cause == scan.FlippedBit && next > least:
		return next, true, nil
	case cause == scan.Changed: // all sectors of the batch were written, so a torn write does not explain it
		r.dir.log.Error("truncating a corrupt batch at the end of the log; its records and later ones may have been acknowledged",
			"file", r.seg.path+logSuffix, "position", pos, "offset", least)
		r.noteDamage(max(least, r.start))
		r.dir.saveDamage() // now, because the truncation removes the evidence
	default:
		r.dir.log.Warn("truncating an incomplete write at the end of the log", "file", r.seg.path+logSuffix, "position", pos, "offset", least)
	}
	return 0, false, nil
}

// accept adds a batch to the segment and returns the position and offset after it.
func (r *segmentRecovery) accept(b batch.Batch, pos int64) (next, least int64) {
	seg := r.seg
	r.epoch = b.LeaderEpoch()
	last := b.LastOffset()
	if last >= r.recoveryPoint {
		r.markForRewrite(pos, pos+int64(b.Size()))
		// Above the recovery point, the transaction index may lack this marker.
		if b.IsControl() {
			r.replayAbortsFrom(b.BaseOffset())
		}
	}
	if seg.countTimestamp(b) {
		seg.timesAt = pos
	}
	// addIndexEntry finds the indexes in the segment. If r.x is nil, it collects the entries in seg.pendingEntries.
	seg.indexes.Store(r.x)
	seg.addIndexEntry(last, pos, b.Size(), r.cfg.IndexIntervalBytes)
	// Make the leader epochs agree with the batch. leader-epoch-checkpoint may predate a truncation, and then has newer
	// epochs that must be dropped. It may also be older than the batches, and then lacks this epoch.
	if last >= r.recoveryPoint && r.epoch >= 0 {
		r.epochs.DropNewer(r.epoch, last+1)
	}
	if e := b.LeaderEpoch(); last >= r.start && e > r.epochs.At(last) {
		r.epochs.Assign(e, b.BaseOffset())
	}
	return pos + int64(b.Size()), last + 1
}
