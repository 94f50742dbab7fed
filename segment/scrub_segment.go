package segment

import (
	"fmt"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/scan"
	"millrace/segment/vfs"
)

// segmentScrub is one reading of one segment.
type segmentScrub struct {
	seg  *segment
	scan *scan.Scanner
	file *file
	wait func(n int64) bool
	good func(b batch.Batch, pos int64) // called with each good batch

	size, nextOffset int64

	read    int64
	found   []badRange
	stopped bool // by wait
}

// openScrub opens a sealed segment for reading past the page cache; nil if it is not sealed, or no longer there.
func (l *Log) openScrub(seg *segment, wait func(int64) bool) (*segmentScrub, error) {
	l.mu.Lock()
	path, size, next := seg.path+logSuffix, seg.size, seg.nextOffset
	l.mu.Unlock()
	if !l.stillSealed(seg, size) {
		return nil, nil
	}
	seg.openMu.Lock() // while it takes the place of others, the name is still that of an old one
	fd, err := -1, seg.nameless()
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
	// The name may belong to a successor by now; then this segment was taken out of its log before.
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
	return &segmentScrub{seg: seg, scan: scan, file: f, wait: wait, good: ignore, size: size, nextOffset: next}, nil
}

// skipUnreadable has the scanner go on behind blocks that cannot be read, unless there are too many or wait says no.
func skipUnreadable(s *scan.Scanner, wait func(n int64) bool) {
	unreadable := 0
	s.SkipUnreadable = func() bool {
		unreadable++
		return unreadable <= mostUnreadable && wait(blockSize)
	}
}

func (p *segmentScrub) close() {
	p.scan.Close()
	p.file.Release()
}

// walk holds each batch against its CRC.
func (p *segmentScrub) walk() error {
	pos, least := int64(0), p.seg.baseOffset
	var last struct{ pos, least, base int64 } // of the batch before
	for pos < p.size {
		if bad, ok := p.seg.badAt(pos); ok && pos >= bad.from {
			pos, least = bad.to, bad.toOffset // known
			continue
		}
		b, err := p.valid(pos, least)
		if err == nil && b == nil {
			p.scan.Invalidate() // once more from the disk
			b, err = p.valid(pos, least)
		}
		if err == nil && b == nil && last.base > last.least { // else that one is where it belongs
			if base, yes, err := p.misplaced(pos, last.least, least); err != nil {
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
			p.good(b, last.pos)
		} else {
			if pos, least, err = p.behind(pos, least); err != nil {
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

// valid returns the good batch at pos, nil if there is none.
func (p *segmentScrub) valid(pos, least int64) (batch.Batch, error) {
	b, err := p.scan.BatchAt(pos, least, math.MinInt32, true)
	if err != nil || b == nil || b.NextOffset() > p.nextOffset {
		return nil, err
	}
	return b, nil
}

// misplaced says whether the batch before pos has another's base offset, which the CRC does not cover: the one at pos is good,
// and has offsets that are free, from before on, but that one claims them. offset is where the one at pos begins.
func (p *segmentScrub) misplaced(pos, before, least int64) (offset int64, yes bool, err error) {
	b, err := p.scan.BatchAt(pos, before, math.MinInt32, true)
	if err != nil || b == nil || b.BaseOffset() >= least {
		return 0, false, err
	}
	return b.BaseOffset(), true, nil
}

// behind finds where the log goes on behind a damaged batch at pos.
func (p *segmentScrub) behind(pos, least int64) (next, offset int64, err error) {
	// Mostly the length is good, and the next batch where it says. What lies between is not looked at then: the value of a
	// record may look like a batch.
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

// endSuspect ends the log's last segment if it is seg, and says that there is nothing to wait for: it is sealed, or gone, or
// cannot be.
func (l *Log) endSuspect(seg *segment) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if seg.sealed() || seg.dropped || !l.canMaintain() {
		return true
	}
	if seg.rolled() || seg.rebuildingIndex || l.compaction.swapping {
		return false
	}
	return seg.size == 0 || l.rollExpired(seg, l.dir.nowMs()) != nil
}

// stillSealed says that a segment is part of the log, and is what it was.
func (l *Log) stillSealed(seg *segment, size int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stillSealedLocked(seg, size)
}

func (l *Log) stillSealedLocked(seg *segment, size int64) bool {
	return l.canModify() && !seg.dropped && seg.sealed() && seg.size == size && slices.Contains(l.segments, seg)
}

// publishBad makes damaged ranges known to readers. What was truncated or deleted while it was read says nothing: false.
func (l *Log) publishBad(seg *segment, size int64, found []badRange) bool {
	if len(found) == 0 {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.stillSealedLocked(seg, size) {
		return false
	}
	all := append(slices.Clone(seg.badRanges()), found...)
	slices.SortFunc(all, func(a, b badRange) int { return int(min(max(a.from-b.from, -1), 1)) })
	seg.scrubbed.Store(&all)
	l.dir.stats.corruptRanges.Add(int64(len(found)))
	for _, b := range found {
		l.dir.log.Error("damage found; the range is kept and answers an error", "file", seg.path+logSuffix,
			"from", b.from, "to", b.to, "fromOffset", b.fromOffset, "toOffset", b.toOffset)
	}
	return true
}
