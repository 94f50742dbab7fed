package server

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"millrace/net/handoff"
)

// A loop without events sleeps at the end of gnet's callback, and returns to gnet when its epoll has an event. gnet's own wait
// would wake a second thread each time. And while gnet is stopped in the callback, another goroutine
// can safely run a pass in the loop's place, which saves waking the loop for one small reply.

const (
	// A pass runs on another goroutine only for up to lentItems answers and short tasks, and sends only up to lentBytes on each
	// connection. More is worth a wake-up, and would keep that goroutine from its own work.
	lentItems = 8
	lentBytes = 32 << 10
)

// endCallback ends the scope of a gnet callback, and sleeps until the loop has an event.
func (l *loop) endCallback(scope *handoff.Scope) {
	// gnet may already have taken the event that announces its tasks, and runs them only after the callback.
	if atomic.LoadInt32(l.gnetHasTasks) != 0 || l.socketsReady() {
		scope.Wake()
		l.yielder.Yield(l.now)
		return
	}
	l.awake.Unlock()
	scope.Run()
	l.events[0] = unix.PollFd{Fd: int32(l.epoll), Events: unix.POLLIN}
	l.yielder.Yield(time.Now())
	_, _ = unix.Poll(l.events[:], -1) // after an error gnet waits instead
	l.awake.Lock()
}

// TryRun implements handoff.Target. It runs a pass if the loop sleeps and has little to do.
func (l *loop) TryRun() bool {
	if l.items.Load() > lentItems || !l.awake.TryLock() {
		return false
	}
	defer l.awake.Unlock()
	l.lent = true
	done := l.pass()
	l.lent = false
	// Work that is left needs the caller's Wake, unless another goroutine has sent a wakeup meanwhile.
	return done || !l.wakeupPending.CompareAndSwap(false, true)
}

// Wake implements handoff.Target.
func (l *loop) Wake() {
	if l.stopped.Load() {
		l.runAfterStop()
		return
	}
	// At most one byte is written between two passes, and the loop reads them when it wakes, so the socket pair has room.
	// While gnet stops, it may close its end early; stopAll then does the remaining work.
	if _, err := l.wakeupSocket.Write([]byte{1}); err != nil && !l.s.stopping.Load() {
		l.s.log.Error("failed to wake an event loop", "loop", l.index, "err", err)
	}
}

// hasLittleToDo reports whether serving c sends at most lentBytes, and begins no request.
func (c *Conn) hasLittleToDo() bool {
	n := 0
	for r := c.head; r != nil && r.ready && n <= lentBytes; r = r.next {
		for i := 0; i < len(r.parts) && n <= lentBytes; i++ {
			n += r.parts[i].size()
		}
	}
	return n <= lentBytes && !c.paused
}

func thread() int32 { return int32(unix.Gettid()) }
