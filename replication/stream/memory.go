package stream

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"millrace/net/fair"
)

// Memory bounds the buffers of all streams together. Sizes are in bytes. The zero Memory means no bounds.
type Memory struct {
	// ReceivedPerDir bounds the frames that a follower has received and not yet appended to one log dir. A frame that
	// exceeds the bound by itself is received when no other frame waits for that log dir.
	ReceivedPerDir int64
	// Leaders returns the number of brokers that this one may follow, among which ReceivedPerDir is divided. Nil means 1.
	Leaders func() int
	// Compressed bounds the frames that a leader holds in compressed form. Further frames are sent uncompressed.
	Compressed int64
}

// minWindow is the least credit that a lane gets, in bytes. It lets small frames pass however many leaders there are.
const minWindow = 128 << 10

// memory enforces the bounds of a Memory with semaphores that count bytes.
type memory struct {
	Memory
	compressed *fair.Semaphore // nil without a bound

	mu       sync.Mutex
	received map[any]*fair.Semaphore // keyed by Replica.LogDir
}

func (m *memory) init(bounds Memory) {
	m.Memory = bounds
	m.received = map[any]*fair.Semaphore{}
	if m.Compressed > 0 {
		m.compressed = fair.NewSemaphore(m.Compressed, m.Compressed)
	}
}

// windows returns the credit that each lane of a new stream gets on the two connections. Each window is at least
// minWindow, and at most what l allows.
//
// Within those bounds, the windows of all leaders add up to half of ReceivedPerDir, so that a reader seldom has to wait
// for memory. It is only half because a buffer can be twice as large as its frame.
func (m *memory) windows(l limits) (tail, catchUp int64) {
	if m.ReceivedPerDir == 0 {
		return l.tailWindow, l.catchUpWindow
	}
	both := m.ReceivedPerDir / 2 // the sum of the two windows
	if m.Leaders != nil {
		both /= int64(max(m.Leaders(), 1))
	}
	tail, catchUp = both/3*2, both/3
	return min(l.tailWindow, max(tail, minWindow)), min(l.catchUpWindow, max(catchUp, minWindow))
}

// receivedFor returns the semaphore of the frames that wait for a log dir, or nil if they have no bound.
func (m *memory) receivedFor(dir any) *fair.Semaphore {
	if m.ReceivedPerDir == 0 {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.received[dir] == nil {
		m.received[dir] = fair.NewSemaphore(m.ReceivedPerDir, m.ReceivedPerDir)
	}
	return m.received[dir]
}

// reservation is the memory that a buffer takes from a semaphore. A fair.Semaphore keeps an account for each user.
// Replication works for no user, so all reservations are made as fair.Node, the broker itself.
type reservation struct {
	of    *fair.Semaphore // nil if there is no bound, and after release
	bytes int64
}

func (c *reservation) acquire(ctx context.Context) error {
	if c.of == nil {
		return nil
	}
	return c.of.Acquire(ctx, fair.Node, c.bytes)
}

func (c *reservation) tryAcquire() bool { return c.of == nil || c.of.TryAcquire(fair.Node, c.bytes) }

// release may be called twice.
func (c *reservation) release() {
	if c.of != nil {
		c.of.Release(fair.Node, c.bytes)
		c.of = nil
	}
}

// laneMemory holds the result of receivedFor for each lane of a stream, indexed by lane ID. The writer of the tail
// connection sets an entry when it assigns the lane, and the readers of both connections use it.
type laneMemory [math.MaxUint8 + 1]atomic.Pointer[fair.Semaphore]
