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

// cleanedStep is how many bytes of a compacted segment are preallocated at a time.
const cleanedStep = 16 << 20

const (
	// cleanedPieceBytes is the size of the largest write to a compacted segment.
	cleanedPieceBytes = 1 << 20
	// cleanedSyncBytes is how many bytes of a compacted segment are flushed at a time. Small steps keep commits fast: a commit's
	// flush includes what compaction has written to the disk's cache, and with buffered I/O it may wait for those dirty pages.
	cleanedSyncBytes = 8 << 20
)

// Cleaned is a compacted segment that is being written to replace a group of segments. One goroutine uses it, and ends
// with Replace or Discard.
type Cleaned struct {
	swap
	cfg LogConfig

	fd         int
	buf        []byte // aligned for direct I/O; holds bytes [written, written+fill) of the file
	fill       int
	written    int64
	synced     int64
	allocated  int64
	groupBytes int64 // total size of the group

	x     *indexes
	txns  index.Txns
	epoch int32
}

// NewCleaned begins a segment that will replace a group of adjacent segments. It writes bufferBytes at a time, rounded
// up to whole blocks, with direct I/O if the log dir has it. It returns ErrNoSpace if the disk is full.
func (p *Compaction) NewCleaned(group []Sealed, bufferBytes int) (*Cleaned, error) {
	l := p.log
	if len(group) == 0 {
		return nil, fmt.Errorf("compact %s: no segments", l.path)
	}
	c := &Cleaned{swap: swap{log: l, group: group, seg: newSegment(l.path, group[0].BaseOffset)}, cfg: l.Config(), fd: -1, epoch: -1}
	if err := c.open(bufferBytes); err != nil {
		c.Discard()
		return nil, c.wrapError(err)
	}
	return c, nil
}

func (c *Cleaned) open(bufferBytes int) (err error) {
	l, path := c.log, c.seg.path
	size := int(alignUp(int64(max(bufferBytes, blockSize)), blockSize))
	if c.buf, err = unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE); err != nil {
		return fmt.Errorf("mmap %d bytes: %w", size, err)
	}
	first := c.group[0].seg
	first.openMu.Lock() // the path may belong to a re-created partition by now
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
	entries := c.groupBytes/c.cfg.IndexStride() + 2
	indexBytes := int(min(entries*8, int64(max(c.cfg.SegmentIndexBytes, 8))))
	if c.x, err = createIndexes(path, cleanedSuffix, c.seg.baseOffset, indexBytes); err != nil {
		return err
	}
	c.seg.indexes.Store(c.x)
	return removeFiles(l.dir.disk, path, txnSuffix+cleanedSuffix, txnChecksumSuffix+cleanedSuffix)
}

// wrapError adds the file name to err, and wraps ErrNoSpace if the disk is full.
func (c *Cleaned) wrapError(err error) error {
	if vfs.IsNoSpace(err) {
		c.log.dir.stats.NoSpace.Add(1)
		err = fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return fmt.Errorf("write %s: %w", c.seg.path+logSuffix+cleanedSuffix, c.group[0].wrapIfGone(err))
}

// Passed records the leader epoch of a batch that was read, whether or not any of it is retained. The padding at the
// end of the segment gets the last such epoch.
func (c *Cleaned) Passed(epoch int32) { c.epoch = epoch }

// Append adds a batch unchanged. Offsets must increase.
func (c *Cleaned) Append(b batch.Batch) error {
	seg := c.seg
	if b.BaseOffset() < seg.nextOffset || b.LastOffset() >= c.group[len(c.group)-1].NextOffset {
		return fmt.Errorf("append %s: %w: offsets %d to %d after %d", seg.path, ErrInvalidBatch, b.BaseOffset(), b.LastOffset(), seg.nextOffset)
	}
	if seg.size+int64(len(b)) > math.MaxInt32 {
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
	seg.pendingEntries = nil // a full index only makes lookups scan further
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

func (c *Cleaned) write(b []byte) error {
	for len(b) > 0 {
		n := copy(c.buf[c.fill:], b)
		c.fill += n
		b = b[n:]
		if c.fill == len(c.buf) {
			if err := c.flush(c.fill); err != nil {
				return err
			}
		}
	}
	return nil
}

// flush writes the first n bytes of the buffer, which are whole blocks, and empties it.
func (c *Cleaned) flush(n int) error {
	if err := c.allocate(c.written + int64(n)); err != nil {
		return fmt.Errorf("allocate at %d: %w", c.allocated, err)
	}
	for piece := range slices.Chunk(c.buf[:n], cleanedPieceBytes) {
		var err error
		c.log.compaction.diskQueue().Do(func() { err = c.writePiece(piece) })
		if err != nil {
			return fmt.Errorf("at %d: %w", c.written, err)
		}
	}
	c.fill = 0
	return nil
}

func (c *Cleaned) writePiece(piece []byte) error {
	disk := c.log.dir.disk
	if err := disk.WriteAt(c.fd, piece, c.written); err != nil {
		return err
	}
	if c.written += int64(len(piece)); c.written-c.synced < cleanedSyncBytes {
		return nil
	}
	c.synced = c.written
	return disk.Fsync(c.fd)
}

// allocate preallocates the file up to at least need bytes, in steps that are capped by the size of the group. It never
// uses the reserve.
func (c *Cleaned) allocate(need int64) error {
	if need <= c.allocated {
		return nil
	}
	to := max(need, min(c.allocated+cleanedStep, alignUp(c.groupBytes, blockSize)))
	d := c.log.dir
	if err := d.space.Admit(space.Data, func() error { return d.disk.Fallocate(c.fd, c.allocated, to-c.allocated) }); err != nil {
		return err
	}
	c.allocated = to
	return nil
}

// finish writes the buffered bytes and makes all files durable. It pads the segment so that it ends at the same offset
// as its group. Segments thus stay contiguous, and a missing one can be detected.
func (c *Cleaned) finish() error {
	seg, disk := c.seg, c.log.dir.disk
	if end := c.group[len(c.group)-1].NextOffset; seg.nextOffset < end {
		// A batch spans at most 2^31 offsets. Any gap before it lies inside the segment, where gaps are allowed.
		from := max(seg.nextOffset, end-1-math.MaxInt32)
		if err := c.Append(batch.Filler(nil, from, end-1, c.epoch)); err != nil {
			return err
		}
	}
	if c.fill > 0 {
		n := int(alignUp(int64(c.fill), blockSize))
		clear(c.buf[c.fill:n])
		if err := c.flush(n); err != nil {
			return err
		}
	}
	if err := disk.Truncate(c.fd, seg.size); err != nil {
		return fmt.Errorf("truncate to %d: %w", seg.size, err)
	}
	_ = c.x.addLargestTimestamp(seg) // the index keeps a slot free for this entry
	if err := errors.Join(c.x.offsets.Seal(), c.x.times.Seal(), disk.Fsync(c.fd)); err != nil {
		return err
	}
	if len(c.txns) > 0 {
		if err := vfs.Create(disk, seg.path+txnSuffix+cleanedSuffix, c.txns.Encode(), true); err != nil {
			return err
		}
		if err := vfs.Create(disk, seg.path+txnChecksumSuffix+cleanedSuffix, c.txns.Checksum(), true); err != nil {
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
	if c.x != nil {
		c.seg.forgetIndexes() // they are either sealed or discarded
		c.x = nil
	}
}

// shrink frees the blocks of an unfinished file in steps. Freeing a large file at once stalls all commits on the disk, and every
// rewrite that has changed nothing is discarded. On a disk that is short of space, the blocks are needed at once.
func (c *Cleaned) shrink() {
	d := c.log.dir
	if c.fd < 0 || d.space.Low() { // Replace closes the file before it renames it
		return
	}
	var err error
	for size := c.written - deleter.StepBytes; size > 0 && err == nil; size -= deleter.StepBytes {
		c.log.compaction.diskQueue().Do(func() { err = d.disk.Truncate(c.fd, size) })
	}
}

// Discard abandons the segment and leaves the log unchanged. It does nothing after a successful Replace.
func (c *Cleaned) Discard() {
	c.shrink()
	c.close()
	l := c.log
	if c.committed || l.isClosed() { // the path may belong to a re-created partition; the next start cleans up
		return
	}
	for _, suffix := range []string{logSuffix, offsetSuffix, timeSuffix, txnSuffix, txnChecksumSuffix} {
		_ = l.dir.disk.Remove(c.seg.path + suffix + cleanedSuffix)
	}
}
