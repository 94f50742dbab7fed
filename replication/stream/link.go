package stream

import (
	"context"
	"sync/atomic"

	"millrace/net/handoff"
)

// link is what the leader's and the follower's end of a connection have in common.
type link struct {
	socket       *socket
	wake         *writerSignal
	keepAliveDue atomic.Bool
	out          output // belongs to the writer
}

// writerSignal wakes the writer of a connection. It implements handoff.Target.
type writerSignal struct {
	signal
	notified atomic.Bool // a wake-up is already on its way, so notify need not send another
}

func newWriterSignal() *writerSignal { return &writerSignal{signal: newSignal()} }

// notify wakes the writer when the caller's handoff.Scope ends. All frames of a request, or all reports of a commit group,
// then share one write.
func (s *writerSignal) notify() {
	if !s.notified.Load() && s.notified.CompareAndSwap(false, true) {
		handoff.Notify(s)
	}
}

func (s *writerSignal) Wake() { s.raise() }

// runWriter calls write after each signal, until ctx ends or write fails.
func (l *link) runWriter(ctx context.Context, write func() error) error {
	for l.wake.await(ctx) {
		l.wake.notified.Store(false)
		if err := write(); err != nil {
			return err
		}
	}
	return nil
}

// tick checks the connection's time limits, and asks for a keep-alive if nothing was written since the last tick. silence
// is Options.SilenceTimeout in ticks.
func (l *link) tick(silence int) error {
	switch {
	case l.socket.reader.wait.tick() >= silence:
		return errSilent
	case l.socket.writer.wait.tick() >= max(writeStallTicks, silence):
		return errWriteStalled
	case !l.socket.writer.active.Swap(false):
		l.keepAliveDue.Store(true)
		l.wake.raise()
	}
	return nil
}

func (l *link) addKeepAlive() {
	if l.keepAliveDue.Swap(false) && l.out.empty() {
		l.out.add(&record{typ: keepAliveRecord}, nil)
	}
}

func (l *link) interrupt() { l.socket.interrupt() }
