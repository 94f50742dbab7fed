package segment

import (
	"errors"
	"fmt"

	"millrace/segment/batch"
	"millrace/segment/filecache"
	"millrace/segment/vfs"
)

// This file has two ways to read a log. Read copies nothing, and returns references to ranges of memory and of files. Batches
// calls Read, and then copies and checks each batch.
//
// A consumer's Read passes through three levels:
//  1. readRanges checks the offsets, and starts over if the log changes during the read.
//  2. read finds the first batch and the position at which the read ends.
//  3. collect walks the segments between the two, and takes each range from memory or from a file.
//
// These terms recur:
//   - A slab is a pooled buffer in which a log keeps its most recent batches. Log.tail holds the log's slabs.
//   - Padding is an empty batch that compaction leaves at the end of a segment. Some clients cannot handle it (log_padding.go).
//   - The scrubber reads segments in the background to find their corrupt ranges.
//   - A segment is suspect if it may be corrupt and the scrubber has not yet found out where. A read takes only one batch
//     from a suspect segment, after checking its CRC.

// ReadMode says who a read is for.
type ReadMode uint8

const (
	// ForBroker is for the broker's own reads. It returns padding, and leaves the check of CRCs to the caller.
	ForBroker ReadMode = iota
	// ForConsumer hides padding, unless the padding is the last batch below UpTo. It skips padding at Offset and stops before
	// any later padding, so it may return fewer than MaxBytes although more is available.
	ForConsumer
	// ForVerifier is for tools that compare replicas. It is like ForConsumer, but prefers the segment files to memory,
	// where an intact copy would hide a corrupt file.
	ForVerifier
	// ForReplica returns only whole batches, at least one, up to the log end offset. It ignores UpTo, MinOne and Committed.
	// The batches end with their segment or before a corrupt range, so more is available whenever NextOffset is below the
	// log end offset. Padding is left out if IsOnlyPadding reports true for it, unless it is the last batch
	// of the log.
	ForReplica
)

// ReadOptions selects what Read returns.
type ReadOptions struct {
	Offset   int64 // the read begins with the batch that contains it
	UpTo     int64 // the read ends before this offset, which must be a batch boundary and may exceed DurableOffset
	MaxBytes int   // the last batch may be partial, but the first one is always whole
	MinOne   bool  // if the first batch exceeds MaxBytes, return that batch instead of nothing
	Block    bool  // wait for the disk, instead of returning ErrWouldBlock
	Mode     ReadMode

	// Committed is set for a read_committed consumer, whose UpTo is at most the last stable offset.
	Committed bool
	Aborted   []AbortedTxn // memory for the result: ReadInfo.Aborted is this slice with the transactions appended
}

// ReadInfo describes the batches that Read has returned.
type ReadInfo struct {
	Aborted    []AbortedTxn // with Committed: the aborted transactions that overlap the batches
	NextOffset int64        // with ForReplica: the offset after the batches, or Offset if there are none
}

// reader is one read or lookup. It takes Log.mu for single steps and never across I/O, so the log may change between two
// steps. The reader notices that as follows:
//
//   - If compaction has replaced a segment, a step fails with errReplaced, and the read starts over.
//   - If the log was truncated, Log.truncations has changed, and the read starts over.
//   - If retention has deleted the offset, the read fails with ErrOffsetOutOfRange.
//
// A reader changes no record or offset. It is passed by value, so that a read allocates nothing.
type reader struct {
	log   *Log
	mode  ReadMode
	block bool // wait for the disk, instead of returning ErrWouldBlock
}

// blockingReader returns a reader for the log's own lookups.
func (l *Log) blockingReader() reader { return reader{log: l, block: true} }

// Read appends to dst the ranges that hold the batches that o selects. The caller must release each range.
//
// If too many files are open for reading, Read returns a transient error (see IsTransient). It does not wait for a file
// to be closed, because the caller itself may be holding those files through earlier ranges.
func (l *Log) Read(dst []Range, o ReadOptions) (ranges []Range, info ReadInfo, err error) {
	r := reader{log: l, mode: o.Mode, block: o.Block}
	switch {
	case o.Mode == ForReplica:
		ranges, info.NextOffset, err = r.readForReplica(dst, o.Offset, o.MaxBytes)
	case o.Committed:
		ranges, info.Aborted, err = r.readCommitted(dst, o)
	default:
		ranges, err = r.readRanges(dst, o)
	}
	return ranges, info, err
}

// readRanges is Read without the aborted transactions, in every mode but ForReplica. It starts over if compaction
// replaces a segment or the log is truncated during the read.
func (r reader) readRanges(dst []Range, o ReadOptions) ([]Range, error) {
	l := r.log
	truncationsBefore := l.truncations.Load()
	end := l.end.Load()
	if o.Offset < l.start.Load() || o.Offset > end {
		return dst, ErrOffsetOutOfRange
	}
	if r.mode == ForConsumer {
		l.tail.lastConsumerRead.Mark() // notes that the log has consumers; a follower caches new data only while it has some
	}
	o.UpTo = min(o.UpTo, end)
	if o.Offset >= o.UpTo {
		return dst, nil
	}
	oldLen := len(dst)
	for {
		ranges, err := r.read(dst, &o)
		truncated := l.truncations.Load() != truncationsBefore
		if !truncated && !errors.Is(err, errReplaced) {
			return ranges, err
		}
		ranges = releaseFrom(ranges, oldLen)
		if !r.block {
			return ranges, ErrWouldBlock // another attempt may have to open files, or wait for the truncation
		}
		if truncated {
			return r.readRanges(ranges, o) // check the offsets against the new end of the log
		}
	}
}

// releaseFrom releases ranges[n:] and returns ranges[:n].
func releaseFrom(ranges []Range, n int) []Range {
	for _, r := range ranges[n:] {
		r.Ref.Release()
	}
	return ranges[:n]
}

// read is one attempt of readRanges.
func (r reader) read(dst []Range, o *ReadOptions) ([]Range, error) {
	// Find the first batch.
	offset, upTo := o.Offset, o.UpTo
	firstBatch, err := r.locate(offset)
	if err == nil && r.mode != ForBroker {
		firstBatch, err = r.skipPadding(firstBatch, upTo)
	}
	if err != nil {
		return dst, r.outOfRangeIfDeleted(offset, err)
	}
	if firstBatch.baseOffset >= upTo {
		return dst, nil
	}
	// Decide where the read ends: at limit, or after budget bytes if that comes first.
	limit, err := r.boundary(upTo)
	if err != nil {
		return dst, r.outOfRangeIfDeleted(offset, err)
	}
	budget := int64(o.MaxBytes)
	if budget < firstBatch.size {
		if !o.MinOne {
			return dst, nil
		}
		budget = firstBatch.size
	}
	if firstBatch.seg.suspect.Load() {
		if err := r.verifyBatch(firstBatch); err != nil {
			return dst, r.outOfRangeIfDeleted(offset, err)
		}
	}
	if r.mode != ForBroker {
		limit, err = r.limitBeforePadding(firstBatch, limit, budget)
		if err != nil {
			return dst, err
		}
	}
	return r.collectAndVerify(dst, offset, firstBatch, limit, budget)
}

// collectAndVerify appends the ranges of a read at offset to dst. If the log has other replicas, it verifies the ranges that
// come from files (log_verify.go). After an error it has appended nothing.
func (r reader) collectAndVerify(dst []Range, offset int64, firstBatch batchLocation, limit mark, budget int64) ([]Range, error) {
	oldLen := len(dst)
	dst, err := r.collect(dst, firstBatch, limit, budget)
	if err != nil {
		// If only a later file cannot be opened, return what was found so far. The file may be missing or unreadable
		// (isPersistent), or may already count as a corrupt range for that reason (ErrCorrupt from openByName).
		hasFirstBatch := int64(BytesIn(dst[oldLen:])) >= firstBatch.size
		cannotOpenFile := vfs.IsOutOfFiles(err) || isPersistent(err) || errors.Is(err, ErrCorrupt)
		if onlyLaterFileFailed := hasFirstBatch && cannotOpenFile; !onlyLaterFileFailed {
			return releaseFrom(dst, oldLen), r.outOfRangeIfDeleted(offset, err)
		}
		err = nil
	}
	switch r.mode { // ForBroker leaves the CRCs to the caller
	case ForConsumer:
		err = r.verifyRanges(dst[oldLen:], offset, firstBatch, verifyCRCsOnce)
	case ForVerifier:
		err = r.verifyRanges(dst[oldLen:], offset, firstBatch, verifyCRCs)
	}
	if err != nil {
		return releaseFrom(dst, oldLen), r.outOfRangeIfDeleted(offset, err)
	}
	return dst, nil
}

// outOfRangeIfDeleted returns ErrOffsetOutOfRange instead of err if retention has deleted offset during the read.
func (r reader) outOfRangeIfDeleted(offset int64, err error) error {
	if offset < r.log.start.Load() {
		return ErrOffsetOutOfRange
	}
	return err
}

// boundary returns the segment and file position at which the batches below upTo end. That position is already known if upTo
// is the end of the log, the end of a recent commit or read, or the start of a segment. Otherwise boundary looks it up.
func (r reader) boundary(upTo int64) (mark, error) {
	l := r.log
	l.mu.Lock()
	if len(l.segments) == 0 { // retention has deleted all segments in the meantime
		l.mu.Unlock()
		return mark{}, ErrOffsetOutOfRange
	}
	if upTo >= l.end.Load() {
		seg := l.segments.last()
		m := mark{seg, seg.size, upTo}
		l.mu.Unlock()
		return m, nil
	}
	m, known := l.write.points.find(upTo) // the ends of recent commits and reads
	if !known {
		if seg := l.segments.at(upTo); seg.baseOffset == upTo {
			m, known = mark{seg, 0, upTo}, true // avoids a lookup, which would read the possibly corrupt batch at upTo
		}
	}
	usable := known && !m.seg.dropped
	l.mu.Unlock()
	if usable {
		return m, nil
	}
	p, err := r.locate(upTo)
	return mark{p.seg, p.pos, upTo}, err
}

// collect appends to dst the ranges from firstBatch to the batch boundary limit, up to budget bytes. It may stop early without
// an error; see endInSegment. It may return ranges together with an error.
//
// Each iteration takes one range or moves to the next segment. It holds Log.mu except while it takes a range of a file.
func (r reader) collect(dst []Range, firstBatch batchLocation, limit mark, budget int64) ([]Range, error) {
	l := r.log
	seg, pos := firstBatch.seg, firstBatch.pos
	for budget > 0 {
		l.mu.Lock()
		if seg.replaced.Load() || limit.seg.replaced.Load() {
			l.mu.Unlock()
			return dst, errReplaced
		}
		end, endsHere := r.endInSegment(seg, pos, firstBatch, limit)
		if pos >= end { // this segment is done
			seg = l.segments.after(seg)
			l.mu.Unlock()
			if endsHere || seg == nil || seg.baseOffset >= limit.offset {
				return dst, nil
			}
			pos = 0
			continue
		}
		// Take the next range from a slab if possible, and otherwise from the file.
		n := min(budget, end-pos)
		part, fileEnd := r.slabRange(seg, pos, n)
		inMemory := part.Mem != nil
		if inMemory {
			dst = append(dst, part)
			n = int64(part.Len)
			l.dir.stats.SlabReadBytes.Add(n)
		}
		written := seg.written
		l.mu.Unlock()
		if !inMemory {
			n = min(n, fileEnd-pos)
			fromFile, err := r.fileRange(seg, pos, n, written)
			if err != nil {
				return dst, err
			}
			dst = append(dst, fromFile)
			l.dir.stats.FileReadBytes.Add(n)
		}
		pos += n
		budget -= n
	}
	return dst, nil
}

// endInSegment returns the position up to which a read that has reached pos may take bytes from seg. endsHere reports that
// the read must not go on in the next segment. If seg is suspect, endInSegment also requests a scrub. Log.mu must be held.
//
// A read ends at the first of these places:
//   - at limit;
//   - before a corrupt range;
//   - after its first batch if that is in a suspect segment, and before any later suspect segment;
//   - after a segment that may be followed by lost files.
func (r reader) endInSegment(seg *segment, pos int64, firstBatch batchLocation, limit mark) (end int64, endsHere bool) {
	end = seg.size
	endsHere = seg == limit.seg
	if endsHere {
		end = min(end, limit.pos)
	}
	if nextBad, ok := seg.badAt(pos); ok { // a corrupt range at or after pos
		end = min(end, nextBad.From)
		endsHere = true
	}
	if seg.suspect.Load() {
		if requested := seg.scrubRequested.Swap(true); !requested { // a scrub that fails clears the flag after a delay
			r.log.dir.scrubber.requestScrub(r.log, seg)
		}
		if seg != firstBatch.seg {
			return pos, true // take nothing; the next read verifies the first batch of this segment
		}
		end = min(end, firstBatch.pos+firstBatch.size) // only the first batch has been verified
		endsHere = true
	}
	// A segment that recovery did not read may be followed by lost files. The next read checks for that gap.
	return end, endsHere || seg.endUnverified
}

// slabRange returns up to n bytes at pos of seg from a slab. If the bytes must come from the file instead, part.Mem is nil, and
// the range of the file must end at or before fileEnd. Log.mu must be held.
func (r reader) slabRange(seg *segment, pos, n int64) (part Range, fileEnd int64) {
	switch {
	case pos < seg.sizeAtReopen && r.log.replicated.Load():
		// An idle log closes its active segment. When the segment was reopened, these bytes may have been copied from the
		// file into a slab, unchecked. Serve them as a file range, because only file ranges are verified.
		return Range{}, seg.sizeAtReopen
	case pos >= seg.written || r.prefersMemory(): // bytes at or above seg.written are only in slabs
		return r.log.tail.read(seg, pos, n) // if no slab has pos, fileEnd is where the next slab begins
	default:
		return Range{}, seg.written
	}
}

// fileRange returns the n bytes at pos of seg as a range of its file. written is seg.written, as read under Log.mu. Log.mu must
// not be held, because fileRange may open the file.
func (r reader) fileRange(seg *segment, pos, n, written int64) (Range, error) {
	f, err := r.openToRead(seg)
	if err != nil {
		return Range{}, err
	}
	f.MarkStable(written)   // the file no longer changes below this position
	f.NoteRead(pos, int(n)) // pages that have left the page cache must be verified again
	return Range{Fd: f.Fd, Off: pos, Len: int(n), Ref: f}, nil
}

// prefersMemory reports whether bytes that are in both a slab and the file should come from the slab. They should not
// while memory is short because of readers, since a slow reader keeps its slabs from being evicted.
func (r reader) prefersMemory() bool {
	return r.mode != ForVerifier && !r.log.tail.pool.HeldByReaders()
}

// HasMoreAfter reports whether a read at offset may have stopped early although more data lies below upTo. A read may stop
// at the end of a segment. It also stops after one batch in a segment that is suspected of corruption.
func (l *Log) HasMoreAfter(offset, upTo int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.segments.index(offset)
	suspect := i < len(l.segments) && l.segments[i].suspect.Load()
	hasLaterSegment := i+1 < len(l.segments) && l.segments[i+1].baseOffset < upTo
	return suspect || hasLaterSegment
}

// UnderPressure reports whether readers hold resources that others need: slab memory, open files or, on a full disk,
// the space of deleted segments.
func (d *Dir) UnderPressure() bool {
	return d.pool.HeldByReaders() || d.pool.CacheHeldByReaders() || d.files.Contended() || d.space.Full()
}

// openToRead returns the segment's file with a reference for the caller. It opens the file if necessary and if r.block is
// set.
func (r reader) openToRead(seg *segment) (*filecache.File, error) {
	f := seg.handle.Get()
	if f == nil && !r.block {
		return nil, ErrWouldBlock
	}
	if f == nil {
		var err error
		if f, err = r.openByName(seg); err != nil {
			return nil, err
		}
	}
	if f.TakeUnreadable() { // reports that an earlier read of this file has failed, and clears that mark
		r.log.dir.scrubber.requestScrub(r.log, seg)
	}
	return f, nil
}

// openByName opens the segment's file and returns it with a reference for the caller.
func (r reader) openByName(seg *segment) (*filecache.File, error) {
	l := r.log
	f, err := r.fillHandle(seg)
	if err != nil {
		// If the file is missing or unreadable, checkFilesAfter makes the whole segment a corrupt range, which is then
		// reported.
		err = l.explainOpenError(seg, err)
		l.integrity.checkFilesAfter(err)
		if bad, ok := seg.badAt(0); ok && seg.openFailure.Load() != nil {
			err = l.integrity.reportCorruptRead(seg, bad)
		}
		return nil, err
	}
	// A goroutine that has closed the log or dropped the segment in the meantime may have missed the new handle, so close
	// the handle here. The caller's own reference keeps the file of a dropped segment readable.
	l.mu.Lock()
	closed, dropped := l.lifecycle.closed(), seg.dropped
	l.mu.Unlock()
	if closed || dropped {
		seg.handle.Close()
	}
	if closed { // the path may belong to a re-created partition by now
		f.Release()
		return nil, ErrClosed
	}
	return f, nil
}

// fillHandle opens the segment's file for reading, unless another goroutine has just done so.
func (r reader) fillHandle(seg *segment) (*filecache.File, error) {
	seg.openMu.Lock()
	defer seg.openMu.Unlock()
	if f := seg.handle.Get(); f != nil {
		return f, nil
	}
	if err := seg.checkPathValid(); err != nil {
		return nil, err
	}
	f, err := r.log.dir.files.Fill(&seg.handle, seg.path+logSuffix)
	// If the process is out of descriptors, have other logs close files. That would not help with ErrAllInUse, which
	// means that readers hold all the files that the file cache may open.
	if vfs.IsOutOfFiles(err) && !errors.Is(err, filecache.ErrAllInUse) {
		r.log.dir.reclaimFiles()
	}
	return f, err
}

// readChunkBytes is how many bytes Batches reads at a time, unless BatchOptions.MaxBytes is set.
const readChunkBytes = 1 << 20

// BatchOptions selects what Batches reads, and into which memory.
type BatchOptions struct {
	Offset, UpTo int64        // as in ReadOptions
	MaxBytes     int          // if not 0, there is one read: the first batch, and as many later ones as fit
	Mode         ReadMode     // ForBroker also waits for file descriptors, and requests a scrub for a corrupt batch
	Slot         batch.Slot   // if not nil, a permit that is held while a large read is in memory, to bound the node's memory
	Buffer       *BatchBuffer // if not nil, its memory is reused
	SkipCorrupt  bool         // skip corrupt ranges and lost files; of the other options, only Offset and UpTo apply
	Background   bool         // reads from disk wait for the I/O scheduler, like those for a follower
}

// BatchBuffer is the memory of Batches. The zero value is ready to use.
type BatchBuffer struct {
	Bytes  []byte // begins with the batches of the last read, unless that was large and had a Slot
	ranges []Range
}

// Batches calls f with a copy of each batch that o selects, after checking its CRC. The copy is valid only during the
// call. Batches stops at the first error, and waits for the disk.
func (l *Log) Batches(o BatchOptions, f func(batch.Batch) error) error {
	if o.SkipCorrupt {
		return l.readValidBatches(o.Offset, o.UpTo, f)
	}
	if o.Buffer == nil {
		o.Buffer = new(BatchBuffer)
	}
	if o.MaxBytes != 0 { // a single read
		_, err := l.readBatches(o, f)
		return err
	}
	o.MaxBytes = readChunkBytes
	for o.Offset < o.UpTo {
		next, err := l.readBatches(o, f)
		if err != nil || next == o.Offset {
			return err
		}
		o.Offset = next
	}
	return nil
}

// readBatches is one read of Batches. It returns the offset after the last batch for which f has succeeded, or o.Offset
// if there is none.
func (l *Log) readBatches(o BatchOptions, f func(batch.Batch) error) (next int64, err error) {
	buf := o.Buffer
	read := func() (err error) {
		buf.ranges, _, err = l.Read(buf.ranges[:0], ReadOptions{
			Offset: o.Offset, UpTo: o.UpTo, MaxBytes: o.MaxBytes, MinOne: true, Block: true, Mode: o.Mode,
		})
		return err
	}
	if o.Mode == ForBroker {
		err = l.dir.retryOnEMFILE(read)
	} else {
		err = read()
	}
	if err != nil || len(buf.ranges) == 0 {
		return o.Offset, err
	}
	// A background read loads its file ranges into the page cache first, at the pace of the I/O scheduler.
	for _, r := range buf.ranges {
		if o.Background && r.Mem == nil {
			_ = r.Ref.(*filecache.File).LoadForReplica(r.Off, r.Len) // if this fails, the read in copyBatches reports the error
		}
	}
	if o.Slot == nil {
		return l.copyBatches(o, f)
	}
	// Copy the batches while holding the Slot. Hold may fail without calling the function. The ranges, which copyBatches
	// would have released, are then released here.
	next = o.Offset
	called := false
	err = o.Slot.Hold(BytesIn(buf.ranges), func() (err error) {
		called = true
		next, err = l.copyBatches(o, f)
		return err
	})
	if !called {
		Trim(buf.ranges, 0, 0) // keeps the empty interval [0, 0), and so releases all ranges
	}
	if cap(buf.Bytes) > 2*readChunkBytes { // do not keep a large buffer once the Slot no longer accounts for it
		buf.Bytes = nil
	}
	return next, err
}

// copyBatches calls f with the batches in the ranges of o.Buffer, and releases the ranges.
func (l *Log) copyBatches(o BatchOptions, f func(batch.Batch) error) (next int64, err error) {
	if o.Buffer.Bytes, err = copyRanges(o.Buffer.Bytes[:0], o.Buffer.ranges); err != nil {
		return o.Offset, err
	}
	next, err = eachBatch(o.Buffer.Bytes, o.Offset, f)
	if errors.Is(err, ErrCorrupt) && o.Mode == ForBroker && l.replicated.Load() {
		l.ScrubAt(next) // the scrub finds the corrupt range, so that another replica can repair it
	}
	if err == nil && next <= o.Offset {
		err = fmt.Errorf("%w: no batch for offset %d", ErrCorrupt, o.Offset)
	}
	return next, err
}

// eachBatch calls f with each whole batch in b, and returns the offset after the last one, or offset if there is none.
// The first batch must contain offset or follow it.
func eachBatch(b []byte, offset int64, f func(batch.Batch) error) (next int64, err error) {
	next = offset
	first := true
	for len(b) >= headerSize {
		current := batch.Batch(b)
		size := current.Size()
		if size < headerSize {
			return next, fmt.Errorf("%w: invalid batch size %d", ErrCorrupt, size)
		}
		if size > len(b) {
			break // a read may end with a partial batch
		}
		current = current[:size:size]
		overlapsPrevious := !first && current.BaseOffset() < next
		if current.LastOffset() < next || overlapsPrevious || !current.ValidCRC() {
			return next, fmt.Errorf("%w: invalid batch with base offset %d where offset %d was expected",
				ErrCorrupt, current.BaseOffset(), next)
		}
		first = false
		if err := f(current); err != nil {
			return next, err
		}
		next = current.NextOffset()
		b = b[size:]
	}
	return next, nil
}

// copyRanges appends the bytes of all ranges to buf and releases them.
func copyRanges(buf []byte, ranges []Range) (_ []byte, err error) {
	for _, r := range ranges {
		switch {
		case err != nil: // after a failure, only release the remaining ranges
		case r.Mem != nil:
			buf = append(buf, r.Mem...)
		default:
			n := len(buf)
			buf = append(buf, make([]byte, r.Len)...)
			if err = readFull(r.Fd, buf[n:], r.Off); err != nil {
				r.Ref.(*filecache.File).Unreadable() // the next openToRead requests a scrub
			}
		}
		r.Ref.Release()
	}
	return buf, err
}
