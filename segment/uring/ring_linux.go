//go:build uring

package uring

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/pawelgaczynski/giouring"
	"golang.org/x/sys/unix"
)

// An SQE is an entry of io_uring's submission queue, and a CQE an entry of its completion queue. The code follows four rules,
// each of which avoids a reproduced bug of the library giouring:
//
//   - Submission entries are zeroed after GetSQE. The library keeps the flags of the slot's previous operation, which
//     corrupts writes once the ring has wrapped.
//   - At most one file is registered, and timeouts are not used. With several files, or with a timeout, the library
//     passes the wrong memory to the kernel.
//   - The garbage collector does not see pointers in an SQE. Each Op therefore stays in ring.inFlight until its CQE
//     has been read.
//   - A CQE is copied before CQESeen, and its result is checked against the request.

// ring is the Engine that uses io_uring. Its owner waits in poll(2) on two descriptors: the ring, for completions, and
// an eventfd, for Wake.
type ring struct {
	depth   int        // the maximum number of operations in flight
	lockFd  int        // the log dir's lock file, which must stay open while operations are in flight, or 0; see New
	mu      sync.Mutex // guards eventFd against being closed while it is written
	eventFd int        // the eventfd that Wake writes to; -1 after Close
	// wakePending is set if the eventfd was written since it was last read. Further writes are then unnecessary.
	wakePending atomic.Bool

	// Used by the owning goroutine only.
	uring        *giouring.Ring
	inFlight     []*Op          // indexed by Op.slot, which an SQE and its CQE carry as user data
	freeSlots    []int32        // the unused slots of inFlight
	threadLocked bool           // the goroutine is locked to its thread
	pollFds      [2]unix.PollFd // the eventfd and the ring
}

// newRing creates the eventfd, so that Wake works before the owner runs. Start creates the ring.
func newRing(depth, lock int) (Engine, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("eventfd: %w", err)
	}
	return &ring{depth: depth, lockFd: lock, eventFd: fd}, nil
}

// Probe returns an error if seccomp or a sysctl rules out io_uring, or if the kernel is older than 6.1, where the engine
// has not been tested.
func Probe() error {
	result := make(chan error, 1)
	// The probe has its own goroutine, which never unlocks its thread, so the thread ends with the probe.
	go func() {
		runtime.LockOSThread()
		result <- probeRing()
	}()
	return <-result
}

// probeRing creates a ring and runs one empty operation.
func probeRing() error {
	r := giouring.NewRing()
	const entries = 4
	// The flags serve only as the version test: Linux 6.1 is the first to accept them together.
	if err := r.QueueInit(entries, giouring.SetupSingleIssuer|giouring.SetupDeferTaskrun); err != nil {
		return fmt.Errorf("io_uring_setup: %w", err)
	}
	defer r.QueueExit()
	sqe := r.GetSQE()
	*sqe = giouring.SubmissionQueueEntry{}
	sqe.PrepareNop()
	if _, err := r.SubmitAndWait(1); err != nil {
		return fmt.Errorf("io_uring_enter: %w", err)
	}
	return nil
}

func (g *ring) Name() string { return "ring" }
func (g *ring) Depth() int   { return g.depth }

func (g *ring) Start() error {
	g.uring = giouring.NewRing()
	// The size of the ring is a power of two that is greater than depth.
	entries := uint32(8)
	for int(entries) <= g.depth {
		entries *= 2
	}
	if err := g.uring.QueueInit(entries, 0); err != nil {
		return fmt.Errorf("io_uring_setup: %w", err)
	}
	if g.lockFd > 0 {
		// Registering the lock file keeps it open after the process is killed, because a ring releases its registered
		// files only when no operation is in flight. The library passes ints where the kernel expects 32 bits, which
		// works for a single file. It also drops the kernel's error, so a failed registration goes unnoticed here.
		if _, err := g.uring.RegisterFiles([]int{g.lockFd}); err != nil {
			return fmt.Errorf("io_uring_register: %w", err)
		}
	}
	g.inFlight = make([]*Op, g.depth)
	for i := range g.depth {
		g.freeSlots = append(g.freeSlots, int32(i))
	}
	g.pollFds = [...]unix.PollFd{{Fd: int32(g.eventFd), Events: unix.POLLIN}, {Fd: int32(g.uring.RingFd()), Events: unix.POLLIN}}
	return nil
}

// nextSQE returns a zeroed submission entry. One is always free, because the ring has more entries than depth.
func (g *ring) nextSQE() *giouring.SubmissionQueueEntry {
	sqe := g.uring.GetSQE()
	if sqe == nil {
		panic(fmt.Sprintf("uring: no submission entry with %d of %d operations in flight", g.depth-len(g.freeSlots), g.depth))
	}
	*sqe = giouring.SubmissionQueueEntry{}
	return sqe
}

func (g *ring) Queue(op *Op) {
	op.writtenBytes, op.Err = 0, nil
	op.slot = g.freeSlots[len(g.freeSlots)-1]
	g.freeSlots = g.freeSlots[:len(g.freeSlots)-1]
	g.inFlight[op.slot] = op
	g.prepare(op)
}

// prepare fills a submission entry for the unwritten part of op. The next submit hands it to the kernel.
func (g *ring) prepare(op *Op) {
	sqe := g.nextSQE()
	sqe.PrepareWritev(op.Fd, uintptr(unsafe.Pointer(&op.Iov[0])), uint32(len(op.Iov)), uint64(op.Off))
	if op.Durable {
		sqe.OpcodeFlags = unix.RWF_DSYNC
	}
	sqe.UserData = uint64(op.slot)
}

func (g *ring) Submit() { _ = g.submit() } // after an error the operations stay queued, so Wait gets the error again

func (g *ring) submit() error {
	g.lockThreadWhileInFlight()
	for g.uring.SQReady() > 0 {
		if _, err := g.uring.Submit(); err != nil && !errors.Is(err, unix.EINTR) && !errors.Is(err, unix.EAGAIN) {
			return fmt.Errorf("io_uring_enter: %w", err)
		}
	}
	return nil
}

// Wait loops until an operation has finished or Wake was called. A completion alone is not enough, because it may only
// report a short write, which has to be continued.
func (g *ring) Wait(done []*Op) ([]*Op, error) {
	before := len(done)
	for {
		if err := g.submit(); err != nil {
			return done, err
		}
		const noTimeout = -1
		_, err := unix.Poll(g.pollFds[:], noTimeout)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return done, fmt.Errorf("poll: %w", err)
		}
		woken := g.pollFds[0].Revents != 0
		if woken {
			var count [8]byte
			_, _ = unix.Read(g.eventFd, count[:]) // after a failure the next poll reports the eventfd again
			// A Wake between the read and this line finds wakePending set, and writes nothing. It is not lost, because this
			// Wait is about to return.
			g.wakePending.Store(false)
		}
		// reap may queue operations again. The next round of this loop, or the next Wait, submits them.
		done, err = g.reap(done)
		if err != nil || woken || len(done) > before {
			return done, err
		}
	}
}

// lockThreadWhileInFlight locks the goroutine to its thread while operations are in flight, and unlocks it otherwise.
// The kernel completes an operation on the thread that has submitted it. Without the lock, another goroutine could block
// that thread on a different, hung disk, and so delay the completions.
func (g *ring) lockThreadWhileInFlight() {
	switch inFlight := len(g.freeSlots) < g.depth; {
	case inFlight && !g.threadLocked:
		runtime.LockOSThread()
		g.threadLocked = true
	case !inFlight && g.threadLocked:
		runtime.UnlockOSThread()
		g.threadLocked = false
	}
}

// reap reads all CQEs, and appends the operations that have finished to done.
func (g *ring) reap(done []*Op) ([]*Op, error) {
	for g.uring.CQReady() > 0 {
		cqe, err := g.uring.PeekCQE()
		if err != nil {
			return done, fmt.Errorf("read completion: %w", err)
		}
		op, res := g.inFlight[cqe.UserData], cqe.Res
		g.uring.CQESeen(cqe)
		if g.finish(op, res) {
			g.inFlight[op.slot] = nil
			g.freeSlots = append(g.freeSlots, op.slot)
			done = append(done, op)
		}
	}
	return done, nil
}

// finish handles a completion whose result res is the number of bytes written, or a negated errno. It returns false if
// the operation was queued again, to retry or continue it.
func (g *ring) finish(op *Op, res int32) bool {
	if res < 0 {
		errno := unix.Errno(-res)
		if errno == unix.EINTR || errno == unix.EAGAIN {
			g.prepare(op)
			return false
		}
		op.Err = errno
		return true
	}
	if op.advance(int(res)) {
		return true
	}
	g.prepare(op)
	return false
}

// eventFdIncrement is what Wake adds to the counter of the eventfd: the number 1 as a little-endian uint64.
var eventFdIncrement = []byte{1, 0, 0, 0, 0, 0, 0, 0}

func (g *ring) Wake() {
	if g.wakePending.Swap(true) {
		return // an earlier Wake has not been noticed yet, and serves for this one too
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.eventFd >= 0 { // not closed
		// Repeat the write after EINTR. No other error is possible, because wakePending keeps the counter from overflowing.
		if _, err := unix.Write(g.eventFd, eventFdIncrement); !errors.Is(err, unix.EINTR) {
			return
		}
	}
}

func (g *ring) Close() {
	if g.lockFd > 0 {
		// Release the lock file now. The kernel would do so only shortly after the process exits, and until then an unmount
		// would fail.
		_, _ = g.uring.UnregisterFiles() // if this fails, the kernel still releases the file with the ring
	}
	g.uring.QueueExit()
	g.mu.Lock()
	unix.Close(g.eventFd)
	g.eventFd = -1
	g.mu.Unlock()
	g.lockThreadWhileInFlight() // nothing is in flight, so this unlocks the thread
}
