package segment

import (
	"errors"
	"fmt"
	"math"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"millrace/index"
	"millrace/segment/batch"
	"millrace/segment/deleter"
	"millrace/segment/space"
	"millrace/segment/vfs"
)

// Suffixes that are appended to the file names of a compacted segment: while it is written, and while it replaces
// others.
const (
	cleanedSuffix = ".cleaned"
	swapSuffix    = ".swap"
)

const (
	// cleanedAllocateBytes is how many bytes of a compacted segment are preallocated at a time.
	cleanedAllocateBytes = 16 << 20
	// cleanedPieceBytes is the size of the largest write to a compacted segment.
	cleanedPieceBytes = 1 << 20
	// cleanedSyncBytes is how many bytes of a compacted segment are written between two fsyncs. It is small to keep commits
	// fast, which make newly appended records durable. A commit also flushes what compaction has left in the disk's cache,
	// and with buffered I/O it may wait for compaction's dirty pages too.
	cleanedSyncBytes = 8 << 20
)

// Cleaned is a compacted segment that is being written to replace a group of segments. Package compact appends the
// batches that it keeps. They go to files with the suffix .cleaned, which are not part of the log until Replace
// (compaction_swap.go) renames them. One goroutine uses a Cleaned, and ends with Replace or Discard.
type Cleaned struct {
	swap // provides log, group (the segments to replace) and seg (the new segment)
	cfg  LogConfig

	fd             int    // of the .log.cleaned file; -1 while it is not open
	buf            []byte // aligned for direct I/O; holds the part of the file that begins at writtenBytes
	bufferedBytes  int    // bytes in buf
	writtenBytes   int64  // bytes written to the file
	syncedBytes    int64  // the value of writtenBytes at the last fsync
	allocatedBytes int64  // bytes preallocated
	groupBytes     int64  // total size of the group

	indexes   *indexes   // the offset and time indexes of the new segment
	txns      index.Txns // its aborted transactions; kept in memory until finish
	lastEpoch int32      // the leader epoch of the last batch that compaction has read, or -1; see NoteEpoch
}

// NewCleaned begins a segment that will replace a group of adjacent segments. It writes bufferBytes at a time, rounded
// up to whole blocks, with direct I/O if the log dir has it. It returns ErrNoSpace if the disk is full.
func (p *Compaction) NewCleaned(group []Sealed, bufferBytes int) (*Cleaned, error) {
	l := p.log
	if len(group) == 0 {
		return nil, fmt.Errorf("compact %s: no segments", l.path)
	}
	c := &Cleaned{swap: swap{log: l, group: group, seg: newSegment(l.path, group[0].BaseOffset)}, cfg: l.Config(), fd: -1, lastEpoch: -1}
	if err := c.open(bufferBytes); err != nil {
		c.Discard()
		return nil, c.wrapError(err)
	}
	return c, nil
}

// open allocates the buffer, and creates the .cleaned files of the batches and of the two indexes.
func (c *Cleaned) open(bufferBytes int) (err error) {
	l, path := c.log, c.seg.path
	size := int(alignUp(int64(max(bufferBytes, blockSize)), blockSize))
	if c.buf, err = unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE); err != nil {
		return fmt.Errorf("mmap %d bytes: %w", size, err)
	}
	// If the log was deleted, the path may belong to a re-created partition by now. checkPathValid detects that. Deletion
	// marks each segment under the segment's openMu, so holding openMu keeps the result true while the files are created.
	first := c.group[0].seg
	first.openMu.Lock()
	defer first.openMu.Unlock()
	if err := first.checkPathValid(); err != nil {
		return err
	}
	if c.fd, err = l.dir.disk.Open(path+logSuffix+cleanedSuffix, unix.O_RDWR|unix.O_CREAT|unix.O_TRUNC|l.dir.directFlag); err != nil {
		return err
	}
	for _, s := range c.group {
		c.groupBytes += s.Size
	}
	// The offset index must be large enough even if every batch is kept. It gets two spare entries, but is no larger than
	// segment.index.bytes.
	const entryBytes = 8
	entries := c.groupBytes/c.cfg.IndexStride() + 2
	indexBytes := int(min(entries*entryBytes, int64(max(c.cfg.SegmentIndexBytes, entryBytes))))
	if c.indexes, err = createIndexes(path, cleanedSuffix, c.seg.baseOffset, indexBytes); err != nil {
		return err
	}
	c.seg.indexes.Store(c.indexes)
	// Remove a transaction index that an earlier attempt has left. finish overwrites it only if there are aborted
	// transactions.
	return removeFiles(l.dir.disk, path, txnSuffix+cleanedSuffix, txnChecksumSuffix+cleanedSuffix)
}

// wrapError adds the file name to err. The result wraps ErrNoSpace if the disk is full, and ErrSegmentGone if the group's
// first segment has left the log meanwhile.
func (c *Cleaned) wrapError(err error) error {
	if vfs.IsNoSpace(err) {
		c.log.dir.stats.NoSpace.Add(1)
		err = fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return fmt.Errorf("write %s: %w", c.seg.path+logSuffix+cleanedSuffix, c.group[0].wrapIfGone(err))
}

// NoteEpoch records the leader epoch of a batch that was read, whether or not any of the batch is kept. If finish has to pad
// the segment with an empty batch, that batch gets the last such epoch.
func (c *Cleaned) NoteEpoch(epoch int32) { c.lastEpoch = epoch }

// Append adds a batch unchanged. Offsets must increase.
func (c *Cleaned) Append(b batch.Batch) error {
	seg := c.seg
	if b.BaseOffset() < seg.nextOffset || b.LastOffset() >= c.group[len(c.group)-1].NextOffset {
		return fmt.Errorf("append %s: %w: offsets %d to %d after %d", seg.path, ErrInvalidBatch, b.BaseOffset(), b.LastOffset(), seg.nextOffset)
	}
	if seg.size+int64(len(b)) > math.MaxInt32 { // positions in the offset index have 32 bits
		return fmt.Errorf("append %s: %w: %d bytes", seg.path, ErrBatchTooLarge, seg.size+int64(len(b)))
	}
	if err := c.write(b); err != nil {
		return c.wrapError(err)
	}
	if seg.size == 0 {
		seg.firstTimestamp = b.MaxTimestamp()
	}
	seg.countTimestamp(b)
	seg.addIndexEntry(b.LastOffset(), seg.size, len(b), c.cfg.IndexIntervalBytes)
	// addIndexEntry queues an entry that does not fit, until the index has grown. This index never grows, and a missing
	// entry only makes lookups scan further.
	seg.pendingEntries = nil
	seg.size += int64(len(b))
	seg.nextOffset = b.NextOffset()
	return nil
}

// AppendAborted adds an aborted transaction that still has records or a marker. Last offsets must increase.
func (c *Cleaned) AppendAborted(t AbortedTxn) error {
	if end := c.txns.EndOffset(); t.LastOffset < end {
		return fmt.Errorf("append %s: abort marker at offset %d after %d", c.seg.path+txnSuffix, t.LastOffset, end-1)
	}
	c.txns = append(c.txns, t)
	return nil
}

// write copies b to the buffer, and writes the buffer to the file whenever it is full.
func (c *Cleaned) write(b []byte) error {
	for len(b) > 0 {
		n := copy(c.buf[c.bufferedBytes:], b)
		c.bufferedBytes += n
		b = b[n:]
		if c.bufferedBytes == len(c.buf) {
			if err := c.writeBuffer(c.bufferedBytes); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeBuffer writes the first n bytes of the buffer, which are whole blocks, and empties the buffer. Each piece waits its turn
// among the background work of the disk.
func (c *Cleaned) writeBuffer(n int) error {
	if err := c.allocate(c.writtenBytes + int64(n)); err != nil {
		return fmt.Errorf("allocate at %d: %w", c.allocatedBytes, err)
	}
	for piece := range slices.Chunk(c.buf[:n], cleanedPieceBytes) {
		var err error
		c.log.compaction.diskQueue().Do(func() { err = c.writePiece(piece) })
		if err != nil {
			return fmt.Errorf("at %d: %w", c.writtenBytes, err)
		}
	}
	c.bufferedBytes = 0
	return nil
}

// writePiece appends piece to the file, and syncs the file after every cleanedSyncBytes.
func (c *Cleaned) writePiece(piece []byte) error {
	disk := c.log.dir.disk
	if err := disk.WriteAt(c.fd, piece, c.writtenBytes); err != nil {
		return err
	}
	c.writtenBytes += int64(len(piece))
	if c.writtenBytes-c.syncedBytes < cleanedSyncBytes {
		return nil
	}
	c.syncedBytes = c.writtenBytes
	return disk.Fsync(c.fd)
}

// allocate makes sure that the file is preallocated up to the position end. It allocates cleanedAllocateBytes at a time, but
// does not allocate ahead beyond the size of the group. It never uses the log dir's disk space reserve, and fails on a
// full disk.
func (c *Cleaned) allocate(end int64) error {
	if end <= c.allocatedBytes {
		return nil
	}
	to := max(end, min(c.allocatedBytes+cleanedAllocateBytes, alignUp(c.groupBytes, blockSize)))
	d := c.log.dir
	extend := func() error { return d.disk.Fallocate(c.fd, c.allocatedBytes, to-c.allocatedBytes) }
	if err := d.space.Admit(space.Data, extend); err != nil {
		return err
	}
	c.allocatedBytes = to
	return nil
}

// finish writes the buffered bytes and makes all files durable. It pads the segment so that it ends at the same offset
// as its group. Segments thus stay contiguous, and a missing one can be detected.
func (c *Cleaned) finish() error {
	seg, disk := c.seg, c.log.dir.disk
	if end := c.group[len(c.group)-1].NextOffset; seg.nextOffset < end {
		// The padding is a batch without records, which can span at most 2^31 offsets. If more are missing, the rest
		// remains as a gap inside the segment, where gaps are allowed.
		first := max(seg.nextOffset, end-1-math.MaxInt32)
		if err := c.Append(batch.Filler(nil, first, end-1, c.lastEpoch)); err != nil {
			return err
		}
	}
	// Direct I/O writes whole blocks, so fill the last block with zeros. Truncate then removes the zeros and the unused
	// preallocated space.
	if c.bufferedBytes > 0 {
		n := int(alignUp(int64(c.bufferedBytes), blockSize))
		clear(c.buf[c.bufferedBytes:n])
		if err := c.writeBuffer(n); err != nil {
			return err
		}
	}
	if err := disk.Truncate(c.fd, seg.size); err != nil {
		return fmt.Errorf("truncate to %d: %w", seg.size, err)
	}
	// Complete the indexes, and sync all files.
	_ = c.indexes.addLargestTimestamp(seg) // never lacks room: the time index keeps a slot free for this entry
	if err := errors.Join(c.indexes.offsets.Seal(), c.indexes.times.Seal(), disk.Fsync(c.fd)); err != nil {
		return err
	}
	if len(c.txns) > 0 {
		const withSync = true
		if err := vfs.Create(disk, seg.path+txnSuffix+cleanedSuffix, c.txns.Encode(), withSync); err != nil {
			return err
		}
		if err := vfs.Create(disk, seg.path+txnChecksumSuffix+cleanedSuffix, c.txns.Checksum(), withSync); err != nil {
			return err
		}
	}
	for _, suffix := range []string{offsetSuffix, timeSuffix} {
		if err := vfs.SyncFile(disk, seg.path+suffix+cleanedSuffix); err != nil {
			return err
		}
	}
	return c.copyModTime()
}

// copyModTime gives the file the modification time of the newest segment of the group, which retention may use.
func (c *Cleaned) copyModTime() error {
	fi, err := os.Stat(c.group[len(c.group)-1].seg.path + logSuffix)
	if err != nil {
		return err
	}
	return os.Chtimes(c.seg.path+logSuffix+cleanedSuffix, fi.ModTime(), fi.ModTime())
}

// close releases the descriptor, the buffer and the indexes.
func (c *Cleaned) close() {
	if c.fd >= 0 {
		_ = unix.Close(c.fd)
		c.fd = -1
	}
	if c.buf != nil {
		_ = unix.Munmap(c.buf)
		c.buf = nil
	}
	if c.indexes != nil {
		c.seg.forgetIndexes() // they are either sealed or discarded
		c.indexes = nil
	}
}

// shrink frees the blocks of an unfinished file in steps, before Discard removes it. Freeing a large file at once stalls
// all commits on the disk. The case is common, because every rewrite that has changed nothing is discarded.
func (c *Cleaned) shrink() {
	d := c.log.dir
	if c.fd < 0 {
		return // Replace has closed the file, and may have made it part of the log
	}
	if d.space.Low() {
		return // the blocks are needed at once, so let Discard free them all
	}
	var err error
	for size := c.writtenBytes - deleter.StepBytes; size > 0 && err == nil; size -= deleter.StepBytes {
		c.log.compaction.diskQueue().Do(func() { err = d.disk.Truncate(c.fd, size) })
	}
}

// Discard abandons the segment and leaves the log unchanged. It does nothing after a successful Replace.
func (c *Cleaned) Discard() {
	c.shrink()
	c.close()
	l := c.log
	// The files stay in two cases. If Replace has failed after it became irreversible, recovery needs them to tell how far
	// Replace got. If the log is closed, its path may belong to a re-created partition, so the next start removes them.
	if c.irreversible || l.isClosed() {
		return
	}
	for _, suffix := range []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix} {
		_ = l.dir.disk.Remove(c.seg.path + suffix + cleanedSuffix)
	}
}
