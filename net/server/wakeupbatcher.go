package server

import (
	"runtime"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// WakeupBatcher lets a goroutine that is about to answer many requests wake each event loop once, at the end. Otherwise
// the first answer wakes a loop, which on a busy core preempts the answering thread, finds one answer, and must be
// woken again for the next.
//
// Calls of Hold and Release must be paired. Several goroutines may share a WakeupBatcher, but only one at a time has
// its wakeups batched.
type WakeupBatcher struct {
	holder  atomic.Int32 // thread ID of the holder, or 0
	waiting []*loop      // loops to wake at Release; accessed only by the holder
}

// Hold defers the calling goroutine's wakeups until Release. The goroutine must not block in between, because loops may
// be waiting for those wakeups.
func (b *WakeupBatcher) Hold() {
	runtime.LockOSThread()
	b.holder.CompareAndSwap(0, thread())
}

// Release sends the deferred wakeups.
func (b *WakeupBatcher) Release() {
	if b.heldByCaller() {
		for i, l := range b.waiting {
			l.sendWakeup()
			b.waiting[i] = nil
		}
		b.waiting = b.waiting[:0]
		b.holder.Store(0)
	}
	runtime.UnlockOSThread()
}

// deferWakeup queues a wakeup of l and returns true if the calling goroutine is the holder.
func (b *WakeupBatcher) deferWakeup(l *loop) bool {
	if b == nil || !b.heldByCaller() {
		return false
	}
	b.waiting = append(b.waiting, l)
	return true
}

func (b *WakeupBatcher) heldByCaller() bool {
	h := b.holder.Load()
	return h != 0 && h == thread()
}

func thread() int32 { return int32(unix.Gettid()) }
