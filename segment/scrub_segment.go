package segment

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/filecache"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// segmentScrub is one verification of one segment.
type segmentScrub struct {
	*scan.Verifier
	file *filecache.File
}

// openScrub opens a sealed segment for reading with direct I/O, if the log dir has it. It returns nil if the segment is
// not sealed or no longer in the log.
func (l *Log) openScrub(seg *segment, wait func(int64) bool) (*segmentScrub, error) {
	l.mu.Lock()
	path, size, next := seg.path+logSuffix, seg.size, seg.nextOffset
	l.mu.Unlock()
	if !l.stillSealed(seg, size) {
		return nil, nil
	}
	seg.openMu.Lock() // during a compaction swap the path still names the old file
	fd, err := -1, seg.checkPathValid()
	if err == nil {
		fd, err = vfs.Open(path, unix.O_RDONLY|l.dir.directFlag)
	}
	seg.openMu.Unlock()
	if err != nil {
		if !l.stillSealed(seg, size) {
			return nil, nil
		}
		return nil, err
	}
	f := l.dir.files.Adopt(fd)
	// If the path belongs to a newer segment by now, this one was removed from the log before that.
	if !l.stillSealed(seg, size) {
		f.Release()
		return nil, nil
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		f.Release()
		return nil, fmt.Errorf("stat: %w", err)
	}
	sc, err := newScanner(fd, min(st.Size, size))
	if err != nil {
		f.Release()
		return nil, err
	}
	v := &scan.Verifier{Scanner: sc, Size: size, BaseOffset: seg.baseOffset, NextOffset: next, Known: seg.badRanges(), Pace: wait}
	if l.replicated.Load() { // the only copy of a batch is better than none, even with a wrong epoch
		v.Accept = l.hasOwnEpoch
	}
	return &segmentScrub{file: f, Verifier: v}, nil
}

func (p *segmentScrub) close() {
	p.Scanner.Close()
	p.file.Release()
}

// endSuspect rolls seg if it is the active segment. It reports whether there is nothing more to wait for: the segment
// is sealed, is gone, or cannot be rolled.
func (l *Log) endSuspect(seg *segment) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.awaitFileOp()
	if seg.sealed() || seg.dropped || !l.canMaintain() {
		return true
	}
	if seg.rolled() || seg.rebuildingIndex || l.compaction.swapping {
		return false
	}
	return seg.size == 0 || l.rollExpired(seg, l.dir.nowMs()) != nil
}

// stillSealed reports whether seg is still a sealed segment of the log, with the given size.
func (l *Log) stillSealed(seg *segment, size int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stillSealedLocked(seg, size)
}

func (l *Log) stillSealedLocked(seg *segment, size int64) bool {
	return l.canModify() && !seg.dropped && seg.sealed() && seg.size == size && slices.Contains(l.segments, seg)
}

// publishCorruptRanges makes the ranges known to readers. It returns false, and discards them, if the segment was
// truncated, deleted or lost during the scrub.
func (l *Log) publishCorruptRanges(seg *segment, size int64, found []badRange) bool {
	if len(found) == 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stillSealedLocked(seg, size) || seg.openFailure.Load() != nil {
		return false
	}
	seg.addBadRanges(found...)
	l.noteCorruption()
	l.dir.stats.corruptRanges.Add(int64(len(found)))
	for _, b := range found {
		l.dir.log.Error("found a corrupt range in a segment; reads of its offsets will fail", "file", seg.path+logSuffix,
			"from", b.From, "to", b.To, "from_offset", b.FromOffset, "to_offset", b.ToOffset)
	}
	return true
}
