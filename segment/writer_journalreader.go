package segment

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxJournalReaders is how many logs are written back from the journal at once. The work is mostly waiting for the
// disk.
const maxJournalReaders = 12

// journalReader writes journal-only data (writer_deferred.go) to its segments. The writer cannot do this, because
// reading the journal blocks. The goroutines and their buffers exist only while there is work.
type journalReader struct {
	dir *Dir

	mu      sync.Mutex
	logs    queue[*Log]
	workers int
	closed  bool
	ended   sync.WaitGroup
}

// push queues a log with journal-only data. The caller holds Log.mu and has set the log's write-back to opQueued.
func (f *journalReader) push(l *Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs.push(l)
	if f.workers < maxJournalReaders && !f.closed {
		f.workers++
		f.ended.Go(f.work)
	}
}

// close waits for the write-backs in flight, and drops the queued ones.
func (f *journalReader) close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.ended.Wait()
}

func (f *journalReader) next() *Log {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed || f.logs.len() == 0 {
		f.workers--
		return nil
	}
	return f.logs.pop()
}

func (f *journalReader) work() {
	const room = maxWritebackBytes + 2*blockSize
	mem, err := unix.Mmap(-1, 0, 2*room, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		f.dir.fail(fmt.Errorf("map %d bytes to read the journal: %w", 2*room, err))
	} else {
		defer unix.Munmap(mem)
	}
	for l := f.next(); l != nil; l = f.next() {
		if err == nil {
			l.writeBackFromJournal(mem[:room], mem[room:])
		}
	}
}

// writeBackFromJournal writes up to maxWritebackBytes of the log's oldest journal-only data to its segment, and queues
// the log for the rest. mem and scratch must be block-aligned.
func (l *Log) writeBackFromJournal(mem, scratch []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	seg := l.firstAwaitingWriteback()
	if !l.writebackDue() || !seg.hasJournalOnlyData() {
		l.write.writeback.set(opIdle)
		l.submit()
		l.changed.Broadcast()
		return
	}
	out := seg.retainOut()
	if out == nil {
		l.write.writeback.set(opIdle)
		l.changed.Broadcast()
		return
	}
	defer out.Release()
	align := l.dir.align
	f := journalCopy{written: seg.written, from: seg.written - seg.written%align, edge: seg.journalOnly.edge, align: align}
	var upTo mark
	f.extents, upTo = seg.nextJournalExtents(f.from + maxWritebackBytes)
	if !f.extents[0].file.Hold() {
		l.write.writeback.set(opIdle)
		l.mu.Unlock()
		time.Sleep(time.Millisecond)
		l.mu.Lock()
		l.continueWriteback()
		return
	}
	l.write.writeback.set(opInFlight)
	l.mu.Unlock()
	b, err := f.read(out.Fd, mem, scratch)
	f.extents[0].file.Release()
	if err == nil {
		err = l.dir.disk.WriteAt(out.Fd, b, f.from)
	}
	if err != nil {
		l.dir.fail(fmt.Errorf("write back bytes %d to %d of %s from the journal: %w",
			f.written, upTo.pos, seg.path+logSuffix, err))
	}
	l.mu.Lock()
	l.write.writeback.set(opIdle)
	if err == nil && !l.lifecycle.closed() && l.dir.offline() == nil {
		l.wrote(upTo)
		if seg.hasJournalOnlyData() {
			seg.journalOnly.edge = f.edge
		}
		l.dir.stats.journalReadBytes.Add(upTo.pos - f.written)
		l.dir.backpressure.CheckpointStep()
		l.sealWhenWritten(seg)
		l.continueWriteback()
	}
	l.changed.Broadcast()
}

// continueWriteback queues the log for its remaining write-back and commits. Log.mu must be held.
func (l *Log) continueWriteback() {
	// Do not leave this to the writer, which ignores the log while its commit is queued or in flight.
	if l.write.writeback == opIdle && l.writebackDue() && l.firstAwaitingWriteback().hasJournalOnlyData() {
		l.write.writeback.set(opQueued)
		l.dir.journalReader.push(l)
	}
	l.submit()
}

// nextJournalExtents returns the next journal-only extents that are in one journal file and end at or below limit,
// followed by a sentinel whose pos is their end. If the first extent passes limit, it is used in part. upTo is how far
// the segment is written afterwards. Log.mu must be held.
func (s *segment) nextJournalExtents(limit int64) (extents []journalExtent, upTo mark) {
	h := &s.journalOnly
	for i, p := range h.extents {
		end := h.end
		if i+1 < len(h.extents) {
			end = h.extents[i+1].pos
		}
		if p.pos >= h.to || i > 0 && (end > limit || p.file != extents[0].file) {
			break
		}
		extents, upTo = append(extents, p), mark{s, end, p.next}
	}
	if upTo.pos > limit {
		s.setWritebackTarget()
		upTo = mark{s, limit, s.writtenOffset}
	}
	return append(extents, journalExtent{pos: upTo.pos}), upTo
}

// journalCopy is one copy of journal-only data to a segment.
type journalCopy struct {
	from    int64           // start of the last block of the segment's file
	written int64           // end of the segment's file
	edge    []byte          // the bytes between the two, if known; read replaces it with the new partial block
	extents []journalExtent // as returned by nextJournalExtents
	align   int64
}

// read assembles the data in mem, as whole blocks that start at f.from.
func (f *journalCopy) read(fd int, mem, scratch []byte) ([]byte, error) {
	if n := int(f.written - f.from); len(f.edge) == n {
		copy(mem, f.edge)
	} else if err := readSome(fd, mem[:blockSize], n, f.from); err != nil {
		return nil, err
	}
	end := f.extents[len(f.extents)-1].pos
	for i, p := range f.extents[:len(f.extents)-1] {
		begin, next := max(p.pos, f.written), min(f.extents[i+1].pos, end)
		if next <= begin {
			continue
		}
		data, err := p.file.Read(scratch, p.at+begin-p.pos, int(next-begin))
		if err != nil {
			return nil, err
		}
		copy(mem[begin-f.from:], data)
	}
	n := end - f.from
	f.edge = append(f.edge[:0], mem[n-n%f.align:n]...)
	whole := alignUp(n, f.align)
	clear(mem[n:whole])
	return mem[:whole], nil
}

// readSome reads at least n bytes at off into b. b is longer than n, because a direct read must cover whole blocks even
// if the file ends earlier.
func readSome(fd int, b []byte, n int, off int64) error {
	for {
		switch k, err := unix.Pread(fd, b, off); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return fmt.Errorf("read %d bytes at %d: %w", n, off, err)
		case k < n:
			return fmt.Errorf("read %d bytes at %d: unexpected end of file: %w", n, off, ErrCorrupt)
		default:
			return nil
		}
	}
}
