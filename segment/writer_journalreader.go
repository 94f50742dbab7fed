package segment

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxJournalReaders is how many logs have bytes fetched from the journal at the same time. Most of that is waiting for the disk.
const maxJournalReaders = 12

// journalReader writes to segments what the journal alone has of them (writer_deferred.go), in the writer's place: it reads, and so it may wait. Its
// goroutines and their memory are there while there is something to fetch.
type journalReader struct {
	dir *Dir

	mu      sync.Mutex
	logs    queue[*Log]
	workers int
	closed  bool
	ended   sync.WaitGroup
}

// push hands in a log with bytes on the shelf. Under Log.mu, by who has set l.spillQueued.
func (f *journalReader) push(l *Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs.push(l)
	if f.workers < maxJournalReaders && !f.closed {
		f.workers++
		f.ended.Go(f.work)
	}
}

// close waits for what is under way and does nothing more. All logs are drained, or never will be.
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
		f.dir.fail(fmt.Errorf("memory for %d bytes of the journal: %w", 2*room, err))
	} else {
		defer unix.Munmap(mem)
	}
	for l := f.next(); l != nil; l = f.next() {
		if err == nil {
			l.writeBackFromJournal(mem[:room], mem[room:])
		}
	}
}

// writeBackFromJournal writes the oldest bytes on the log's shelf to their segment, maxSpill at most. The log is handed to the writer then, which sees
// whether there is more. mem and scratch are aligned memory.
func (l *Log) writeBackFromJournal(mem, scratch []byte) {
	var out *file
	defer func() {
		if out != nil {
			out.Release() // may close the file, so it runs after the unlock
		}
	}()
	l.mu.Lock()
	defer l.mu.Unlock()
	seg := l.firstAwaitingWriteback()
	if !l.writebackDue() || !seg.hasJournalOnlyData() {
		l.write.writeback.set(opIdle)
		l.submit()
		l.changed.Broadcast()
		return
	}
	if out = seg.retainOut(); out == nil {
		l.write.writeback.set(opIdle)
		l.changed.Broadcast()
		return
	}
	f := journalCopy{written: seg.written, from: seg.written - seg.written%l.dir.align, edge: seg.journalOnly.edge, align: l.dir.align}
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
	b, err := f.read(out.fd, mem, scratch)
	f.extents[0].file.Release()
	if err == nil {
		err = l.dir.disk.WriteAt(out.fd, b, f.from)
	}
	if err != nil {
		l.dir.fail(fmt.Errorf("take bytes %d to %d of %s from the journal: %w", f.written, upTo.pos, seg.path+logSuffix, err))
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

// continueWriteback hands the log in for what is left. Under l.mu.
func (l *Log) continueWriteback() {
	if l.write.writeback == opIdle && l.writebackDue() && l.firstAwaitingWriteback().hasJournalOnlyData() { // the writer may not come to look at it before that
		l.write.writeback.set(opQueued)
		l.dir.journalReader.push(l)
	}
	l.submit()
}

// nextJournalExtents returns the pieces of the shelf from written on that are in one file and end at or below most, one behind them that says
// where that is, and how far the segment is written with them. At least one, if need be only a part of it. Under Log.mu.
func (s *segment) nextJournalExtents(most int64) (pieces []journalExtent, upTo mark) {
	h := &s.journalOnly
	for i, p := range h.extents {
		end := h.end
		if i+1 < len(h.extents) {
			end = h.extents[i+1].pos
		}
		if p.pos >= h.to || i > 0 && (end > most || p.file != pieces[0].file) {
			break
		}
		pieces, upTo = append(pieces, p), mark{s, end, p.next}
	}
	if upTo.pos > most {
		s.setWritebackTarget()
		upTo = mark{s, most, s.writtenOffset}
	}
	return append(pieces, journalExtent{pos: upTo.pos}), upTo
}

// journalCopy is bytes of a segment on their way from the journal.
type journalCopy struct {
	from    int64           // where the block begins that the file ends in
	written int64           // where the file ends
	edge    []byte          // what is between, if it is known; then the same for where it will end
	extents []journalExtent // from written on, in one journal file, and one that says where they end
	align   int64
}

// read puts them together in mem, from f.from on, in whole blocks.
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

// readSome reads at least n bytes at off into b, all of it unless the file ends there: what is read directly begins and ends with a block,
// the file need not.
func readSome(fd int, b []byte, n int, off int64) error {
	for {
		switch k, err := unix.Pread(fd, b, off); {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return fmt.Errorf("read %d bytes at %d: %w", n, off, err)
		case k < n:
			return fmt.Errorf("read %d bytes at %d: file ends: %w", n, off, ErrCorrupt)
		default:
			return nil
		}
	}
}
