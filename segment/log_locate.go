package segment

import (
	"errors"
	"fmt"
	"runtime"
	"sort"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/pagecache"
)

// batchLocation is where a batch is.
type batchLocation struct {
	seg        *segment
	pos        int64
	size       int64 // of the batch, bytes
	base, last int64 // its offsets
}

// header is what a look-up reads of a batch.
const headerSize = batch.HeaderSize

// parseHeader reads the batch header h, found at pos, and says whether it can be one: everything but the CRC. Offsets
// must be at or above least.
func (s *segment) parseHeader(h []byte, pos, least, size int64) (batchLocation, bool) {
	b := batch.Batch(h)
	p := batchLocation{seg: s, pos: pos, size: int64(b.Length()) + batch.LogOverhead, base: b.BaseOffset(), last: b.LastOffset()}
	ok := b.Magic() == 2 && p.size >= headerSize && pos+p.size <= size && p.base >= least && p.last >= p.base
	return p, ok
}

// headerWindow is scratch memory for headers read from files.
type headerWindow struct{ b [16 << 10]byte }

var headerWindows = sync.Pool{New: func() any { return new(headerWindow) }}

// locate finds the batch that holds offset, or the first after it. The offset is below the end. ErrWouldBlock if
// block is false and a page is not in memory.
func (l *Log) locate(offset int64, block bool) (batchLocation, error) {
	l.mu.Lock()
	if err := l.readable(block); err != nil {
		l.mu.Unlock()
		return batchLocation{}, err
	}
	if m, ok := l.write.points.find(offset); ok {
		// The end of a write is where the next batch begins.
		if p, ok := l.headerInTail(m); ok {
			l.mu.Unlock()
			return p, nil
		}
	}
	if len(l.segments) == 0 || offset < l.segments[0].baseOffset { // retention was here since the caller looked at the start
		l.mu.Unlock()
		return batchLocation{}, ErrOffsetOutOfRange
	}
	seg := l.segments[l.segmentIndex(offset)]
	l.mu.Unlock()
	p, found, err := l.locateIn(seg, offset, block)
	if found || err != nil {
		return p, err
	}
	l.mu.Lock()
	next, size, legal := l.nextSegment(seg), seg.size, l.compaction.gapsBelow
	l.mu.Unlock()
	switch {
	case seg.replaced.Load():
		return batchLocation{}, errReplaced
	case next == nil:
		return batchLocation{}, ErrOffsetOutOfRange
	case next.baseOffset <= legal:
		return l.locate(next.baseOffset, block)
	}
	// Segments follow each other without a gap: this one was cut at the end of a batch, or one behind it is gone.
	return batchLocation{}, l.corrupt(seg, badRange{from: size, to: size, fromOffset: offset, toOffset: next.baseOffset})
}

// readable says why the log cannot be read now. It waits for a truncation if block says so. Under l.mu.
func (l *Log) readable(block bool) error {
	for l.truncating() && !l.lifecycle.closed() {
		if !block {
			return ErrWouldBlock
		}
		l.changed.Wait()
	}
	if l.lifecycle.closed() {
		return ErrClosed
	}
	return nil
}

// segmentIndex is the index of the last segment that begins at or before offset; 0 if none does. Under l.mu.
func (l *Log) segmentIndex(offset int64) int {
	i := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].baseOffset > offset })
	return max(i-1, 0)
}

// headerInTail reads the header of the batch that begins at m from memory; not if its file is damaged there, which is the search's to
// answer. Under l.mu.
func (l *Log) headerInTail(m mark) (batchLocation, bool) {
	seg, pos := m.seg, m.pos
	if seg.dropped {
		return batchLocation{}, false
	}
	if pos == seg.size {
		i := l.segmentIndex(m.offset)
		if seg = l.segments[i]; seg.baseOffset != m.offset {
			return batchLocation{}, false
		}
		pos = 0
	}
	if bad, ok := seg.badAt(pos); ok && pos >= bad.from {
		return batchLocation{}, false
	}
	var h [headerSize]byte
	if l.tail.copyOut(seg, pos, h[:]) < headerSize {
		return batchLocation{}, false
	}
	p, ok := seg.parseHeader(h[:], pos, m.offset, seg.size)
	return p, ok
}

// locateIn finds the first batch of seg whose last offset is at or above offset.
func (l *Log) locateIn(seg *segment, offset int64, block bool) (batchLocation, bool, error) {
	pos, least, checked := int64(0), seg.baseOffset, true
	x, err := l.indexesOf(seg, block)
	if err != nil {
		return batchLocation{}, false, err
	}
	if x != nil {
		entry, at, ok := x.offsets.TryLookup(offset, block)
		if !ok {
			return batchLocation{}, false, ErrWouldBlock
		}
		if at > 0 {
			pos, least, checked = int64(at), entry, false
		}
	}
	p, found, err := l.walkHeaders(seg, pos, least, offset, checked, block)
	if errors.Is(err, errBadIndex) {
		if !block {
			return batchLocation{}, false, ErrWouldBlock
		}
		l.indexIsBad(seg)
		p, found, err = l.walkHeaders(seg, 0, seg.baseOffset, offset, true, block)
	}
	return p, found, err
}

// errBadIndex: the batch at an index entry's position is not the entry's.
var errBadIndex = errors.New("index does not match log")

// walkHeaders walks headers from pos on. Unless checked, pos comes from an index entry, and the batch there must end with
// offset least.
func (l *Log) walkHeaders(seg *segment, pos, least, offset int64, checked, block bool) (batchLocation, bool, error) {
	w := headerWindows.Get().(*headerWindow)
	defer headerWindows.Put(w)
	from, have := int64(0), 0 // the window holds bytes [from, from+have)
	reach := len(w.b) / 4     // how much of the window is read
	for {
		if bad, ok := seg.badAt(pos); ok && pos >= bad.from {
			if offset < bad.toOffset {
				return batchLocation{}, false, l.corrupt(seg, bad)
			}
			pos, least, checked = bad.to, bad.toOffset, true // an index entry may point into it
		}
		var h []byte
		l.mu.Lock()
		size, end := seg.size, seg.nextOffset
		if pos >= size {
			l.mu.Unlock()
			return batchLocation{}, false, nil
		}
		var until int64
		more, written := 0, seg.written
		if n := l.tail.copyOut(seg, pos, w.b[:headerSize]); n == headerSize {
			h, have = w.b[:headerSize], 0
		} else if seg.hasJournalOnlyData() && pos+headerSize > written {
			err := l.restoreFromJournal(seg, block)
			l.mu.Unlock()
			if err != nil {
				return batchLocation{}, false, err
			}
			continue
		} else {
			// The slab that it begins in is being recycled: the file has all of it, or all that was in that slab.
			until = l.readableFromFile(seg, pos)
			if pos < written && written < until {
				until, more = written, l.tail.copyOut(seg, written, w.b[written-pos:headerSize]) // behind what is read
			}
		}
		l.mu.Unlock()
		if h == nil && (pos < from || pos+headerSize > from+int64(have)) {
			n, err := l.readHeaders(seg, w.b[:min(int64(reach), until-pos)], pos, written, block)
			if err != nil {
				return batchLocation{}, false, err
			}
			if n == int(until-pos) && n < headerSize {
				n += more
			}
			from, have = pos, n
			if n < headerSize {
				return batchLocation{}, false, l.corrupt(seg, badRange{from: pos, to: size, fromOffset: least, toOffset: seg.nextOffset})
			}
		}
		if h == nil {
			h = w.b[pos-from:][:headerSize]
		}
		p, ok := seg.parseHeader(h, pos, 0, size)
		ok = ok && p.last < end
		if !checked {
			if !ok || p.last != least {
				return batchLocation{}, false, errBadIndex
			}
			checked = true
		} else if !ok || p.base < least {
			return batchLocation{}, false, l.corrupt(seg, badRange{from: pos, to: size, fromOffset: least, toOffset: least})
		}
		if p.last >= offset {
			return p, true, nil
		}
		pos, least = pos+p.size, p.last+1
		if reach = len(w.b); p.size >= int64(reach) {
			reach = headerSize // there is no other header near the next
		}
	}
}

// readableFromFile is up to where bytes from pos on are certainly in the file: what is written. Under l.mu.
func (l *Log) readableFromFile(seg *segment, pos int64) int64 {
	return max(seg.written, min(pos+headerSize, seg.size))
}

func (l *Log) corrupt(seg *segment, b badRange) error {
	l.dir.stats.corruptReads.Add(1)
	if !seg.reported.Swap(true) {
		l.dir.scrubber.suspect(l, seg)
		l.dir.log.Error("read of a damaged range", "file", seg.path+logSuffix, "from", b.from, "to", b.to,
			"fromOffset", b.fromOffset, "toOffset", b.toOffset)
	}
	return fmt.Errorf("%w: %s bytes %d to %d (offset %d on)", ErrCorrupt, seg.path+logSuffix, b.from, b.to, b.fromOffset)
}

// readHeaders reads up to len(b) bytes of the file, of which the first written are; at least one unless the file ends.
func (l *Log) readHeaders(seg *segment, b []byte, pos, written int64, block bool) (int, error) {
	f, err := l.openToRead(seg, block)
	if err != nil {
		return 0, err
	}
	defer f.Release()
	f.markStable(written)
	n, err := 0, ErrWouldBlock
	if pagecache.Resident(f.fd, pos, pos+int64(len(b))) {
		n, err = f.pread(b, pos, false)
	}
	if block && (err != nil || n < min(len(b), headerSize)) {
		_ = f.Load(pos, len(b)) // the next read finds what is wrong
		n, err = f.pread(b, pos, true)
	}
	if errors.Is(err, unix.EIO) {
		l.dir.scrubber.suspect(l, seg)
	}
	if err == nil && !block && n < min(len(b), headerSize) {
		return 0, ErrWouldBlock // the rest of a header is on a page that is not there
	}
	return n, err
}

// explainOpenError says that a segment was deleted under a reader: to it the offset is out of range.
func (l *Log) explainOpenError(seg *segment, err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.lifecycle.closed():
		return ErrClosed
	case seg.replaced.Load():
		return errReplaced
	case seg.dropped:
		return ErrOffsetOutOfRange
	}
	return err
}

// pread reads at pos; with block false only what is in the page cache, else ErrWouldBlock.
func (f *file) pread(b []byte, pos int64, block bool) (int, error) {
	for {
		var n int
		var err error
		if block {
			n, err = unix.Pread(f.fd, b, pos)
		} else {
			n, err = preadNowait(f.fd, b, pos)
		}
		switch {
		case err == nil:
			return n, nil
		case errors.Is(err, unix.EINTR):
			continue
		case !block && errors.Is(err, unix.EAGAIN):
			return 0, ErrWouldBlock
		case !block && errors.Is(err, unix.EOPNOTSUPP):
			block = true // a file system in memory: nothing to wait for
			continue
		}
		return 0, fmt.Errorf("read %d bytes at %d: %w", len(b), pos, err)
	}
}

// preadNowait is preadv2 with RWF_NOWAIT, made directly because unix.Preadv2 builds iovecs on the heap.
func preadNowait(fd int, b []byte, pos int64) (int, error) {
	v := unix.Iovec{Base: &b[0], Len: uint64(len(b))}
	n, _, errno := unix.Syscall6(unix.SYS_PREADV2, uintptr(fd), uintptr(unsafe.Pointer(&v)), 1, uintptr(pos), 0, unix.RWF_NOWAIT)
	runtime.KeepAlive(&v)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
