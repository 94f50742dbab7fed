package stream

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"millrace/net/fair"
)

// A stream joins a follower to a leader with two connections: the tail connection for partitions that are up to date, and the
// catch-up connection for the others. A lane is the part of a stream that goes to one log dir of the follower. On each
// connection, a lane has a window of credit: the bytes that the leader may send before the follower has appended them.

// Memory bounds the buffers of all streams together. Sizes are in bytes. The zero Memory means no bounds.
type Memory struct {
	// ReceivedPerDir bounds the frames that a follower has received and not yet appended to one log dir. A frame that
	// exceeds the bound by itself is received when no other frame waits for that log dir.
	ReceivedPerDir int64
	// Leaders returns the number of brokers that this broker may follow. ReceivedPerDir is divided among them. Nil means 1.
	Leaders func() int
	// Compressed bounds the frames that a leader holds in compressed form. Further frames are sent uncompressed.
	Compressed int64
}

// minWindowBytes is the least credit that a lane gets. It lets small frames pass however many leaders there are.
const minWindowBytes = 128 << 10

// memory enforces the bounds of a Memory with semaphores that count bytes.
type memory struct {
	Memory
	compressedSemaphore *fair.Semaphore // nil without a bound

	mu            sync.Mutex
	dirSemaphores map[any]*fair.Semaphore // keyed by Replica.LogDir
}

func (m *memory) init(bounds Memory) {
	m.Memory = bounds
	m.dirSemaphores = map[any]*fair.Semaphore{}
	if m.Compressed > 0 {
		m.compressedSemaphore = fair.NewSemaphore(m.Compressed, m.Compressed)
	}
}

// windows returns the credit that each lane of a new stream gets on the two connections. Each window is at least
// minWindowBytes, and at most the window in l.
//
// Within those bounds, the windows of all leaders add up to half of ReceivedPerDir, so that a reader seldom has to wait
// for memory. It is only half because a buffer can be twice as large as its frame.
func (m *memory) windows(l limits) (tail, catchUp int64) {
	if m.ReceivedPerDir == 0 {
		return l.tailWindow, l.catchUpWindow
	}
	total := m.ReceivedPerDir / 2 // the sum of the two windows
	if m.Leaders != nil {
		total /= int64(max(m.Leaders(), 1))
	}
	tail, catchUp = total/3*2, total/3 // the tail connection gets the larger part
	return min(l.tailWindow, max(tail, minWindowBytes)), min(l.catchUpWindow, max(catchUp, minWindowBytes))
}

// semaphoreForDir returns the semaphore of the frames that wait for a log dir, or nil if they have no bound.
func (m *memory) semaphoreForDir(dir any) *fair.Semaphore {
	if m.ReceivedPerDir == 0 {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dirSemaphores[dir] == nil {
		m.dirSemaphores[dir] = fair.NewSemaphore(m.ReceivedPerDir, m.ReceivedPerDir)
	}
	return m.dirSemaphores[dir]
}

// reservation is the memory that a buffer takes from a semaphore. A fair.Semaphore keeps an account for each user.
// Replication works for no user, so all reservations are made as fair.Node, the broker itself.
type reservation struct {
	semaphore *fair.Semaphore // nil if there is no bound, and after release
	bytes     int64
}

// acquire takes the bytes from the semaphore, and waits for them if necessary.
func (r *reservation) acquire(ctx context.Context) error {
	if r.semaphore == nil {
		return nil
	}
	return r.semaphore.Acquire(ctx, fair.Node, r.bytes)
}

// tryAcquire takes the bytes if they are available at once, and reports whether they were.
func (r *reservation) tryAcquire() bool {
	return r.semaphore == nil || r.semaphore.TryAcquire(fair.Node, r.bytes)
}

// release returns the bytes to the semaphore. A second call does nothing.
func (r *reservation) release() {
	if r.semaphore != nil {
		r.semaphore.Release(fair.Node, r.bytes)
		r.semaphore = nil
	}
}

// laneMemory holds the result of semaphoreForDir for each lane of a stream, indexed by lane ID. The writer of the tail
// connection sets an entry when it assigns the lane, and the readers of both connections use it.
type laneMemory [math.MaxUint8 + 1]atomic.Pointer[fair.Semaphore]
