package uring

import (
	"errors"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"millrace/net/wait"
)

// pwrite is the Engine that calls pwritev2. It has one goroutine for each operation that may be in flight. The channels
// work and done have room for all of those operations, so sending to them never blocks.
type pwrite struct {
	depth int           // the most operations in flight
	work  chan *Op      // queued operations
	done  chan *Op      // completed operations, until Wait collects them
	wake  chan struct{} // capacity 1; holds a pending wakeup
}

func newPwrite(depth int) *pwrite {
	return &pwrite{
		depth: depth,
		work:  make(chan *Op, depth),
		done:  make(chan *Op, depth),
		wake:  make(chan struct{}, 1),
	}
}

func (p *pwrite) Name() string { return "pwritev2" }
func (p *pwrite) Depth() int   { return p.depth }

func (p *pwrite) Start() error {
	for range p.depth {
		go func() {
			for op := range p.work {
				op.run()
				p.done <- op
			}
		}()
	}
	return nil
}

func (p *pwrite) Queue(op *Op) {
	op.writtenBytes, op.Err = 0, nil // clear the progress and the result of an earlier use
	p.work <- op
}

// Submit does nothing, because Queue has already handed the operation to a goroutine.
func (p *pwrite) Submit() {}

func (p *pwrite) Wait(completed []*Op) ([]*Op, error) {
	// Block until the first completion or a wakeup, and then collect whatever else has completed.
	select {
	case op := <-p.done:
		completed = append(completed, op)
	case <-p.wake:
	}
	for {
		select {
		case op := <-p.done:
			completed = append(completed, op)
		default:
			return completed, nil
		}
	}
}

func (p *pwrite) Wake() { wait.Wake(p.wake) }

func (p *pwrite) Close() { close(p.work) }

// run executes the operation on the calling goroutine. It continues short writes until all bytes are written or op.Err
// is set.
func (op *Op) run() {
	for {
		n, err := op.pwritev2()
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			op.Err = err
			return
		}
		if finished := op.advance(n); finished {
			return
		}
	}
}

// pwritev2 makes the system call directly, because unix.Pwritev2 takes [][]byte and allocates iovecs for each write.
func (op *Op) pwritev2() (int, error) {
	flags := 0
	if op.Durable {
		flags = unix.RWF_DSYNC
	}
	const posHigh = 0 // the upper half of the position, which only 32-bit kernels use
	n, _, errno := unix.Syscall6(unix.SYS_PWRITEV2, uintptr(op.Fd), uintptr(unsafe.Pointer(&op.Iov[0])),
		uintptr(len(op.Iov)), uintptr(op.Off), posHigh, uintptr(flags))
	runtime.KeepAlive(op)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}
