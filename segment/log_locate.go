package segment

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/filecache"
)

// batchLocation is the position and the offsets of a batch.
type batchLocation struct {
	seg        *segment
	pos        int64
	size       int64 // of the batch, bytes
	base, last int64 // first and last offset
}

// end returns the boundary after the batch.
func (p batchLocation) end() mark { return mark{p.seg, p.pos + p.size, p.last + 1} }

// headerSize is how much of a batch a lookup reads.
const headerSize = batch.HeaderSize

// parseHeader parses the batch header h, which was found at pos in a segment of the given size. It reports whether the
// header is plausible and its base offset is not below least. It does not check the CRC.
func (s *segment) parseHeader(h []byte, pos, least, size int64) (batchLocation, bool) {
	b := batch.Batch(h)
	p := batchLocation{seg: s, pos: pos, size: int64(b.Length()) + batch.LogOverhead, base: b.BaseOffset(), last: b.LastOffset()}
	ok := b.Magic() == 2 && p.size >= headerSize && pos+p.size <= size && p.base >= least && p.last >= p.base
	return p, ok
}

// headerWindow is scratch memory for headers read from files.
type headerWindow struct{ b [16 << 10]byte }

var headerWindows = sync.Pool{New: func() any { return new(headerWindow) }}

// locate finds the batch that contains offset, or the first one after it. offset must be below the log end offset. If
// r.block is false, locate returns ErrWouldBlock instead of waiting for the disk.
func (r reader) locate(offset int64) (batchLocation, error) {
	l := r.log
	l.mu.Lock()
	if err := l.readable(r.block); err != nil {
		l.mu.Unlock()
		return batchLocation{}, err
	}
	if m, ok := l.write.points.find(offset); ok {
		// A recent write or read ended at this offset, so its position is known.
		if p, ok := r.headerInTail(m); ok {
			l.mu.Unlock()
			return p, nil
		}
	}
	if len(l.segments) == 0 || offset < l.segments[0].baseOffset { // retention has deleted it in the meantime
		l.mu.Unlock()
		return batchLocation{}, ErrOffsetOutOfRange
	}
	seg := l.segments.at(offset)
	l.mu.Unlock()
	p, found, err := r.locateIn(seg, offset)
	if found || err != nil {
		return p, err
	}
	l.mu.Lock()
	next := l.segments.after(seg)
	size := seg.size
	gapsBelow := l.compaction.gapsBelow
	l.mu.Unlock()
	switch {
	case seg.replaced.Load():
		return batchLocation{}, errReplaced
	case next == nil:
		return batchLocation{}, ErrOffsetOutOfRange
	case next.baseOffset <= gapsBelow: // Kafka's compaction may have left this gap
		return r.locate(next.baseOffset)
	}
	// Segments have no gaps between them, so this one was truncated at a batch boundary, or the next one is missing.
	return batchLocation{}, l.integrity.corrupt(seg, badRange{From: size, To: size, FromOffset: offset, ToOffset: next.baseOffset})
}

// readable returns the reason why the log cannot be read, or nil. If block is set, it waits for a truncation to end.
// Log.mu must be held.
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

// headerInTail parses the header of the batch at m from the tail slabs. It fails if the header is not in memory, or if
// the file is corrupt there, which the full lookup then reports. Log.mu must be held.
func (r reader) headerInTail(m mark) (batchLocation, bool) {
	seg, pos := m.seg, m.pos
	if seg.dropped {
		return batchLocation{}, false
	}
	if pos == seg.size {
		i := r.log.segments.index(m.offset)
		if seg = r.log.segments[i]; seg.baseOffset != m.offset {
			return batchLocation{}, false
		}
		pos = 0
	}
	if bad, ok := seg.badAt(pos); ok && pos >= bad.From {
		return batchLocation{}, false
	}
	var h [headerSize]byte
	if r.log.tail.copyOut(seg, pos, h[:]) < headerSize {
		return batchLocation{}, false
	}
	p, ok := seg.parseHeader(h[:], pos, m.offset, seg.size)
	return p, ok
}

// locateIn finds the first batch of seg whose last offset is at or above offset.
func (r reader) locateIn(seg *segment, offset int64) (batchLocation, bool, error) {
	fromStart := headerWalk{seg: seg, least: seg.baseOffset, wanted: offset, checked: true}
	walk := fromStart
	reached := func(p batchLocation) bool { return p.last >= offset }
	x, err := r.log.indexesOf(seg, r.block)
	if err != nil {
		return batchLocation{}, false, err
	}
	if x != nil {
		entry, at, ok := x.offsets.TryLookup(offset, r.block)
		if !ok {
			return batchLocation{}, false, ErrWouldBlock
		}
		if at > 0 {
			walk.pos, walk.least = int64(at), entry
			walk.checked = false
		}
	}
	p, found, err := r.walkHeaders(walk, reached)
	if errors.Is(err, errBadIndex) {
		if !r.block {
			return batchLocation{}, false, ErrWouldBlock
		}
		r.log.rebuildBadIndexes(seg)
		p, found, err = r.walkHeaders(fromStart, reached)
	}
	return p, found, err
}

// errBadIndex means that an index entry does not match the batch at its position.
var errBadIndex = errors.New("index does not match log")

// headerWalk says where and how walkHeaders begins.
type headerWalk struct {
	seg    *segment
	pos    int64
	least  int64 // the lowest offset that the batch at pos may have
	wanted int64 // corrupt ranges below this offset are skipped; any other is an error
	// checked is false if pos comes from an index entry. The batch there must then end at offset least.
	checked bool
}

// walkHeaders follows batch headers to the first batch for which done returns true.
func (r reader) walkHeaders(walk headerWalk, done func(batchLocation) bool) (batchLocation, bool, error) {
	l := r.log
	seg, pos, least, checked := walk.seg, walk.pos, walk.least, walk.checked
	w := headerWindows.Get().(*headerWindow)
	defer headerWindows.Put(w)
	from, have := int64(0), 0 // the window holds bytes [from, from+have)
	reach := len(w.b) / 4     // how much of the window is read
	for {
		if bad, ok := seg.badAt(pos); ok && pos >= bad.From {
			if walk.wanted < bad.ToOffset {
				return batchLocation{}, false, l.integrity.corrupt(seg, bad)
			}
			pos, least = bad.To, bad.ToOffset
			checked = true // pos no longer comes from an index entry, which may have pointed into the range
		}
		var h []byte
		l.mu.Lock()
		size, end := seg.size, seg.nextOffset
		if !checked && pos+headerSize > size {
			l.mu.Unlock()
			return batchLocation{}, false, errBadIndex
		}
		if pos >= size {
			l.mu.Unlock()
			return batchLocation{}, false, nil
		}
		var until int64 // the file is read up to this position at most
		fromSlab := 0   // bytes at the end of the header that were copied from a slab
		written := seg.written
		if n := l.tail.copyOut(seg, pos, w.b[:headerSize]); n == headerSize {
			h = w.b[:headerSize]
			have = 0 // the copy has overwritten the window
		} else {
			// The header begins in a slab that was evicted. The file has the part that was in that slab; any rest is in
			// the next slab.
			until = max(written, min(pos+headerSize, size))
			if pos < written && written < until {
				until = written
				fromSlab = l.tail.copyOut(seg, written, w.b[written-pos:headerSize])
			}
		}
		l.mu.Unlock()
		inWindow := from <= pos && pos+headerSize <= from+int64(have)
		if h == nil && !inWindow {
			n, err := r.readHeaders(seg, w.b[:min(int64(reach), until-pos)], pos, written)
			if err != nil {
				return batchLocation{}, false, err
			}
			if n == int(until-pos) && n < headerSize {
				n += fromSlab
			}
			from, have = pos, n
			if n < headerSize {
				rest := badRange{From: pos, To: size, FromOffset: least, ToOffset: end}
				return batchLocation{}, false, l.integrity.corrupt(seg, rest)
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
			return batchLocation{}, false, l.integrity.corrupt(seg, badRange{From: pos, To: size, FromOffset: least, ToOffset: least})
		}
		if done(p) {
			return p, true, nil
		}
		pos, least = pos+p.size, p.last+1
		if reach = len(w.b); p.size >= int64(reach) {
			reach = headerSize // batches are large, so read only their headers
		}
	}
}

// readHeaders reads up to len(b) bytes at pos from the segment's file. The file no longer changes below the position written.
// readHeaders reads at least one byte unless the file ends.
func (r reader) readHeaders(seg *segment, b []byte, pos, written int64) (int, error) {
	f, err := r.openToRead(seg)
	if err != nil {
		return 0, err
	}
	defer f.Release()
	f.MarkStable(written)
	n, err := f.ReadAtLeast(b, pos, min(len(b), headerSize), r.block)
	if errors.Is(err, filecache.ErrNotCached) {
		return 0, ErrWouldBlock
	}
	if errors.Is(err, unix.EIO) {
		r.log.dir.scrubber.suspect(r.log, seg)
	}
	return n, err
}

// explainOpenError translates an error from opening the files of a segment that was closed, replaced or deleted.
func (l *Log) explainOpenError(seg *segment, err error) error {
	l.checkDirectoryExists(err)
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
