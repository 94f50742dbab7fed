package segment

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// segmentScrub is one verification of one segment by the scrubber (scrub.go), which rereads segments in the background to find
// corruption. The segment must be sealed: rolled, synced and no longer appended to.
//
// A scrub reads the file without Log.mu, so retention, compaction or a truncation may remove or change the segment at any
// time. The scrub therefore remembers the segment's size. Before it relies on the file or reports a result, it checks that the
// segment is unchanged (Log.hasSealedSegment). It takes Log.mu only through the methods of Log in this file.
type segmentScrub struct {
	log  *Log
	seg  *segment
	size int64 // of seg when the scrub began

	*scan.Verifier // reads the file and collects the corrupt ranges; set by open
}

// open opens the segment for reading, with direct I/O if the log dir uses that. It returns false if the segment is not
// sealed or no longer in the log. If it returns true, the caller must close p.Scanner.
//
// throttle limits the rate of the scrub. The Verifier calls it with the number of bytes read, and stops if it returns false.
func (p *segmentScrub) open(throttle func(int64) bool) (bool, error) {
	l, seg := p.log, p.seg
	path, size, nextOffset := l.segmentExtent(seg)
	p.size = size
	if !l.hasSealedSegment(seg, size) {
		return false, nil
	}
	seg.openMu.Lock() // waits until compaction has finished renaming the segment's files
	fd := -1
	err := seg.checkPathValid()
	if err == nil {
		fd, err = vfs.Open(path, unix.O_RDONLY|l.dir.directFlag)
	}
	seg.openMu.Unlock()
	if err != nil {
		if !l.hasSealedSegment(seg, size) { // the segment was removed meanwhile, so the error is expected
			return false, nil
		}
		return false, err
	}
	file := l.dir.files.Adopt(fd) // file.Release closes fd
	// Check that the opened file is this segment's. A segment leaves the log before a newer one can take its path, so the
	// file is the right one if the segment is still in the log.
	if !l.hasSealedSegment(seg, size) {
		file.Release()
		return false, nil
	}
	sc, err := newOwningScanner(fd, p.size, file.Release) // sc now owns the file; after an error the file is closed
	if err != nil {
		return false, err
	}
	scheduleReads(sc, l.dir.Device().scrubs) // each read waits its turn as background work of the disk
	p.Verifier = &scan.Verifier{
		Scanner: sc, Size: p.size, BaseOffset: seg.baseOffset, NextOffset: nextOffset, Known: seg.badRanges(), Pace: throttle,
	}
	// No CRC covers a batch's leader epoch, so compare it with the log's epochs. A contradiction counts as corruption only
	// if the log has other replicas, which can repair the batch. Without them, a batch with a wrong epoch is better than none.
	if l.replicated.Load() {
		p.Accept = l.hasExpectedEpoch
	}
	return true, nil
}

// sealedSegments returns the sealed segments that are not empty.
func (l *Log) sealedSegments() (out []*segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seg := range l.segments {
		if seg.sealed() && seg.size > 0 {
			out = append(out, seg)
		}
	}
	return out
}

// segmentExtent returns the file of a segment, and the position and offset at which it ends.
func (l *Log) segmentExtent(seg *segment) (path string, size, nextOffset int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return seg.path + logSuffix, seg.size, seg.nextOffset
}

// rollIfActive rolls the segment if it is the active one, because only a sealed segment can be scrubbed. It reports whether
// there is nothing more to wait for: the segment is sealed, is gone, or cannot be rolled. Otherwise the caller must try again.
func (l *Log) rollIfActive(seg *segment) (doneWaiting bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp() // another roll may be in progress
	if seg.sealed() || seg.dropped || !l.canMaintain() {
		return true
	}
	// Sealing is under way, or an index rebuild, retention, compaction or the repair of a corrupt range is running.
	if seg.rolled() || seg.rebuildingIndex || l.swapping {
		return false
	}
	if seg.size == 0 {
		return true // an empty segment cannot be rolled
	}
	// The segment has not expired. rollExpired is used nevertheless, because it can roll even on a full disk.
	if err := l.roller.rollExpired(seg, l.dir.nowMs()); err != nil {
		return true
	}
	return false // the segment is not sealed yet
}

// hasSealedSegment reports whether seg is still a sealed segment of the log and has the given size. It returns false while
// the log is being truncated, and once the log is closed.
func (l *Log) hasSealedSegment(seg *segment, size int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasSealedSegmentLocked(seg, size)
}

func (l *Log) hasSealedSegmentLocked(seg *segment, size int64) bool {
	return l.canModify() && !seg.dropped && seg.sealed() && seg.size == size && slices.Contains(l.segments, seg)
}

// markCorrupt makes the corrupt ranges that a scrub has found known to readers. size is the segment's size when the scrub
// began. If the segment was truncated, deleted or lost during the scrub, markCorrupt discards the ranges and returns
// false.
func (l *Log) markCorrupt(seg *segment, size int64, found []badRange) bool {
	if len(found) == 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.hasSealedSegmentLocked(seg, size) || seg.openFailure.Load() != nil {
		return false
	}
	seg.addBadRanges(found...)
	l.integrity.noteCorruption()
	l.dir.stats.CorruptRanges.Add(int64(len(found)))
	for _, b := range found {
		l.dir.log.Error("found a corrupt range in a segment; reads of its offsets will fail", "file", seg.path+logSuffix,
			"from", b.From, "to", b.To, "from_offset", b.FromOffset, "to_offset", b.ToOffset)
	}
	return true
}

// corruptMarkerSuffix names an empty file beside a segment that has a corrupt range. Startup trusts all data below the
// recovery point, so without the marker clients would be sent the corrupt bytes, which crash some of them. The first read of
// a marked segment requests a scrub. Until that scrub has run, each read returns one batch, whose CRC has been checked.
const corruptMarkerSuffix = ".damaged"

// writeCorruptMarker creates the marker file. It ignores errors, since the disk may be full.
func (s *segment) writeCorruptMarker(disk Disk) {
	if fd, err := disk.Open(s.path+corruptMarkerSuffix, unix.O_WRONLY|unix.O_CREAT); err == nil {
		unix.Close(fd)
	}
}

func (s *segment) hasCorruptMarker() bool {
	_, err := os.Lstat(s.path + corruptMarkerSuffix)
	return err == nil
}

// removeCorruptMarker removes the marker file of a segment that was deleted or is readable again.
func (s *segment) removeCorruptMarker(disk Disk) {
	_ = disk.Remove(s.path + corruptMarkerSuffix)
}
