package commit

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
	"millrace/segment/journal"
	"millrace/segment/uring"
)

// This file schedules the writes to the logs' own segment files. There are two kinds:
//
//   - A direct commit makes a log's new bytes durable by writing them to its file, without the journal.
//   - A write-back copies bytes to the file that are already durable in the journal, the log dir's write-ahead log. A journal
//     file can be recycled only after its bytes have been written back.
//
// "The writer" is the log dir's goroutine that submits all of these writes.

const (
	// WriteDepth is how many of the logs' files are written at once. The kernel merges their flushes: with 16 partitions,
	// a depth of 16 was a sixth to a third faster than 4.
	WriteDepth = 16
	// writebackDepth limits the write-backs in flight, because they compete with commits for the disk: with 1,024
	// partitions, a limit of 6 was a quarter faster than 15. The limit does not apply while unwritten data fills
	// more than half of its memory (Memory.HighUsage).
	writebackDepth = 6
	// reservedWritebacks is the number of Writes that direct commits must leave for queued write-backs. Otherwise a stream
	// of direct commits would starve write-back, and the journal could never be recycled.
	reservedWritebacks = 2
)

// writeKind says why a log's own file is written.
type writeKind int8

const (
	directCommit writeKind = iota // a durable write of uncommitted bytes
	writeback                     // a write without a flush, of bytes that the journal has
)

// Write is one write to a log's own file. The log fills it in, and the writer submits it.
type Write struct {
	op    uring.Op
	iov   []unix.Iovec
	block []byte // see Block; it comes from mmap, and so is aligned for direct I/O
	// newBytes is how much of the write the file did not have before. With direct I/O the write can be longer, because it
	// repeats the start of its first block and pads its last one.
	newBytes  int
	kind      writeKind
	log       Log
	startedAt time.Time
}

// Begin starts to describe a write to fd at the byte position off. Calls of Add then supply the data. newBytes is how much
// of that data the file does not have yet.
func (w *Write) Begin(fd int, off int64, newBytes int) {
	w.op.Fd, w.op.Off = fd, off
	w.op.Bytes = 0
	w.newBytes = newBytes
	w.iov = w.iov[:0]
}

// Add appends b to the write. b must not change until FinishWrite.
func (w *Write) Add(b []byte) {
	w.iov = append(w.iov, uring.Iovec(b))
	w.op.Bytes += len(b)
}

// Block returns one aligned block of memory that belongs to the write. A log uses it to pad its last, partial block.
func (w *Write) Block() []byte { return w.block }

// writes shares a fixed set of Writes between direct commits and write-backs. Only the writer uses it.
type writes struct {
	commitQueue        wait.Queue[Log] // logs that wait for a direct commit
	writebackQueue     wait.Queue[Log] // logs that wait for a write-back
	free               []*Write
	writebacksInFlight int
	// owedBytes is how far write-back is behind the journal: the size of the last group commit, minus the bytes written to
	// the logs' files since. When memory is short, the next group waits until owedBytes is 0 (see yieldsToWriteback).
	owedBytes int
}

// init allocates depth Writes, each with its aligned block.
func (s *writes) init(depth int) error {
	for range depth {
		block, err := unix.Mmap(-1, 0, journal.Block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		if err != nil {
			return fmt.Errorf("mmap: %w", err)
		}
		w := &Write{block: block}
		w.op.Owner = w
		s.free = append(s.free, w)
	}
	return nil
}

// unmap releases the blocks of the free Writes.
func (s *writes) unmap() {
	for _, w := range s.free {
		_ = unix.Munmap(w.block)
	}
	s.free = nil
}

// empty reports whether no log waits for a write.
func (s *writes) empty() bool { return s.commitQueue.Len()+s.writebackQueue.Len() == 0 }

// canStartCommit reports whether a commit is queued and a Write is free that is not reserved for write-back.
func (s *writes) canStartCommit() bool {
	unusedReserve := max(reservedWritebacks-s.writebacksInFlight, 0) // the part of their reserve that write-backs are not using
	reserved := min(s.writebackQueue.Len(), unusedReserve)           // only queued write-backs need it
	return s.commitQueue.Len() > 0 && len(s.free) > reserved
}

// canStartWriteback reports whether a write-back is queued and may start. A write-back may take the last free Write only
// while fewer than reservedWritebacks are in flight. Otherwise that Write is left for a commit.
func (s *writes) canStartWriteback(memory Memory) bool {
	mayTakeLast := len(s.free) == 1 && s.writebacksInFlight < reservedWritebacks
	hasFreeWrite := len(s.free) > 1 || mayTakeLast
	if s.writebackQueue.Len() == 0 || !hasFreeWrite {
		return false
	}
	return s.writebacksInFlight < writebackDepth || memory.HighUsage()
}

// startWrite lets the log fill in a free Write, and submits it if the log still needs it.
func (p *Pipeline) startWrite(l Log, kind writeKind) {
	s := &p.writes
	w := s.free[len(s.free)-1]
	var needed bool
	switch kind {
	case directCommit:
		needed = l.StartCommit(p.pass, w)
	case writeback:
		needed = l.StartWriteback(p.pass, w)
	}
	if !needed {
		return // w stays free
	}
	if kind == writeback {
		s.writebacksInFlight++
	}
	s.free = s.free[:len(s.free)-1]
	w.log, w.kind = l, kind
	w.op.Iov = w.iov
	w.op.Durable = kind == directCommit
	w.startedAt = time.Now()
	p.launch(&w.op)
}

// finishWrite tells the log of a finished Write, and frees the Write.
func (p *Pipeline) finishWrite(w *Write) {
	s := &p.writes
	if needsWriteback := w.log.FinishWrite(p.pass, w.op.Err); needsWriteback {
		s.writebackQueue.Push(w.log)
	}
	if w.kind == writeback {
		s.writebacksInFlight--
	}
	s.owedBytes = max(s.owedBytes-w.newBytes, 0)
	w.log = nil
	s.free = append(s.free, w)
}
