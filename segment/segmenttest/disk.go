package segmenttest

import (
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/segment"
	"millrace/segment/uring"
)

// Disk is a segment.Disk that injects faults.
type Disk struct {
	segment.RealDisk

	mu      sync.Mutex
	engine  *engine
	fail    []error // results of the next operations; nil lets one succeed
	tear    int     // bytes that reach the file before the next failure
	holding bool
	limited bool
	free    int64
	writes  int

	inFlight int // writes and flushes that were passed to the real engine
	done     sync.Cond
}

// NewDisk returns a Disk with no faults armed.
func NewDisk() *Disk {
	d := &Disk{}
	d.done.L = &d.mu
	return d
}

// FailNext makes the next operations fail with the given errors, one each, in the order of their submission. A nil
// error lets one succeed.
func (d *Disk) FailNext(errs ...error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail = append(d.fail, errs...)
}

// TearNext makes the next write fail with EIO after its first n bytes have reached the file.
func (d *Disk) TearNext(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fail, d.tear = append(d.fail, unix.EIO), n
}

// Hold delays all operations that are submitted from now on until Resume.
func (d *Disk) Hold() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.holding = true
}

// Halt is like Hold, but also waits for the operations in flight. Segments and the journal then stay unchanged, so that
// a test can copy them.
func (d *Disk) Halt() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.holding = true
	for d.inFlight > 0 {
		d.done.Wait()
	}
}

// Resume releases the delayed operations.
func (d *Disk) Resume() {
	d.mu.Lock()
	d.holding = false
	e := d.engine
	d.mu.Unlock()
	if e != nil {
		e.Wake()
	}
}

// SetFree limits further allocations to n bytes. A negative n removes the limit.
func (d *Disk) SetFree(n int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.limited, d.free = n >= 0, n
}

// Operations returns how many writes and flushes were submitted.
func (d *Disk) Operations() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.writes
}

// Fallocate implements segment.Disk.
func (d *Disk) Fallocate(fd int, off, size int64) error {
	d.mu.Lock()
	if d.limited && size > d.free {
		d.mu.Unlock()
		return unix.ENOSPC
	}
	d.free -= size
	d.mu.Unlock()
	return d.RealDisk.Fallocate(fd, off, size)
}

// Engine implements segment.Disk.
func (d *Disk) Engine(e segment.Engine) segment.Engine {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.engine = &engine{Engine: e, disk: d}
	return d.engine
}

// engine wraps the real engine. Only the goroutine that owns the engine uses its lists.
type engine struct {
	segment.Engine
	disk   *Disk
	failed []*uring.Op
	held   []*uring.Op
}

func (e *engine) Queue(op *uring.Op) {
	d := e.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes++
	if len(d.fail) > 0 {
		err := d.fail[0]
		d.fail = d.fail[1:]
		if err != nil {
			d.tearLocked(op)
			op.Err = err
			e.failed = append(e.failed, op)
			return
		}
	}
	if d.holding {
		e.held = append(e.held, op)
		return
	}
	d.inFlight++
	e.Engine.Queue(op)
}

// tearLocked writes only the first bytes of op, as a disk may when it loses power.
func (d *Disk) tearLocked(op *uring.Op) {
	n := min(d.tear, op.Bytes)
	d.tear = 0
	off := op.Off
	for _, v := range op.Iov {
		if n <= 0 {
			return
		}
		k := min(n, int(v.Len))
		b := unsafe.Slice(v.Base, v.Len)[:k]
		// O_DIRECT accepts only whole blocks, so write through a second, buffered descriptor.
		if err := pwriteBuffered(op.Fd, b, off); err != nil {
			return
		}
		n, off = n-k, off+int64(k)
	}
}

func (e *engine) Wait(done []*uring.Op) ([]*uring.Op, error) {
	e.release()
	if len(e.failed) > 0 {
		done = append(done, e.failed...)
		e.failed = nil
		return done, nil
	}
	before := len(done)
	done, err := e.Engine.Wait(done)
	e.disk.ended(len(done) - before)
	e.release()
	return done, err
}

func (d *Disk) ended(n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.inFlight -= n
	d.done.Broadcast()
}

func (e *engine) release() {
	e.disk.mu.Lock()
	defer e.disk.mu.Unlock()
	if e.disk.holding {
		return
	}
	for _, op := range e.held {
		e.disk.inFlight++
		e.Engine.Queue(op)
	}
	e.held = nil
}
