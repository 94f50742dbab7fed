package segment

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/segment/slab"
	"millrace/segment/uring"
)

const (
	// writeDepth is how many segment files are written at once. The kernel merges their flushes: with 16 partitions,
	// a depth of 16 was a sixth to a third faster than 4.
	writeDepth = 16
	// writebackDepth limits the write-backs in flight, because they compete with commits for the disk: with 1,024
	// partitions, 6 was a quarter faster than 15. The limit is lifted when memory is short.
	writebackDepth = 6
	// reservedWritebacks is how many writeOps commits must leave to write-backs. Otherwise a stream of direct commits
	// would starve write-back, and the journal could never be recycled.
	reservedWritebacks = 2
	// maxWrite is the maximum size of a write in bytes, unless a single batch is larger.
	maxWrite = 4 << 20
)

// segmentWrites shares a fixed set of writeOps between direct commits and write-backs. Only the writer uses it.
type segmentWrites struct {
	commits            queue[*Log] // logs that wait for a direct write
	writebacks         queue[*Log] // logs that wait for a write-back
	free               []*writeOp
	writebacksInFlight int
	// owedBytes is the size of the last commit group, minus what has been written to segments since. See yieldsToWriteback.
	owedBytes int
}

func (s *segmentWrites) init(depth int) error {
	for range depth {
		mem, err := unix.Mmap(-1, 0, blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			return fmt.Errorf("mmap: %w", err)
		}
		f := &writeOp{bounce: mem}
		f.op.Owner = f
		s.free = append(s.free, f)
	}
	return nil
}

func (s *segmentWrites) unmap() {
	for _, f := range s.free {
		_ = unix.Munmap(f.bounce)
	}
	s.free = nil
}

func (s *segmentWrites) empty() bool { return s.commits.len()+s.writebacks.len() == 0 }

// canStartCommit reports whether a commit is queued and a writeOp is free that is not reserved for write-back.
func (s *segmentWrites) canStartCommit() bool {
	return s.commits.len() > 0 && len(s.free) > min(s.writebacks.len(), max(reservedWritebacks-s.writebacksInFlight, 0))
}

// canStartWriteback reports whether a write-back is queued and may start. Beyond their reserved share, write-backs
// leave one writeOp free for commits.
func (s *segmentWrites) canStartWriteback(pool *slab.Pool) bool {
	free := len(s.free) > 1 || len(s.free) == 1 && s.writebacksInFlight < reservedWritebacks
	return s.writebacks.len() > 0 && free && (s.writebacksInFlight < writebackDepth || pool.HighUsage())
}

// next returns a free writeOp to prepare. It stays free until acquire is called.
func (s *segmentWrites) next() *writeOp { return s.free[len(s.free)-1] }

// acquire marks the writeOp that next returned as in flight.
func (s *segmentWrites) acquire(f *writeOp) {
	s.free = s.free[:len(s.free)-1]
	if f.path == writeback {
		s.writebacksInFlight++
	}
}

// release frees a completed writeOp.
func (s *segmentWrites) release(f *writeOp) {
	if f.path == writeback {
		s.writebacksInFlight--
	}
	s.owedBytes = max(s.owedBytes-int(f.upTo.pos-f.from), 0)
	f.out.Release()
	f.log, f.seg, f.out, f.upTo = nil, nil, nil, mark{}
	s.free = append(s.free, f)
}

// writeOp is one write to a segment file. Its methods require Log.mu.
type writeOp struct {
	op     uring.Op
	iov    []unix.Iovec
	bounce []byte // mapped memory for the last, partial block of a direct write, padded with zeros
	path   commitPath
	log    *Log
	seg    *segment
	out    *file
	from   int64 // seg.written when the operation began
	upTo   mark  // where the operation ends; for a write-back, offset may belong to a boundary before pos
	begun  time.Time
}

// begin takes a reference to the segment's file. It returns false if the file is not open.
func (f *writeOp) begin(l *Log, seg *segment, k commitPath) bool {
	if f.out = seg.retainOut(); f.out == nil {
		return false
	}
	f.path, f.log, f.seg, f.from = k, l, seg, seg.written
	f.op.Fd = f.out.Fd
	return true
}

// prepareCommit prepares a durable write of the oldest segment with uncommitted bytes. The write includes any earlier
// bytes that were committed through the journal and not yet written back.
func (f *writeOp) prepareCommit(l *Log) bool {
	seg := l.segments.firstUncommitted()
	if !f.begin(l, seg, viaSegment) {
		return false
	}
	f.upTo = l.write.marks.upTo(seg, max(seg.written+maxWrite, seg.durablePos+1))
	f.gather(l)
	f.op.Durable = true
	return true
}

// prepareWriteback prepares a write of the oldest committed bytes that are not in their segment file.
func (f *writeOp) prepareWriteback(l *Log) bool {
	seg := l.segments.firstAwaitingWriteback()
	if !f.begin(l, seg, writeback) {
		return false
	}
	f.upTo = mark{seg, seg.durablePos, seg.durableOffset}
	if f.upTo.pos-seg.written > maxWritebackBytes {
		f.upTo = mark{seg, alignUp(seg.written, blockSize) + maxWritebackBytes - blockSize, seg.writtenOffset}
		if seg.writebackTarget.pos <= seg.written {
			seg.writebackTarget = mark{seg, seg.durablePos, seg.durableOffset}
		}
	}
	f.gather(l)
	f.op.Durable = false
	return true
}

// gather builds the iovecs for bytes [seg.written, upTo.pos), widened to whole blocks with direct I/O.
func (f *writeOp) gather(l *Log) {
	from := f.seg.written - f.seg.written%l.dir.align
	end := f.upTo.pos
	whole := end - end%l.dir.align
	f.iov = f.iov[:0]
	i := l.tail.search(f.seg, from)
	for pos := from; pos < whole; i++ {
		ts := &l.tail.slabs[i]
		n := min(ts.end(), whole) - pos
		f.iov = append(f.iov, uring.Iovec(ts.mem[pos-ts.pos:pos-ts.pos+n]))
		pos += n
	}
	bytes := whole - from
	if whole < end {
		n := l.tail.copyOut(f.seg, whole, f.bounce[:end-whole])
		clear(f.bounce[n:])
		f.iov = append(f.iov, uring.Iovec(f.bounce))
		bytes += blockSize
	}
	f.op.Off, f.op.Iov, f.op.Bytes = from, f.iov, int(bytes)
}

// completed applies the finished operation to the log. It returns the offset to acknowledge, or -1 for none.
func (f *writeOp) completed() (durable int64) {
	l, seg := f.log, f.seg
	l.wrote(f.upTo)
	durable = -1
	if f.path == viaSegment {
		// A durable write need not flush the device's cache, so it says nothing about earlier write-backs.
		if seg.flushed == f.from {
			seg.flushed = f.upTo.pos
		}
		l.committedTo(f.upTo)
		durable = f.upTo.offset
		l.dir.stats.directCommits.Add(1)
	} else {
		l.dir.stats.writebacks.Add(1)
		l.dir.stats.writebackBytes.Add(f.upTo.pos - f.from)
	}
	l.sealWhenWritten(seg)
	return durable
}

// wrote records that the segment's file is written up to m, and releases the slabs below. Log.mu must be held.
func (l *Log) wrote(m mark) {
	m.seg.written, m.seg.writtenOffset = m.pos, m.offset
	if g := &m.seg.writebackTarget; g.pos > 0 && g.pos <= m.pos {
		m.seg.writtenOffset = max(m.offset, g.offset)
		*g = mark{}
	}
	l.tail.park()
	if l.dir.pool.HighUsage() {
		l.tail.releaseIdle(0)
	}
}
