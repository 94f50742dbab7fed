package segment

import (
	"errors"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/filecache"
)

// This file finds the position of the batch that holds an offset. The offset index is sparse, so a lookup begins at the
// nearest index entry and follows batch headers from there. It takes each header from the tail slabs, the buffers that keep
// a log's newest bytes in memory, or else from the segment's file.
//
// Index entries and headers may be corrupt. A wrong index is rebuilt. An invalid header is reported with integrity.reportCorruptRead,
// which returns the error for the reader and requests a scrub: a check of the whole segment that finds its corrupt ranges.
//
// A reader holds Log.mu only for single steps. It gets errReplaced, and must start over, if compaction has replaced its
// segment.

// batchLocation is the position and the offsets of a batch.
type batchLocation struct {
	seg                    *segment
	pos                    int64
	size                   int64 // of the batch, bytes
	baseOffset, lastOffset int64 // first and last offset
}

// end returns the boundary after the batch. A mark is such a boundary: a segment, a position in it, and the offset there.
func (p batchLocation) end() mark { return mark{p.seg, p.pos + p.size, p.lastOffset + 1} }

// headerSize is how much of a batch a lookup reads.
const headerSize = batch.HeaderSize

// parseHeader parses the batch header h, which was found at pos in a segment of the given size. It reports whether the
// header is plausible and its base offset is not below minOffset. It does not check the CRC.
func (s *segment) parseHeader(h []byte, pos, minOffset, size int64) (batchLocation, bool) {
	b := batch.Batch(h)
	p := batchLocation{seg: s, pos: pos, size: int64(b.Length()) + batch.LogOverhead, baseOffset: b.BaseOffset(), lastOffset: b.LastOffset()}
	ok := b.Magic() == 2 && p.size >= headerSize && pos+p.size <= size && p.baseOffset >= minOffset && p.lastOffset >= p.baseOffset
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
	// The segment's batches end below offset, although the next segment begins above it. Find out why.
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
	case next.baseOffset <= gapsBelow: // Kafka's compaction may have left a gap here, so continue in the next segment
		return r.locate(next.baseOffset)
	}
	// Otherwise segments have no gaps between them, so this file was cut short at a batch boundary, or the next one is
	// missing. The corrupt range has offsets but no bytes.
	return batchLocation{}, l.integrity.reportCorruptRead(seg, badRange{From: size, To: size, FromOffset: offset, ToOffset: next.baseOffset})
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

// headerInTail parses the header of the batch that begins at start, taking it from the tail slabs. It returns false if the
// header is not in memory, or lies in a corrupt range. The caller then does a full lookup, which reports any corruption.
// Log.mu must be held.
func (r reader) headerInTail(start mark) (batchLocation, bool) {
	seg, pos := start.seg, start.pos
	if seg.dropped {
		return batchLocation{}, false
	}
	if pos == seg.size { // start is the end of its segment, so the batch can only be the first of the next one
		i := r.log.segments.index(start.offset)
		if seg = r.log.segments[i]; seg.baseOffset != start.offset {
			return batchLocation{}, false
		}
		pos = 0
	}
	if nextBad, ok := seg.badAt(pos); ok && pos >= nextBad.From { // badAt may also return a range after pos
		return batchLocation{}, false
	}
	var h [headerSize]byte
	if r.log.tail.copyOut(seg, pos, h[:]) < headerSize {
		return batchLocation{}, false
	}
	return seg.parseHeader(h[:], pos, start.offset, seg.size)
}

// locateIn finds the first batch of seg whose last offset is at or above offset, and reports whether there is one.
func (r reader) locateIn(seg *segment, offset int64) (batchLocation, bool, error) {
	fromStart := headerWalk{seg: seg, expectedOffset: seg.baseOffset, wantedOffset: offset, atKnownBoundary: true}
	walk := fromStart
	reached := func(p batchLocation) bool { return p.lastOffset >= offset }
	segIndexes, err := r.log.indexesOf(seg, r.block)
	if err != nil {
		return batchLocation{}, false, err
	}
	if segIndexes != nil {
		entryOffset, entryPos, ok := segIndexes.offsets.TryLookup(offset, r.block)
		if !ok {
			return batchLocation{}, false, ErrWouldBlock
		}
		if entryPos > 0 { // 0 means that the index has no entry at or below offset
			walk.pos, walk.expectedOffset = int64(entryPos), entryOffset
			walk.atKnownBoundary = false
		}
	}
	p, found, err := r.walkHeaders(walk, reached)
	if errors.Is(err, errBadIndex) {
		if !r.block {
			return batchLocation{}, false, ErrWouldBlock
		}
		// Repair the index for later lookups, and do this one without it.
		r.log.rebuildBadIndexes(seg)
		p, found, err = r.walkHeaders(fromStart, reached)
	}
	return p, found, err
}

// errBadIndex means that an index entry does not match the batch at its position.
var errBadIndex = errors.New("index does not match log")

// headerWalk says where walkHeaders begins. There are two kinds of beginning:
//
//   - If atKnownBoundary is true, a batch is known to begin at pos, and its base offset must be at least expectedOffset.
//     A header that does not match means that the segment is corrupt.
//   - Otherwise pos and expectedOffset come from an index entry, which may be wrong. The last offset of the batch must equal
//     expectedOffset. A header that does not match means errBadIndex.
type headerWalk struct {
	seg             *segment
	pos             int64
	expectedOffset  int64
	atKnownBoundary bool
	wantedOffset    int64 // corrupt ranges that end at or below this offset are skipped; any other is an error
}

// walkHeaders follows batch headers to the first batch for which done returns true, and returns that batch. It returns
// false if the segment ends first. A walk from an index entry fails with errBadIndex if its first header does not match the
// entry. Every later batch begins at a known boundary, so an invalid header there means that the segment is corrupt.
func (r reader) walkHeaders(walk headerWalk, done func(batchLocation) bool) (batchLocation, bool, error) {
	l := r.log
	seg, pos, atKnownBoundary := walk.seg, walk.pos, walk.atKnownBoundary
	expected := walk.expectedOffset // for the batch at pos; its meaning depends on atKnownBoundary, as in headerWalk
	window := headerWindows.Get().(*headerWindow)
	defer headerWindows.Put(window)
	cursor := headerCursor{seg: seg, window: window, readSize: len(window.b) / 4}
	for {
		// 1. If pos is in a known corrupt range, step over the range or fail. badAt may also return a range after pos.
		if bad, ok := seg.badAt(pos); ok && pos >= bad.From {
			if walk.wantedOffset < bad.ToOffset {
				return batchLocation{}, false, l.integrity.reportCorruptRead(seg, bad)
			}
			pos, expected = bad.To, bad.ToOffset
			atKnownBoundary = true // pos no longer comes from an index entry, which may have pointed into the range
		}

		// 2. Stop at the end of the segment.
		l.mu.Lock()
		size, endOffset := seg.size, seg.nextOffset
		if !atKnownBoundary && pos+headerSize > size { // the index entry points beyond the last header
			l.mu.Unlock()
			return batchLocation{}, false, errBadIndex
		}
		if pos >= size {
			l.mu.Unlock()
			return batchLocation{}, false, nil
		}

		// 3. Get the header from the tail slabs, or else from the file.
		header, remainder := cursor.fromTail(l, pos, size)
		l.mu.Unlock()
		if header == nil {
			var err error
			if header, err = cursor.fromFile(r, pos, remainder); err != nil {
				return batchLocation{}, false, err
			}
		}
		if header == nil { // the file ends inside the header
			rest := badRange{From: pos, To: size, FromOffset: expected, ToOffset: endOffset}
			return batchLocation{}, false, l.integrity.reportCorruptRead(seg, rest)
		}

		// 4. Check the header by itself, and then against expected.
		const anyOffset = 0
		found, ok := seg.parseHeader(header, pos, anyOffset, size)
		ok = ok && found.lastOffset < endOffset
		if !atKnownBoundary {
			if !ok || found.lastOffset != expected {
				return batchLocation{}, false, errBadIndex
			}
			atKnownBoundary = true
		} else if !ok || found.baseOffset < expected {
			// Which offsets are lost is not known until a scrub, so the corrupt range is reported without offsets.
			rest := badRange{From: pos, To: size, FromOffset: expected, ToOffset: expected}
			return batchLocation{}, false, l.integrity.reportCorruptRead(seg, rest)
		}

		// 5. Return the batch, or go on to the next one.
		if done(found) {
			return found, true, nil
		}
		pos, expected = pos+found.size, found.lastOffset+1
		cursor.adaptReadSize(found.size)
	}
}

// headerCursor gets the headers of one segment for walkHeaders, at rising positions. For each header, walkHeaders calls
// fromTail with Log.mu held. If that returns no header, it calls fromFile without the lock. Both return a slice of the
// window, which is valid until the next call.
type headerCursor struct {
	seg       *segment
	window    *headerWindow
	windowPos int64 // the position in the segment of the last read of the file
	windowLen int   // the bytes that the window holds from there on; later headers among them need no further read
	readSize  int   // how many bytes the next read of the file asks for
}

// fileRemainder tells fromFile how to read a header that was not wholly in the tail slabs.
type fileRemainder struct {
	writtenEnd    int64 // the segment's bytes below this position are in the file
	readEnd       int64 // the file is read up to this position at most
	bytesFromSlab int   // bytes at the end of the header that fromTail has already put in the window
}

// fromTail returns the header at pos if all of it is in the tail slabs. Otherwise it returns nil, and the argument for
// fromFile. size is the size of the segment. Log.mu must be held.
//
// A header may be split between the file and a slab. For example, if pos is 4076 and 4096 bytes are written, the file has only
// the first 20 bytes of the header. fromTail then copies the others to window.b[20:], and fromFile reads the 20 before them.
func (c *headerCursor) fromTail(l *Log, pos, size int64) ([]byte, fileRemainder) {
	writtenEnd := c.seg.written
	if n := l.tail.copyOut(c.seg, pos, c.window.b[:headerSize]); n == headerSize {
		c.windowLen = 0 // the copy has overwritten the window
		return c.window.b[:headerSize], fileRemainder{}
	}
	remainder := fileRemainder{writtenEnd: writtenEnd, readEnd: max(writtenEnd, min(pos+headerSize, size))}
	if isSplit := pos < writtenEnd && writtenEnd < remainder.readEnd; isSplit {
		remainder.readEnd = writtenEnd
		remainder.bytesFromSlab = l.tail.copyOut(c.seg, writtenEnd, c.window.b[writtenEnd-pos:headerSize])
	}
	return nil, remainder
}

// fromFile returns the header at pos, and reads the file unless the window has the header already. It returns nil and no
// error if the file ends inside the header.
func (c *headerCursor) fromFile(r reader, pos int64, remainder fileRemainder) ([]byte, error) {
	if inWindow := c.windowPos <= pos && pos+headerSize <= c.windowPos+int64(c.windowLen); !inWindow {
		available := remainder.readEnd - pos
		n, err := r.readHeaders(c.seg, c.window.b[:min(int64(c.readSize), available)], pos, remainder.writtenEnd)
		if err != nil {
			return nil, err
		}
		if n == int(available) && n < headerSize { // the read has reached the part of a split header that fromTail copied
			n += remainder.bytesFromSlab
		}
		c.windowPos, c.windowLen = pos, n
		if n < headerSize {
			return nil, nil
		}
	}
	return c.window.b[pos-c.windowPos:][:headerSize], nil
}

// adaptReadSize chooses the size of the next read of the file from the size of the last batch.
func (c *headerCursor) adaptReadSize(batchBytes int64) {
	if batchBytes >= int64(len(c.window.b)) {
		c.readSize = headerSize // batches are large, so read only their headers
	} else {
		c.readSize = len(c.window.b)
	}
}

// readHeaders reads up to len(b) bytes at pos from the segment's file, and at least one header's worth unless b or the
// file is shorter. The argument written is a position below which the file no longer changes.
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
		r.log.dir.scrubber.requestScrub(r.log, seg) // a scrub finds out which range is unreadable
	}
	return n, err
}

// explainOpenError takes an error from opening the files of seg. If the log was closed or the segment was replaced or
// deleted in the meantime, it returns the error that says so. Otherwise it returns err.
func (l *Log) explainOpenError(seg *segment, err error) error {
	l.checkDirectoryExists(err) // takes the log dir offline if the partition directory has vanished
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
