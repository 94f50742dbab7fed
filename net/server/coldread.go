package server

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// A response may include ranges of log files. A range is cold if it is not in the page cache. Sending a cold range would block
// the event loop, and all its connections, on the disk. Reader goroutines therefore load such ranges first. There are two
// kinds of read:
//
//   - A demand read loads the range that a connection is about to send. The loop starts it in readCold, and resumes sending
//     in readDone.
//   - A prefetch loads a range that will probably be sent soon. Nothing waits for it.

// errDisk is the error of a failed disk read.
const errDisk = unix.EIO

// File is a reference-counted file from which a response is sent. A Part that is a file range has it in the field Ref. Its
// methods may be called from any goroutine that holds a reference.
type File interface {
	// Retain adds a reference and Release drops one. Release may be called on a reader goroutine.
	Retain()
	Release()
	// Load reads n bytes at off into the page cache and blocks until they are there. It returns disk errors; reaching
	// the end of the file is not an error.
	Load(off int64, n int) error
	// Unreadable reports that a range promised in a response could not be read from disk. The client will retry the
	// same fetch, and should then get a shorter range.
	Unreadable()
	// Device returns a comparable value that identifies the disk of the file. Each disk gets its own reader goroutines.
	Device() any
}

// file returns the part's Ref if it is a File, and otherwise nil. A range without a File is sent without checking the
// page cache.
func (p *Part) file() File {
	f, _ := p.Ref.(File)
	return f
}

// reportDiskError calls Unreadable on the part's file if err is a disk error.
func (p *Part) reportDiskError(err error) {
	if f := p.file(); f != nil && errors.Is(err, errDisk) {
		f.Unreadable()
	}
}

// readerPools holds one readerPool for each disk, so that a hung disk cannot occupy the readers of another.
type readerPools struct {
	readersPerPool int // goroutines in each pool

	mu    sync.Mutex
	pools map[any]*readerPool // by File.Device
}

// poolFor returns the pool for a file's disk, starting it if necessary.
func (p *readerPools) poolFor(f File) *readerPool {
	p.mu.Lock()
	defer p.mu.Unlock()
	device := f.Device()
	if p.pools[device] == nil {
		p.pools[device] = startReaders(p.readersPerPool)
	}
	return p.pools[device]
}

// close closes all pools. The event loops must have stopped.
func (p *readerPools) close() {
	p.mu.Lock()
	pools := slices.Collect(maps.Values(p.pools))
	p.mu.Unlock()
	for _, pool := range pools {
		pool.close()
	}
}

// readerPool is a small pool of goroutines that load file ranges into the page cache, so that event loops never wait for
// the disk. Demand reads take priority over prefetches. Each connection has at most one demand read, and the users of the
// connections are served round-robin.
type readerPool struct {
	mu         sync.Mutex
	nonEmpty   sync.Cond // signaled when a read is queued or the pool stops
	demand     turnQueue[coldRead]
	prefetches []coldRead
	stopping   bool
	// prefetching counts the goroutines busy with a prefetch. maxPrefetching keeps one goroutine free for demand reads,
	// unless there is only one.
	prefetching, maxPrefetching int
	wg                          sync.WaitGroup
}

// maxQueuedPrefetches bounds the prefetch queue.
const maxQueuedPrefetches = 256

// coldRead is a file range to load. For a demand read, the connection is woken afterwards, and keeps the reference to the file
// until its loop has handled the wakeup. For a prefetch, conn is nil and the reader goroutine releases the reference.
type coldRead struct {
	conn   *Conn
	file   File
	off    int64
	length int
}

func startReaders(n int) *readerPool {
	p := &readerPool{maxPrefetching: max(n-1, 1)}
	p.nonEmpty.L = &p.mu
	for range n {
		p.wg.Go(p.run)
	}
	return p
}

// submit queues a demand read: one that a connection is waiting for.
func (p *readerPool) submit(job coldRead) {
	u := job.conn.User()
	p.mu.Lock()
	p.demand.push(u, job)
	p.mu.Unlock()
	p.nonEmpty.Signal()
}

// prefetch queues a speculative read, which takes its own reference to f. It returns false if the queue is full or the pool
// is stopping.
func (p *readerPool) prefetch(f File, off int64, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.prefetches) >= maxQueuedPrefetches || p.stopping {
		return false
	}
	f.Retain()
	p.prefetches = append(p.prefetches, coldRead{file: f, off: off, length: n})
	p.nonEmpty.Signal()
	return true
}

// next waits for the next read. After close, queued demand reads are still returned so that their connections can
// release their references.
func (p *readerPool) next() (job coldRead, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		switch {
		case !p.demand.empty():
			return p.demand.pop(), true
		case p.stopping:
			return job, false
		case len(p.prefetches) > 0 && p.prefetching < p.maxPrefetching:
			p.prefetching++
			return pop(&p.prefetches), true
		}
		p.nonEmpty.Wait()
	}
}

// run is the body of a reader goroutine.
func (p *readerPool) run() {
	for {
		job, ok := p.next()
		if !ok {
			return
		}
		err := job.file.Load(job.off, job.length)
		if c := job.conn; c != nil {
			c.loop.post(TaskFunc(func() { c.loop.readDone(c, err) }))
			continue
		}
		// The job is a prefetch. Its error is ignored, because nothing waits for it.
		job.file.Release()
		p.mu.Lock()
		p.prefetching-- // needs no Signal, because this goroutine looks for work next
		p.mu.Unlock()
	}
}

// close drops the queued prefetches and waits for the demand reads to finish.
func (p *readerPool) close() {
	p.mu.Lock()
	p.stopping = true
	dropped := p.prefetches
	p.prefetches = nil
	p.mu.Unlock()
	p.nonEmpty.Broadcast() // the idle readers see p.stopping and exit
	for _, job := range dropped {
		job.file.Release()
	}
	p.wg.Wait()
}

// readCold starts a demand read for the response that the connection is sending, and prefetches the response's later parts.
// The read covers n bytes of r.parts[partIndex], from the position pos up to which that part has been sent.
//
// c.warm records up to which position the part is known to be in the page cache. readCold notes in c.warm.readEnd where this
// read ends, and readDone then advances c.warm.end to there.
func (l *loop) readCold(c *Conn, r *Request, partIndex, pos, n int) {
	if c.warm.reading { // a connection has one demand read at a time; readDone resumes sending after it
		return
	}
	p := &r.parts[partIndex]
	if c.warm.part != p {
		c.warm = warmRange{part: p, end: pos}
	}
	c.warm.reading = true
	c.warm.readEnd = pos + n
	l.n.coldReads.Add(1)
	c.head.Enter(PhaseDisk) // the request's time now counts as waiting for the disk
	l.s.readers.poolFor(p.file()).submit(coldRead{conn: c, file: p.file(), off: p.Off + int64(pos), length: n})
	if c.cold == nil {
		c.cold = new(coldStreams)
	}
	l.prefetchLaterParts(c, r, partIndex) // prefetches the later parts, and records in c.cold how far it has got
}

// readDone handles a completed demand read on the loop. After a disk error it closes the connection, because sendfile
// would retry the read and block every connection of the loop.
func (l *loop) readDone(c *Conn, err error) {
	c.warm.reading = false
	switch {
	case c.closed.Load():
		// The connection closed during the read. Its unsent responses were kept in c.orphans, because the reader was
		// using the file of one of them.
		l.discard(c.orphans)
		c.orphans = nil
	case errors.Is(err, errDisk):
		c.warm.part.reportDiskError(errDisk)
		l.close(c, errUnreadable)
	default: // the range is loaded, or the read had another error, which the attempt to send the range will report
		c.warm.end = c.warm.readEnd
		l.markDirty(c) // schedules a flush, which resumes sending
		if r := c.head; r != nil && r.ready {
			r.Enter(PhaseSend) // ends the PhaseDisk that readCold began
		}
	}
}

var errUnreadable = errors.New("failed to read a response's records from disk")
