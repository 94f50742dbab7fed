package stream

import (
	"context"
	"sync"
	"sync/atomic"

	"millrace/net/handoff"
)

// smallBytes is how many bytes of batches a goroutine sends or appends itself, instead of waking another one to do so.
const smallBytes = 32 << 10

// link is what the leader's and the follower's end of a connection have in common.
type link struct {
	socket       *socket
	wake         *writerSignal
	keepAliveDue atomic.Bool

	// awake is held by the writer goroutine except while it sleeps. A goroutine that locks it then is the writer until it
	// unlocks it.
	awake sync.Mutex
	out   output // guarded by awake
}

// writerSignal wakes the writer of a connection. It implements handoff.Target.
type writerSignal struct {
	signal
	notified atomic.Bool                 // Wake or TryRun will follow
	tryWrite atomic.Pointer[func() bool] // nil unless a writer allows other goroutines to do its work
}

func newWriterSignal() *writerSignal { return &writerSignal{signal: newSignal()} }

// notify wakes the writer, or lets the caller do the write itself when its handoff.Scope ends.
func (s *writerSignal) notify() {
	if s.notified.CompareAndSwap(false, true) {
		handoff.Notify(s)
	}
}

func (s *writerSignal) Wake() {
	s.notified.Store(false)
	s.raise()
}

func (s *writerSignal) TryRun() bool {
	s.notified.Store(false)
	try := s.tryWrite.Load()
	return try != nil && (*try)()
}

// runWriter calls fill to add to l.out, and then flush, after each signal until ctx ends or flush fails. While it sleeps, other
// goroutines may call tryFill, if that is not nil, and write l.out. tryFill reports false if they must leave that to the writer.
func (l *link) runWriter(ctx context.Context, fail func(error), fill func(), tryFill func() bool, flush func() error) error {
	if tryFill != nil {
		l.wake.tryWrite.Store(new(func() bool { return l.tryWrite(tryFill, fail) }))
		defer l.wake.tryWrite.Store(nil)
	}
	defer l.out.reset()
	for {
		woken := l.wake.await(ctx)
		l.awake.Lock() // it stays locked after a return, so that no other goroutine writes to a stream that has ended
		if !woken {
			return nil
		}
		fill()
		if err := flush(); err != nil {
			return err
		}
		l.awake.Unlock()
	}
}

// tryWrite does the work of a sleeping writer without waiting for the socket. It reports false if the writer must be woken.
func (l *link) tryWrite(tryFill func() bool, fail func(error)) bool {
	if !l.awake.TryLock() {
		return false
	}
	defer l.awake.Unlock()
	if !l.out.empty() || len(l.socket.writer.unsent) > 0 || !tryFill() {
		return false
	}
	if l.out.empty() {
		return true
	}
	done, err := l.socket.tryFlush(&l.out)
	if err != nil {
		fail(err)
	}
	return done
}

// flush writes what tryWrite has left, and then l.out.
func (l *link) flush() error {
	if err := l.socket.finishFlush(); err != nil || l.out.empty() {
		return err
	}
	return l.socket.flush(&l.out)
}

// tick checks the connection's time limits, and asks for a keep-alive if nothing was written since the last tick.
func (l *link) tick() error {
	switch {
	case l.socket.reader.wait.tick() >= silenceTicks:
		return errSilent
	case l.socket.writer.wait.tick() >= writeStallTicks:
		return errWriteStalled
	case !l.socket.writer.active.Swap(false):
		l.keepAliveDue.Store(true)
		l.wake.notify()
	}
	return nil
}

func (l *link) addKeepAlive() {
	if l.keepAliveDue.Swap(false) && l.out.empty() {
		l.out.add(&record{typ: keepAliveRecord}, nil)
	}
}

func (l *link) interrupt() { l.socket.interrupt() }
