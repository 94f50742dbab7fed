package server

import (
	"errors"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// A response may include ranges of log files. Sending a range that is not in the page cache would block the event loop, and
// all its connections, on the disk. The loop therefore hands such a range to a reader goroutine (readCold), and resumes
// sending when the reader has loaded it (readDone). That is a demand read: a connection waits for it. A prefetch loads a
// range that will probably be sent soon, and nothing waits for it.

// errDisk is the error of a failed disk read.
const errDisk = unix.EIO

// File is the Ref of a Part that is a file range. Its methods may be called from any goroutine that holds a reference.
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

// readerPools holds the readers of each disk, so that a hung disk cannot occupy the readers of another.
type readerPools struct {
	size int // goroutines in each pool

	mu    sync.Mutex
	pools map[any]*readers // by File.Device
}

// of returns the pool for a file's disk, starting it if necessary.
func (p *readerPools) of(f File) *readers {
	p.mu.Lock()
	defer p.mu.Unlock()
	device := f.Device()
	if p.pools[device] == nil {
		p.pools[device] = startReaders(p.size)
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

// readers is a small pool of goroutines that load file ranges into the page cache, so that event loops never wait for
// the disk. Demand reads, at most one per connection, take priority over prefetches, and users take turns.
type readers struct {
	mu         sync.Mutex
	nonEmpty   sync.Cond // signalled when a read is queued or the pool stops
	demand     turnQueue[coldRead]
	prefetches []coldRead
	stop       bool
	// prefetching counts the goroutines busy with a prefetch. maxPrefetching keeps one goroutine free for demand reads,
	// unless there is only one.
	prefetching, maxPrefetching int
	wg                          sync.WaitGroup
}

// maxQueuedPrefetches bounds the prefetch queue.
const maxQueuedPrefetches = 256

// coldRead is a file range to load. For a demand read, c is woken afterwards and keeps the reference to f until its
// loop has handled the wakeup. For a prefetch, c is nil and the reader releases the reference.
type coldRead struct {
	c   *Conn
	f   File
	off int64
	n   int
}

func startReaders(n int) *readers {
	p := &readers{maxPrefetching: max(n-1, 1)}
	p.nonEmpty.L = &p.mu
	for range n {
		p.wg.Go(p.run)
	}
	return p
}

// submit queues a demand read: one that a connection is waiting for.
func (p *readers) submit(job coldRead) {
	u := job.c.User()
	p.mu.Lock()
	p.demand.push(u, job)
	p.mu.Unlock()
	p.nonEmpty.Signal()
}

// prefetch queues a speculative read, which takes its own reference to f. It returns false if the queue is full or the pool
// is stopping.
func (p *readers) prefetch(f File, off int64, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.prefetches) >= maxQueuedPrefetches || p.stop {
		return false
	}
	f.Retain()
	p.prefetches = append(p.prefetches, coldRead{f: f, off: off, n: n})
	p.nonEmpty.Signal()
	return true
}

// next waits for the next read. After close, queued demand reads are still returned so that their connections can
// release their references.
func (p *readers) next() (job coldRead, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for {
		switch {
		case !p.demand.empty():
			return p.demand.pop(), true
		case p.stop:
			return job, false
		case len(p.prefetches) > 0 && p.prefetching < p.maxPrefetching:
			p.prefetching++
			return pop(&p.prefetches), true
		}
		p.nonEmpty.Wait()
	}
}

// run is the body of a reader goroutine.
func (p *readers) run() {
	for {
		job, ok := p.next()
		if !ok {
			return
		}
		err := job.f.Load(job.off, job.n)
		if c := job.c; c != nil {
			c.loop.post(TaskFunc(func() { c.loop.readDone(c, err) }))
			continue
		}
		// The job is a prefetch. Its error is ignored, because nothing waits for it.
		job.f.Release()
		p.mu.Lock()
		p.prefetching-- // needs no Signal, because this goroutine looks for work next
		p.mu.Unlock()
	}
}

// close drops the queued prefetches and waits for the demand reads to finish.
func (p *readers) close() {
	p.mu.Lock()
	p.stop = true
	dropped := p.prefetches
	p.prefetches = nil
	p.mu.Unlock()
	p.nonEmpty.Broadcast() // the idle readers see p.stop and exit
	for _, job := range dropped {
		job.f.Release()
	}
	p.wg.Wait()
}

// readCold starts a demand read of n bytes at position pos of r.parts[i], and prefetches the following parts. r is the
// request whose response c is sending, and the part has been sent up to pos.
//
// c.warm records up to which position the part is known to be in the page cache. readCold notes in c.warm.next where this
// read ends, and readDone then advances c.warm.end to there.
func (l *loop) readCold(c *Conn, r *Request, i, pos, n int) {
	if c.warm.reading { // a connection has one demand read at a time; readDone resumes sending after it
		return
	}
	p := &r.parts[i]
	if c.warm.part != p {
		c.warm = warmRange{part: p, end: pos}
	}
	c.warm.reading = true
	c.warm.next = pos + n
	l.n.coldReads.Add(1)
	c.head.Enter(PhaseDisk) // the request's time now counts as waiting for the disk
	l.s.readers.of(p.file()).submit(coldRead{c: c, f: p.file(), off: p.Off + int64(pos), n: n})
	if c.cold == nil {
		c.cold = new(coldStreams)
	}
	l.readParts(c, r, i) // prefetches the parts after i, and records in c.cold how far it has got
}

// readDone handles a completed demand read on the loop. After a disk error it closes the connection, because sendfile
// would retry the read and block every connection of the loop.
func (l *loop) readDone(c *Conn, err error) {
	c.warm.reading = false
	switch {
	case c.closed.Load():
		// c closed during the read. Its unsent responses were kept in c.orphans, because the reader was using the file of
		// one of them.
		l.discard(c.orphans)
		c.orphans = nil
	case errors.Is(err, errDisk):
		c.warm.part.reportDiskError(errDisk)
		l.close(c, errUnreadable)
	default: // the range is loaded, or the read had another error, which the attempt to send the range will report
		c.warm.end = c.warm.next
		l.markDirty(c) // schedules a flush, which resumes sending
		if r := c.head; r != nil && r.ready {
			r.Enter(PhaseSend) // ends the PhaseDisk that readCold began
		}
	}
}

var errUnreadable = errors.New("failed to read a response's records from disk")
