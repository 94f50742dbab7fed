package stream

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"millrace/net/wait"
)

// The default time limits of a connection, in ticks. wait.Ticks skips the ticks that a paused process has missed.
const (
	silenceTicks    = 8
	writeStallTicks = 20
)

var (
	errSilent       = errors.New("the other broker has been silent for too long")
	errWriteStalled = errors.New("the other broker has stopped reading")
)

// signal wakes one goroutine. Signals that arrive before it wakes count as one.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

func (s signal) raise() { wait.Wake(s) }

// await waits for the signal, and reports false if ctx has ended.
func (s signal) await(ctx context.Context) bool {
	return wait.Receive(ctx.Done(), s) && ctx.Err() == nil
}

// waitMarker lets the supervisor see for how long a goroutine has been waiting for a socket.
type waitMarker struct {
	changes atomic.Uint64 // odd during a wait

	// Owned by the supervisor.
	seen  uint64
	ticks int
}

// begin marks the start of a wait, and reports false if one is already in progress.
func (m *waitMarker) begin() bool {
	if m.changes.Load()%2 == 1 {
		return false
	}
	m.changes.Add(1)
	return true
}

// end marks the end of a wait, and reports false if none is in progress.
func (m *waitMarker) end() bool {
	if m.changes.Load()%2 == 0 {
		return false
	}
	m.changes.Add(1)
	return true
}

// tick returns the number of ticks that the current wait has lasted.
func (m *waitMarker) tick() int {
	now := m.changes.Load()
	if now != m.seen {
		m.seen = now
		m.ticks = 0
	}
	m.ticks += int(now % 2)
	return m.ticks
}

// endpoint is the leader's or the follower's end of a connection.
type endpoint interface {
	// read and write run until the stream fails.
	read() error
	write() error
	tick(silence int) error
	interrupt()
}

// supervise runs the connections of a stream until one fails or ctx ends, and returns the reason. When it returns, the
// readers have stopped. The writers have been interrupted, and the caller must wait for them: a writer of the leader
// may be held up by a disk, and that must not delay the report of the loss.
func (t *Transport) supervise(ctx context.Context, fail context.CancelCauseFunc, writers *sync.WaitGroup, ends ...endpoint) error {
	var readers sync.WaitGroup
	for _, e := range ends {
		readers.Go(func() { fail(e.read()) })
		writers.Go(func() { fail(e.write()) })
	}
	for range wait.Ticks(ctx.Done(), t.limits.tick) {
		for _, e := range ends {
			if err := e.tick(t.limits.silenceTicks); err != nil {
				fail(err)
			}
		}
	}
	for _, e := range ends {
		e.interrupt()
	}
	readers.Wait()
	return context.Cause(ctx)
}
