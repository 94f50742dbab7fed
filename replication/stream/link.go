package stream

import (
	"context"
	"sync/atomic"

	"millrace/net/handoff"
)

// link is what the leader's and the follower's end of a connection have in common. Each end has two goroutines: a reader and
// a writer.
type link struct {
	socket       *socket
	wake         *writerSignal
	keepAliveDue atomic.Bool // set by tick, and cleared by addKeepAlive
	out          output      // the records for the next write; only the writer uses it
}

// writerSignal wakes the writer of a connection. It implements handoff.Target.
type writerSignal struct {
	signal
	notified atomic.Bool // a wake-up is already on its way, so notify need not send another
}

func newWriterSignal() *writerSignal { return &writerSignal{signal: newSignal()} }

// notify wakes the writer when the calling goroutine's handoff.Scope ends, or at once if it has none. A scope collects
// the wake-ups of a piece of work, so that they lead to one write. Examples are the frames that a leader sends for one
// produce request, and the reports that a follower sends after one commit group is on disk.
func (s *writerSignal) notify() {
	if !s.notified.Load() && s.notified.CompareAndSwap(false, true) {
		handoff.Notify(s)
	}
}

// Wake wakes the writer at once. Package handoff calls it.
func (s *writerSignal) Wake() { s.raise() }

// runWriter calls write after each signal, until ctx ends or write fails.
func (l *link) runWriter(ctx context.Context, write func() error) error {
	for l.wake.await(ctx) {
		l.wake.notified.Store(false) // before write, so that work that arrives during write causes another wake-up
		if err := write(); err != nil {
			return err
		}
	}
	return nil
}

// tick checks the connection's time limits, and asks for a keep-alive if nothing was written since the last tick. It is
// called periodically. silenceTicks is Options.SilenceTimeout as a number of those calls.
func (l *link) tick(silenceTicks int) error {
	// wait.tick returns for how many ticks the reader or the writer has been blocked on the socket.
	if l.socket.reader.wait.tick() >= silenceTicks {
		return errSilent
	}
	if l.socket.writer.wait.tick() >= max(writeStallTicks, silenceTicks) {
		return errWriteStalled
	}
	if hasWritten := l.socket.writer.hasWritten.Swap(false); !hasWritten {
		l.keepAliveDue.Store(true)
		l.wake.raise() // wakes the writer at once
	}
	return nil
}

// addKeepAlive adds a keep-alive to l.out if one is due and there is nothing else to write.
func (l *link) addKeepAlive() {
	if l.keepAliveDue.Swap(false) && l.out.empty() {
		l.out.add(&record{typ: keepAliveRecord}, nil)
	}
}

func (l *link) interrupt() { l.socket.interrupt() }
