package stream

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"millrace/net/wait"
)

// The default time limits of a connection, in ticks of 250 ms (limits.tick). wait.Ticks skips the ticks that a paused
// process has missed, so a pause of this process does not count against the other broker.
const (
	silenceTicks    = 8  // how long a read may wait for data
	writeStallTicks = 20 // how long a write may wait for room in the socket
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

// waitMarker lets the supervisor, the goroutine in Transport.supervise, see for how long another goroutine has been
// waiting for a socket. The waiting goroutine calls begin and end, and the supervisor calls tick.
type waitMarker struct {
	changes atomic.Uint64 // counts the starts and ends of waits, and so is odd during a wait

	// Owned by the supervisor.
	seen  uint64 // the value of changes at the last tick
	ticks int    // how many ticks the current wait has lasted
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

// tick counts one tick, and returns the number of ticks that the current wait has lasted, or 0 if none is in progress.
func (m *waitMarker) tick() int {
	changes := m.changes.Load()
	if changes != m.seen { // a wait has begun or ended since the last tick
		m.seen = changes
		m.ticks = 0
	}
	if waiting := changes%2 == 1; waiting {
		m.ticks++
	}
	return m.ticks
}

// endpoint is the leader's or the follower's end of a connection.
type endpoint interface {
	// read and write run until the stream fails.
	read() error
	write() error
	// tick returns an error if the connection has exceeded a time limit. silenceTicks is the limit for a read.
	tick(silenceTicks int) error
	// interrupt makes all reads and writes of the socket fail.
	interrupt()
}

// supervise runs the connections of a stream until one fails or ctx ends, and returns the reason. fail must cancel ctx.
//
// When supervise returns, the readers have stopped. The writers have only been interrupted, and the caller must wait for
// them with the WaitGroup that it has passed. supervise does not do so, because a writer of the leader may be held up by
// a disk, and that must not delay the report that the stream is lost.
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
