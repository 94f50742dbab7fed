package segment

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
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
	commits            wait.Queue[*committer] // logs that wait for a direct write
	writebacks         wait.Queue[*committer] // logs that wait for a write-back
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

func (s *segmentWrites) empty() bool { return s.commits.Len()+s.writebacks.Len() == 0 }

// canStartCommit reports whether a commit is queued and a writeOp is free that is not reserved for write-back.
func (s *segmentWrites) canStartCommit() bool {
	return s.commits.Len() > 0 && len(s.free) > min(s.writebacks.Len(), max(reservedWritebacks-s.writebacksInFlight, 0))
}

// canStartWriteback reports whether a write-back is queued and may start. Beyond their reserved share, write-backs
// leave one writeOp free for commits.
func (s *segmentWrites) canStartWriteback(pool *slab.Pool) bool {
	free := len(s.free) > 1 || len(s.free) == 1 && s.writebacksInFlight < reservedWritebacks
	return s.writebacks.Len() > 0 && free && (s.writebacksInFlight < writebackDepth || pool.HighUsage())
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

// writeOp is one write to a segment file. A committer fills it in, and the writer submits it.
type writeOp struct {
	op     uring.Op
	iov    []unix.Iovec
	bounce []byte // mapped memory for the last, partial block of a direct write, padded with zeros
	path   commitPath
	log    *committer
	seg    *segment
	out    *file
	from   int64 // seg.written when the operation began
	upTo   mark  // where the operation ends; for a write-back, offset may belong to a boundary before pos
	begun  time.Time
}
