// Package syswait blocks a goroutine in poll(2) without making the Go runtime wake other threads.
//
// Event loops, log dir writers and replication streams wait in the kernel, and not in the runtime's poller, which wakes a
// second thread for each event and is not polled for up to 10 ms while all processors are busy. But the runtime does not
// expect system calls that block so often, and three of its habits then cause most of a node's context switches:
//
//   - It leaves a processor to a thread in a system call. Its monitor thread takes the processor away after 10 ms, and then
//     polls every 20 us, about 60 times. A [Waiter] therefore releases its processor before it blocks.
//   - The monitor sleeps while all processors are idle, and the next event has to wake it. So while events are frequent, one
//     Waiter of the process keeps its processor, and the monitor goes on polling every 10 ms.
//   - The monitor preempts a goroutine that has not been rescheduled for 10 ms, even if it was asleep most of that time, and
//     again polls 60 times. runtime.Gosched prevents that, but wakes a thread to look for work. A Waiter yields without that.
//
// The package uses three functions of the runtime that are not exported. The Go project keeps them for packages like this
// one (go.dev/issue/67401).
//
// A Waiter belongs to one goroutine. The zero Waiter is ready for use.
package syswait

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// monitorInterval is the time after which the runtime's monitor takes a processor away.
	monitorInterval = 10 * time.Millisecond
	// frequentWaits is the number of waits in succession, each shorter than monitorInterval, from which events are frequent.
	// A heartbeat or a single request causes fewer.
	frequentWaits = 16
	// A Waiter yields this often. The interval is longer on a locked thread, where a yield costs two context switches.
	yieldInterval, lockedYieldInterval = time.Millisecond, 5 * time.Millisecond
)

var (
	epoch = time.Now()
	// hasSpare is set by SpareProcessor.
	hasSpare atomic.Bool
	// keptSince is when the wait of the Waiter that keeps its processor began, counted from epoch; 0 if there is none.
	keptSince atomic.Int64
)

// SpareProcessor declares that GOMAXPROCS exceeds the number of cores, so that a blocked thread may keep a processor.
func SpareProcessor() { hasSpare.Store(true) }

// Waiter waits for file descriptors.
type Waiter struct {
	// Locked must be set while the goroutine is locked to its thread.
	Locked bool

	short   int           // waits in succession that were shorter than monitorInterval, up to frequentWaits
	yielded time.Duration // counted from epoch
}

// Yield lets other goroutines run if that is due. A goroutine that stays busy without a Poll calls it regularly.
func (w *Waiter) Yield() { w.yield(time.Since(epoch)) }

func (w *Waiter) yield(now time.Duration) {
	if since := now - w.yielded; since > lockedYieldInterval || since > yieldInterval && !w.Locked {
		w.yielded = now
		goyield()
	}
}

// Poll blocks until one of fds has an event, and sets their Revents. fds must not be empty.
func (w *Waiter) Poll(fds []unix.PollFd) error {
	began := time.Since(epoch)
	w.yield(began)
	keep := w.short == frequentWaits && claimProcessor(began)
	errno := unix.EINTR
	for errno == unix.EINTR {
		if keep {
			_, _, errno = unix.Syscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(&fds[0])), uintptr(len(fds)), 0, 0, 0, 0)
		} else {
			errno = pollWithoutProcessor(&fds[0], len(fds), nil)
		}
	}
	if keep {
		keptSince.CompareAndSwap(int64(began), 0)
	}
	w.short = min(w.short+1, frequentWaits)
	if time.Since(epoch)-began >= monitorInterval {
		w.short = 0
	}
	if errno != 0 {
		return errno
	}
	return nil
}

// Sleep blocks for d at the cost of one wake-up, where a timer of the runtime takes about five. Nothing can end it early.
func (w *Waiter) Sleep(d time.Duration) {
	w.Yield()
	left := unix.NsecToTimespec(int64(d)) // the kernel subtracts the time that has passed
	for errno := unix.EINTR; errno == unix.EINTR; {
		errno = pollWithoutProcessor(nil, 0, &left)
	}
}

// claimProcessor reports whether the caller may keep its processor, because no other Waiter still has one.
func claimProcessor(now time.Duration) bool {
	since := keptSince.Load()
	return hasSpare.Load() && (since == 0 || now-time.Duration(since) > monitorInterval) && keptSince.CompareAndSwap(since, int64(now))
}

// pollWithoutProcessor must not grow its stack, allocate or call the race detector, because all of those need a processor.
//
//go:nosplit
//go:norace
//go:noinline
func pollWithoutProcessor(fds *unix.PollFd, n int, timeout *unix.Timespec) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(unix.SYS_PPOLL, uintptr(unsafe.Pointer(fds)), uintptr(n), uintptr(unsafe.Pointer(timeout)), 0, 0, 0)
	exitsyscall()
	return errno
}

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

//go:linkname goyield runtime.goyield
func goyield()
