package segment

import (
	"errors"
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/filecache"
	"millrace/segment/scan"
)

// largeRecoveryBytes is from how many bytes on a segment is recovered by one of the recovery threads, bytes.
const largeRecoveryBytes = 1 << 20

// segmentRecovery finds the end of one segment and rebuilds what is missing of its indexes.
type segmentRecovery struct {
	log           *Log
	seg           *segment
	recoveryPoint int64 // everything below this offset was on the disk: missing or damaged means corrupt
	next          int64 // base offset of the next segment if that, or one behind it, has batches; else -1
	read          int64 // bytes looked at
	// async: above the recovery point nothing was promised, and writes of any age may be missing. The log then ends where
	// the first one is.
	async bool

	scan  *scan.Scanner
	file  *filecache.File
	x     *indexes // nil if there is no space for them
	epoch int32
	// The batches between these positions may be in the page cache alone (recovery_redo.go).
	rewriteFrom, rewriteTo int64
}

func (r *segmentRecovery) run(fileSize int64) (err error) {
	if r.scan, r.file, err = r.log.scanFile(r.seg); err != nil {
		return err
	}
	defer r.file.Release()
	defer r.scan.Close()
	if err := refuseOldMessage(r.scan, r.seg.path+logSuffix, 0); err != nil { // before the indexes are replaced
		return err
	}
	pos, least, err := r.openIndexes(fileSize)
	if err != nil {
		return err
	}
	begin := pos
	if fileSize-pos > largeRecoveryBytes {
		r.log.dir.recoverySlots <- struct{}{}
		defer func() { <-r.log.dir.recoverySlots }()
	}
	pos, least, err = r.walk(pos, least, fileSize)
	if err != nil {
		return err
	}
	r.read = pos - begin
	seg := r.seg
	seg.size, seg.nextOffset = pos, least
	seg.timesKnown = true
	seg.createdMs = r.log.dir.nowMs()
	if err := r.loadAborts(); err != nil {
		return err
	}
	if err := r.truncateFile(fileSize); err != nil {
		return err
	}
	if r.x == nil {
		if r.hasSuccessor() {
			seg.pendingEntries = nil // the first look-up that finds space rebuilds them
		}
		return nil
	}
	// Also if nothing follows: nothing may be appended before the next clean stop.
	if seg.maxTimestamp >= 0 {
		if err := r.x.times.Append(seg.maxTimestamp, seg.maxTimestampAt); err != nil {
			r.log.dir.log.Warn("last entry of time index not written", "file", seg.path, "err", err)
		}
	}
	if err := r.log.sealIndexes(seg, r.x); err != nil {
		return err
	}
	seg.indexes.Store(r.x)
	if begin > 0 { // else they were made anew
		return r.rewriteIndexes()
	}
	return nil
}

// truncateFile makes the file end where the log ends, on the disk, before anything is appended again.
func (r *segmentRecovery) truncateFile(fileSize int64) error {
	end := r.seg.size
	if r.seg.endsBad() {
		end = fileSize // damage at the end is kept
	}
	changed := end != fileSize || r.seg.nextOffset > r.recoveryPoint
	if r.mustRewrite() {
		if err := r.rewrite(end == fileSize); err != nil {
			return err
		}
	} else if !changed {
		return nil
	}
	if end < fileSize {
		if err := r.log.dir.disk.Truncate(r.file.Fd, end); err != nil {
			return fmt.Errorf("truncate to %d: %w", end, err)
		}
	}
	if r.log.lifecycle == logRecovering {
		r.seg.unsynced = true // see recovery_sync.go
		r.log.recovery.modified = r.log.recovery.modified || changed
		return nil
	}
	if err := r.log.dir.disk.Fsync(r.file.Fd); err != nil {
		return fmt.Errorf("fsync: %w", err)
	}
	return nil
}

// openIndexes opens the indexes as far as they can be trusted and says from which position and offset on the log has to
// be read.
func (r *segmentRecovery) openIndexes(fileSize int64) (pos, least int64, err error) {
	seg := r.seg
	bytes := maxIndexBytes(&r.log.cfg)
	if entries := fileSize/r.log.cfg.IndexStride() + 2; entries*8 < int64(bytes) {
		bytes = int(entries * 8)
	}
	// If it cannot be read that is for readers to find.
	if first, err := r.scan.BatchAt(0, seg.baseOffset, math.MinInt32, false); err == nil && first != nil {
		seg.firstTimestamp, seg.baseEpoch = first.MaxTimestamp(), first.LeaderEpoch()
	}
	if x, err := reopenIndexes(seg.path, seg.baseOffset, bytes); err == nil {
		if pos, least, ok := r.lastTrustedEntry(x); ok {
			r.x = x
			return pos, least, nil
		}
		if x.offsets.Entries() == 0 && x.times.Entries() == 0 {
			r.x = x // of a small log: there is nothing in them to be distrusted
			return 0, seg.baseOffset, nil
		}
		x.offsets.Release()
		x.times.Release()
	}
	if r.log.dir.canRebuildIndexes(bytes) {
		r.x, err = createIndexes(seg.path, "", seg.baseOffset, bytes)
	} else if err = removeIndexes(r.log.dir.disk, seg.path); err == nil {
		err = unix.ENOSPC
	}
	if errors.Is(err, unix.ENOSPC) {
		// A full disk must not keep the log from being read: that is what an operator starts it for.
		r.log.dir.log.Warn("no space for an index; reads scan until it is rebuilt", "file", seg.path, "err", err)
	} else if err != nil {
		return 0, 0, err
	}
	return 0, seg.baseOffset, nil
}

// lastTrustedEntry finds the last entry below the recovery point, checks it against the log and drops those after it.
func (r *segmentRecovery) lastTrustedEntry(x *indexes) (pos, least int64, ok bool) {
	seg := r.seg
	entry, at := x.offsets.Lookup(r.recoveryPoint - 1)
	if at == 0 || r.recoveryPoint <= seg.baseOffset || x.times.Entries() == 0 && seg.firstTimestamp >= 0 {
		return 0, 0, false
	}
	b, err := r.scan.BatchAt(int64(at), seg.baseOffset, math.MinInt32, false)
	if err != nil || b == nil || b.LastOffset() != entry {
		return 0, 0, false
	}
	r.epoch = math.MinInt32 // that of the batch is to be looked at like any other
	least = b.BaseOffset()
	x.offsets.Truncate(entry + 1)
	x.times.Truncate(entry + 1)
	if ts, offset, found := x.times.Last(); found {
		seg.maxTimestamp, seg.maxTimestampAt = ts, offset
	}
	if seg.maxTimestampAt != entry { // else timestamps rise, and the time index goes as far as the other
		r.scanRecentTimestamps(x, int64(at))
	}
	return int64(at), least, true
}

// scanRecentTimestamps looks at the batches of the last timesWindow before position at for a timestamp that the time index does not have,
// though the offset index goes further. Whatever cannot be read ends it, and is left for readers to find.
func (r *segmentRecovery) scanRecentTimestamps(x *indexes, at int64) {
	seg := r.seg
	entry, from := x.offsets.LookupPosition(uint32(max(at, timestampScanBytes) - timestampScanBytes))
	for pos, least := int64(from), seg.baseOffset; pos < at; {
		b, err := r.scan.BatchAt(pos, least, math.MinInt32, true)
		if err != nil || b == nil || b.NextOffset() > r.recoveryPoint || pos == int64(from) && from > 0 && b.LastOffset() != entry {
			return
		}
		if seg.countTimestamp(b) {
			seg.timesAt = pos
		}
		pos, least = pos+int64(b.Size()), b.NextOffset()
	}
}

// walk accepts batches from pos on and returns where the log ends.
func (r *segmentRecovery) walk(pos, least, fileSize int64) (end, next int64, err error) {
	if r.x == nil || r.x.offsets.Entries() == 0 {
		r.epoch = math.MinInt32
	}
	for pos < fileSize {
		b, err := r.scan.BatchAt(pos, least, r.epoch, false)
		if err != nil {
			return 0, 0, err
		}
		if b != nil && b.LastOffset() >= r.recoveryPoint {
			if b, err = r.scan.BatchAt(pos, least, r.epoch, true); err != nil {
				return 0, 0, err
			}
		}
		if b != nil && r.hasGap(b, least) {
			if to, offset, wrong, err := r.checkGap(b, pos, least); err != nil {
				return 0, 0, err
			} else if wrong {
				r.recordCorrupt(badRange{pos, to, least, offset})
				pos, least = to, offset
				continue
			}
			if b, err = r.scan.BatchAt(pos, least, r.epoch, false); err != nil { // the window has moved on
				return 0, 0, err
			}
		}
		if b != nil {
			pos, least = r.accept(b, pos)
			continue
		}
		to, offset, found, err := r.classifyInvalid(pos, least, fileSize)
		if err != nil {
			return 0, 0, err
		}
		if !found {
			return pos, least, nil
		}
		r.recordCorrupt(badRange{pos, to, least, offset})
		pos, least = to, offset
	}
	if r.endsEarly(least) && !(r.next >= 0 && r.next <= r.log.compaction.gapsBelow) {
		// The file is whole as far as it goes and too short.
		r.log.dir.log.Error("log is shorter than it was", "file", r.seg.path+logSuffix, "position", pos, "offset", least, "was", r.requiredEnd())
		r.seg.bad = append(r.seg.bad, badRange{pos, pos + 1, least, r.requiredEnd()})
		r.log.writeCorruptMarker(r.seg)
		r.log.dir.stats.corruptRanges.Add(1)
		return pos + 1, r.requiredEnd(), nil
	}
	return pos, least, nil
}

func (r *segmentRecovery) recordCorrupt(b badRange) {
	r.log.dir.log.Error("log is damaged; the range is kept and answers an error", "file", r.seg.path+logSuffix,
		"from", b.From, "to", b.To, "fromOffset", b.FromOffset, "toOffset", b.ToOffset)
	r.seg.bad = append(r.seg.bad, b)
	r.log.writeCorruptMarker(r.seg)
	r.log.dir.stats.corruptRanges.Add(1)
}

// hasGap says that a batch has another offset or a later leader epoch than what is before it has one expect. The CRC covers neither.
func (r *segmentRecovery) hasGap(b batch.Batch, least int64) bool {
	return b.BaseOffset() != least || b.LeaderEpoch() > r.epoch
}

// maxEpochJump is more than the leader epochs between two records of a partition that nobody noted.
const maxEpochJump = 1000

// checkGap asks the batch behind one that leaps, b at pos, whether it goes on from there. If it goes on from what was before, the
// first one's header is wrong: with it everything behind would count as torn. Where nothing follows it is wrong if there
// is no way to such an offset or epoch.
func (r *segmentRecovery) checkGap(b batch.Batch, pos, least int64) (to, offset int64, wrong bool, err error) {
	next, epoch := b.NextOffset(), b.LeaderEpoch()
	to, offset = pos+int64(b.Size()), least+int64(b.LastOffsetDelta())+1
	behind, err := r.scan.BatchAt(to, least, r.epoch, true) // b is not valid any more
	if err != nil {
		return 0, 0, false, err
	}
	if behind == nil {
		// Above the recovery point any epoch is possible, because leader-epoch-checkpoint may not have been flushed.
		known := r.log.epochs.Latest()
		unknownEpoch := offset <= r.recoveryPoint && known >= 0 && int64(epoch) > int64(known)+maxEpochJump
		return to, offset, r.next >= 0 && next > r.next || unknownEpoch, nil
	}
	return to, behind.BaseOffset(), behind.BaseOffset() < next || behind.LeaderEpoch() < epoch, nil
}

// requiredEnd is the offset that this segment must reach.
func (r *segmentRecovery) requiredEnd() int64 {
	switch {
	case r.async:
		return r.recoveryPoint
	case r.next >= 0:
		return r.next
	}
	return max(r.recoveryPoint, r.log.recovery.replayedTo)
}

// endsEarly says that a segment without anything from offset least on is shorter than it was. What was deleted is not missed: an
// Async log may never have had it on the disk.
func (r *segmentRecovery) endsEarly(least int64) bool {
	return least < r.requiredEnd() && r.log.start.Load() < r.requiredEnd()
}

// hasSuccessor says that the log goes on in a later segment. Valid when the end of this one is known.
func (r *segmentRecovery) hasSuccessor() bool {
	return r.next >= 0 && (!r.async || r.seg.nextOffset >= r.next)
}

// classifyInvalid decides about a position where no valid batch begins. found: it was acknowledged and is damaged up
// to position to, where offset goes on. Else the log ends here.
//
// A write is at most maxWrite long unless it is one batch, only one is under way, and its blocks may reach the disk in
// any order. So valid batches within that distance may belong to the same write, never acknowledged; if there is one
// further away it was written after this was done.
func (r *segmentRecovery) classifyInvalid(pos, least, fileSize int64) (to, offset int64, found bool, err error) {
	if err := refuseOldMessage(r.scan, r.seg.path+logSuffix, pos); err != nil {
		return 0, 0, false, err
	}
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
		if !far && !r.async && least >= r.requiredEnd() {
			if _, far, _, err = r.scan.Next(pos+maxWrite+blockSize, offset, r.epoch); err != nil {
				return 0, 0, false, err
			}
		}
		if least < r.requiredEnd() || far && !r.async {
			return at, offset, true, nil
		}
		r.log.dir.log.Warn("torn write cut", "file", r.seg.path+logSuffix, "position", pos, "offset", least)
		return 0, 0, false, nil
	}
	if r.endsEarly(least) {
		return fileSize, r.requiredEnd(), true, nil
	}
	if !zeros {
		r.log.dir.log.Warn("torn write cut", "file", r.seg.path+logSuffix, "position", pos, "offset", least)
	}
	return 0, 0, false, nil
}

// accept takes in a batch and returns where the next one begins.
func (r *segmentRecovery) accept(b batch.Batch, pos int64) (next, least int64) {
	seg := r.seg
	r.epoch = b.LeaderEpoch()
	last := b.LastOffset()
	if last >= r.recoveryPoint {
		r.markForRewrite(pos, pos+int64(b.Size()))
		if b.IsControl() {
			r.log.recovery.replayAbortsFrom(b.BaseOffset())
		}
	}
	if seg.countTimestamp(b) {
		seg.timesAt = pos
	}
	seg.indexes.Store(r.x)
	seg.addIndexEntry(last, pos, b.Size(), r.log.cfg.IndexIntervalBytes)
	// The epochs on the disk may be older than the batches, also where a truncation took some of them back.
	if e := b.LeaderEpoch(); last >= r.log.start.Load() && e > r.log.epochs.At(last) {
		r.log.epochs.Assign(e, b.BaseOffset())
	}
	return pos + int64(b.Size()), last + 1
}
