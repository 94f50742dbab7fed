package segment

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// segmentScrub is one verification of one segment.
type segmentScrub struct {
	seg     *segment
	scan    *scan.Scanner
	file    *file
	wait    func(n int64) bool
	onValid func(b batch.Batch, pos int64) // called with each valid batch

	size, nextOffset int64

	read    int64
	found   []badRange
	stopped bool // wait returned false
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
	f := newFile(fd, l.dir.files)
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
	scan, err := newScanner(fd, min(st.Size, size))
	if err != nil {
		f.Release()
		return nil, err
	}
	skipUnreadable(scan, wait)
	ignore := func(batch.Batch, int64) {}
	return &segmentScrub{seg: seg, scan: scan, file: f, wait: wait, onValid: ignore, size: size, nextOffset: next}, nil
}

// skipUnreadable makes the scanner skip unreadable blocks, until there are too many or wait returns false.
func skipUnreadable(s *scan.Scanner, wait func(n int64) bool) {
	unreadable := 0
	s.SkipUnreadable = func() bool {
		unreadable++
		return unreadable <= maxUnreadableBlocks && wait(blockSize)
	}
}

func (p *segmentScrub) close() {
	p.scan.Close()
	p.file.Release()
}

// walk checks the CRC of each batch, and collects the corrupt ranges in p.found.
func (p *segmentScrub) walk() error {
	pos, least := int64(0), p.seg.baseOffset
	var last struct{ pos, least, base int64 } // of the previous batch
	for pos < p.size {
		if bad, ok := p.seg.badAt(pos); ok && pos >= bad.from {
			pos, least = bad.to, bad.toOffset // known
			continue
		}
		b, err := p.validBatch(pos, least)
		if err == nil && b == nil {
			p.scan.Invalidate() // read it from the disk once more
			b, err = p.validBatch(pos, least)
		}
		if err == nil && b == nil && last.base > last.least { // the previous batch followed a gap
			if base, yes, err := p.previousMisplaced(pos, last.least, least); err != nil {
				return err
			} else if yes {
				p.found = append(p.found, badRange{from: last.pos, to: pos, fromOffset: last.least, toOffset: base})
				last.base, last.least, least = base, base, base
				continue
			}
		}
		if err != nil {
			return err
		}
		last.pos, last.least, last.base = pos, least, least
		if b != nil {
			last.base = b.BaseOffset()
			pos, least = pos+int64(b.Size()), b.NextOffset()
			p.onValid(b, last.pos)
		} else {
			if pos, least, err = p.resumeAfter(pos, least); err != nil {
				return err
			}
			p.found = append(p.found, badRange{from: last.pos, to: pos, fromOffset: last.least, toOffset: least})
		}
		p.read += pos - last.pos
		if !p.wait(pos - last.pos) {
			p.stopped = true
			return nil
		}
	}
	return nil
}

// validBatch returns the valid batch at pos, or nil if there is none.
func (p *segmentScrub) validBatch(pos, least int64) (batch.Batch, error) {
	b, err := p.scan.BatchAt(pos, least, math.MinInt32, true)
	if err != nil || b == nil || b.NextOffset() > p.nextOffset {
		return nil, err
	}
	return b, nil
}

// previousMisplaced reports whether the batch before pos has a corrupt base offset, a field that the CRC does not
// cover. That is the case if the batch at pos is valid and begins in [before, least), among the offsets that the
// previous batch skips or claims. offset is the base offset of the batch at pos.
func (p *segmentScrub) previousMisplaced(pos, before, least int64) (offset int64, yes bool, err error) {
	b, err := p.scan.BatchAt(pos, before, math.MinInt32, true)
	if err != nil || b == nil || b.BaseOffset() >= least {
		return 0, false, err
	}
	return b.BaseOffset(), true, nil
}

// resumeAfter returns the position and offset at which the log continues after a corrupt batch at pos.
func (p *segmentScrub) resumeAfter(pos, least int64) (next, offset int64, err error) {
	// Usually the length field is intact and leads to the next batch. Trying that first avoids searching the bytes in
	// between, where the value of a record could look like a batch.
	if h, err := p.scan.BatchAt(pos, least, math.MinInt32, false); err != nil {
		return 0, 0, err
	} else if h != nil {
		at := pos + int64(h.Size())
		if at == p.size {
			return p.size, p.nextOffset, nil
		}
		if b, err := p.scan.BatchAt(at, least, math.MinInt32, true); err != nil {
			return 0, 0, err
		} else if b != nil && b.NextOffset() <= p.nextOffset {
			return at, b.BaseOffset(), nil
		}
	}
	at, found, _, err := p.scan.Next(pos+1, least, math.MinInt32)
	if err != nil || !found {
		return p.size, p.nextOffset, err
	}
	b, err := p.scan.BatchAt(at, least, math.MinInt32, false)
	if err != nil || b == nil || b.NextOffset() > p.nextOffset {
		return p.size, p.nextOffset, err
	}
	return at, b.BaseOffset(), nil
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
// truncated or deleted during the scrub.
func (l *Log) publishCorruptRanges(seg *segment, size int64, found []badRange) bool {
	if len(found) == 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stillSealedLocked(seg, size) {
		return false
	}
	all := append(slices.Clone(seg.badRanges()), found...)
	slices.SortFunc(all, func(a, b badRange) int { return cmp.Compare(a.from, b.from) })
	seg.scrubbed.Store(&all)
	l.dir.stats.corruptRanges.Add(int64(len(found)))
	for _, b := range found {
		l.dir.log.Error("found a corrupt range in a segment; reads of its offsets will fail", "file", seg.path+logSuffix,
			"from", b.from, "to", b.to, "fromOffset", b.fromOffset, "toOffset", b.toOffset)
	}
	return true
}
