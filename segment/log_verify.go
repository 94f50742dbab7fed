package segment

import (
	"errors"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"millrace/segment/batch"
	"millrace/segment/filecache"
)

// This file verifies the file ranges that a read returns. File ranges are sent with sendfile, so the broker would not
// notice that they are corrupt, and many clients do not check CRCs. A log that has other replicas therefore reads and
// checks the ranges before it returns them. If a range is corrupt, the reader can get an intact copy from another replica.
//
// Ranges in memory were checked when they were appended, so reads at the end of a log cost nothing more.
//
// A range that consumers read again is not checked again while it stays in the page cache; see
// filecache.File.MarkVerified.
//
// verifyRanges splits a read by segment. For each segment, segmentCheck.run skips what needs no check, and segmentCheck.walk
// checks the remaining batches, which it reads through a fileWindow.
//
// Throughout this file, minOffset is the lowest base offset that the next batch may have.

// verification says what a read checks in the file ranges that it returns.
type verification uint8

const (
	// verifyHeaders checks the base offsets and leader epochs, which no CRC covers. A follower checks the CRCs itself.
	verifyHeaders verification = iota
	// verifyCRCs checks the headers and the CRCs. It is for the read mode ForVerifier.
	verifyCRCs
	// verifyCRCsOnce is like verifyCRCs, but skips what was verified before. It is for consumers.
	verifyCRCsOnce
)

// SetReplicated tells the log whether it has other replicas. If so, Read verifies what it takes from files, in every
// mode but ForBroker. A read that has to verify returns ErrWouldBlock unless Block is set. SetReplicated takes no lock.
func (l *Log) SetReplicated(replicated bool) { l.replicated.Store(replicated) }

// verifyRanges checks the ranges that a read at offset has returned, which begin with firstBatch. It does nothing if the log
// has no other replicas, or if all ranges are in memory.
func (r reader) verifyRanges(ranges []Range, offset int64, firstBatch batchLocation, v verification) error {
	if !r.log.replicated.Load() || !slices.ContainsFunc(ranges, func(part Range) bool { return part.Mem == nil }) {
		return nil
	}
	seg, pos, minOffset := firstBatch.seg, firstBatch.pos, min(offset, firstBatch.baseOffset)
	// The ranges are consecutive bytes of the log, and may span segments. Each iteration checks the part in one segment.
	left := int64(BytesIn(ranges))
	for {
		r.log.mu.Lock()
		c := segmentCheck{reader: r, seg: seg, size: seg.size, nextOffset: seg.nextOffset, verification: v}
		written := seg.written
		next := r.log.segments.after(seg)
		r.log.mu.Unlock()
		if err := c.run(pos, min(pos+left, c.size), written, minOffset); err != nil {
			return err
		}
		left -= c.size - pos
		if left <= 0 {
			return nil
		}
		if next == nil {
			return errReplaced // the segments have changed since the read, so the reader starts over
		}
		seg, pos, minOffset = next, 0, next.baseOffset
	}
}

// hasExpectedEpoch reports whether the leader epoch in a batch's header is the one that the log's epoch cache has for the
// batch's offsets. It also returns true if the two cannot be compared: the cache has no epoch for the offsets, the batch
// has no epoch (-1), or the batch is empty. An empty batch, which compaction leaves, may span several epochs.
func (l *Log) hasExpectedEpoch(b batch.Batch) bool {
	expected := l.EpochForOffset(b.LastOffset())
	return expected == b.LeaderEpoch() || expected < 0 || b.LeaderEpoch() == -1 || b.Count() == 0
}

// segmentCheck verifies a part of one segment file.
type segmentCheck struct {
	reader
	seg              *segment
	size, nextOffset int64 // copies of seg's fields, taken under Log.mu
	verification     verification
	window           fileWindow
	// verifiedTo is the last batch boundary below which walk has checked both headers and CRCs. It stays zero with verifyHeaders.
	verifiedTo filecache.Boundary
}

// run verifies the batches between the positions pos and end. It stops at the position writtenEnd, because the bytes from
// there on are not in the file yet and are served from memory. It also stops at a corrupt range that is already known.
func (c *segmentCheck) run(pos, end, writtenEnd, minOffset int64) error {
	readableEnd := writtenEnd
	if bad, ok := c.seg.badAt(pos); ok { // the first corrupt range at or after pos
		readableEnd = min(readableEnd, bad.From)
	}
	if pos >= readableEnd {
		return nil
	}
	// Verifying may wait for the disk. A non-blocking read can therefore succeed only by skipping what was verified before,
	// which only verifyCRCsOnce does.
	if !c.block && c.verification != verifyCRCsOnce {
		return ErrWouldBlock
	}
	f, err := c.openToRead(c.seg)
	if err != nil {
		return err
	}
	defer f.Release()
	f.MarkStable(readableEnd) // lets Prefetch read up to there
	// Skip the part that an earlier read has verified.
	if c.verification == verifyCRCsOnce {
		if known, ok := f.VerifiedFrom(pos); ok {
			pos, minOffset = known.Pos, known.NextOffset
		}
	}
	if pos >= min(end, readableEnd) {
		return nil
	}
	if !c.block {
		return ErrWouldBlock // the rest has to be read from the file
	}
	buf := verifyBuffers.Get().(*[verifyBufferBytes]byte)
	defer verifyBuffers.Put(buf)
	// The window includes one header beyond end, because walk may need it to confirm the base offset of the last batch.
	c.window = fileWindow{file: f, buf: buf[:], limit: min(readableEnd, end+headerSize), readBytes: len(buf)}
	if end-pos >= verifyBufferBytes { // a reader that is catching up
		f.Prefetch(end)
	}
	from := pos
	pos, minOffset, err = c.walk(pos, end, minOffset)
	if err == nil && c.verifiedTo.Pos > from {
		f.MarkVerified(from, c.verifiedTo) // lets a later read with verifyCRCsOnce skip this part
	}
	// Where the corruption ends is not known, so report the rest of the segment. That requests a scrub, a background
	// check of the segment, which finds the exact range.
	if errors.Is(err, batch.ErrCorrupt) || errors.Is(err, unix.EIO) {
		return c.log.integrity.reportCorruptRead(c.seg, badRange{From: pos, To: c.size, FromOffset: minOffset, ToOffset: c.nextOffset})
	}
	return err
}

// walk checks the batches from pos to end, and advances c.verifiedTo. It returns the position and the offset that it has
// reached. After an error, those are where the bad batch begins.
//
// A batch is good once its header and its CRC have passed, unless it follows a gap in the offsets. For example, offset 100 is
// expected and the batch begins at 164. Either compaction has left a gap, or the base offset, which no CRC covers, is corrupt.
// The next header decides: if that batch begins at 110, the 164 was corrupt. A batch after a gap therefore counts as good only
// once the next header has passed, even if that header lies at end.
func (c *segmentCheck) walk(pos, end, minOffset int64) (int64, int64, error) {
	afterGap := false         // the previous batch follows a gap
	checkedEpoch := int32(-1) // of the previous batch
	for pos+headerSize <= c.window.limit {
		isNeeded := pos < end || pos == end && afterGap
		if !isNeeded {
			break
		}
		b, loc, err := c.checkedHeaderAt(pos, minOffset, checkedEpoch)
		if err != nil {
			return pos, minOffset, err
		}
		// The header has passed, so a gap before the previous batch is real, and that batch is good.
		if afterGap && c.verification != verifyHeaders {
			c.verifiedTo = filecache.Boundary{Pos: pos, NextOffset: minOffset}
		}
		checkedEpoch = b.LeaderEpoch()
		afterGap = loc.baseOffset > minOffset
		// Check the CRC, but only of a whole batch. Clients drop a partial one.
		isWhole := pos+loc.size <= min(end, c.window.limit)
		if c.verification == verifyHeaders {
			c.window.sizeReadsForHeaders(loc.size)
		} else if isWhole {
			if err := c.checkCRC(loc, b.CRC()); err != nil {
				return pos, minOffset, err
			}
			if !afterGap {
				c.verifiedTo = filecache.Boundary{Pos: pos + loc.size, NextOffset: loc.lastOffset + 1}
			}
		}
		pos, minOffset = pos+loc.size, loc.lastOffset+1
	}
	return pos, minOffset, nil
}

// checkedHeaderAt returns the header at pos, which is valid until the window is read again. It returns batch.ErrCorrupt if the
// header does not fit the segment or has the wrong leader epoch. An epoch equal to checkedEpoch is not looked up again.
func (c *segmentCheck) checkedHeaderAt(pos, minOffset int64, checkedEpoch int32) (batch.Batch, batchLocation, error) {
	h, err := c.window.bytesAt(pos, headerSize)
	if err != nil {
		return nil, batchLocation{}, err
	}
	b := batch.Batch(h)
	loc, ok := c.seg.parseHeader(h, pos, minOffset, c.size)
	if !ok || loc.lastOffset >= c.nextOffset {
		return nil, batchLocation{}, batch.ErrCorrupt
	}
	if b.LeaderEpoch() != checkedEpoch && !c.log.hasExpectedEpoch(b) {
		return nil, batchLocation{}, batch.ErrCorrupt
	}
	return b, loc, nil
}

// checkCRC returns batch.ErrCorrupt unless the CRC of the batch at loc is wantCRC. The batch may be larger than the window.
func (c *segmentCheck) checkCRC(loc batchLocation, wantCRC uint32) error {
	var sum uint32
	for pos, end := loc.pos+batch.CRCStart, loc.pos+loc.size; pos < end; {
		piece, err := c.window.bytesAt(pos, 1) // as much as the window holds, and at least one byte
		if err != nil {
			return err
		}
		piece = piece[:min(int64(len(piece)), end-pos)]
		sum = batch.UpdateCRC(sum, piece)
		pos += int64(len(piece))
	}
	if sum != wantCRC {
		return batch.ErrCorrupt
	}
	return nil
}

// verifyBufferBytes is small enough for the bytes to stay in the CPU's cache between their copy and their check.
const verifyBufferBytes = 128 << 10

var verifyBuffers = sync.Pool{New: func() any { return new([verifyBufferBytes]byte) }}

// fileWindow reads a file from front to back through the page cache.
type fileWindow struct {
	file      *filecache.File
	buf       []byte
	limit     int64 // nothing is read from this position on
	readBytes int   // how many bytes the next read of the file asks for

	bufPos     int64 // the file position of buf[0]
	validBytes int   // the number of valid bytes in buf
}

// sizeReadsForHeaders sets the size of the next read for a caller that needs only headers, and has just seen a batch of
// batchBytes. After a large batch, only the next header is read. After a small one, one read gets many headers.
func (w *fileWindow) sizeReadsForHeaders(batchBytes int64) {
	const largeBatchBytes = int64(len(headerWindow{}.b)) // 16 KiB, the buffer in which lookups read headers
	if batchBytes >= largeBatchBytes {
		w.readBytes = headerSize
	} else {
		w.readBytes = len(w.buf)
	}
}

// bytesAt returns at least n bytes from pos on, and reads the file if buf does not have them. It returns
// batch.ErrCorrupt if the file is too short.
func (w *fileWindow) bytesAt(pos int64, n int) (_ []byte, err error) {
	if pos+int64(n) > w.bufPos+int64(w.validBytes) {
		b := w.buf[:min(int64(w.readBytes), w.limit-pos)]
		w.bufPos = pos
		const block = true
		w.validBytes, err = w.file.ReadAtLeast(b, pos, n, block)
		if err != nil {
			return nil, err
		}
		if w.validBytes < n {
			return nil, batch.ErrCorrupt
		}
	}
	return w.buf[pos-w.bufPos : w.validBytes], nil
}

// verifyBatch checks the CRC of the batch at loc. Reads call it for a suspect segment, one that is believed to have corrupt
// ranges which the scrubber has not located yet. Such a segment is served one checked batch at a time.
func (r reader) verifyBatch(loc batchLocation) error {
	r.log.mu.Lock()
	written := loc.seg.written
	r.log.mu.Unlock()
	if loc.pos+loc.size > written {
		return nil // the batch is still in memory, and was checked when it was appended
	}
	if !r.block {
		return ErrWouldBlock
	}
	f, err := r.openToRead(loc.seg)
	if err != nil {
		return err
	}
	defer f.Release()
	scan, err := newScanner(f.Fd, loc.pos+loc.size)
	if err != nil {
		return err
	}
	defer scan.Close()
	valid, err := scan.CheckCRC(loc.pos, loc.size)
	wrongCRC := err == nil && !valid
	if errors.Is(err, unix.EIO) || wrongCRC {
		bad := badRange{From: loc.pos, To: loc.pos + loc.size, FromOffset: loc.baseOffset, ToOffset: loc.lastOffset + 1}
		return r.log.integrity.reportCorruptRead(loc.seg, bad)
	}
	return err
}
